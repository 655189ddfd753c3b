"""The files of conf/containers, without a container engine.

The last stage of the Containerfile is executed in a copy of this machine (lib/machine.py). Each
container has the command, the user, the host name and the mounts that its file gives it. It is the
first process of its namespace, has a read-only root and an address of its own, and finds the others
in an /etc/hosts that the test changes.
"""

import contextlib
import functools
import itertools
import json
import os
import re
import shlex
import signal
import subprocess
import tempfile
import types

import pytest

import readme
from machine import (ENVIRONMENT, ISOLATED, MEMORY, Machine, package, prepare_namespaces, read, run,
                     write)
from options import ROOT
from quoin import ENDED_LOGS, parse_info, same, wait_for
from resp import Client
from web import get

pytestmark = ISOLATED

FILES = f"{ROOT}/conf/containers"
SECONDS = 60
NAMESPACE = "shop"
HOSTS = f"{MEMORY}/hosts"
NUMBERS = itertools.count(2)  # of addresses; 10.9.0.1 is the bridge
# Installs local files, and only checks that this machine has the other packages.
APT_GET = """#!/bin/sh -e
for word; do
    case $word in update | install | -*) ;; /*) dpkg -i $word ;; *) dpkg -s $word ;; esac
done
"""


def load_yaml(name):
    """The documents of a file. python3-yaml is installed for Debian's Python."""
    return json.loads(run("/usr/bin/python3", "-c", "import json, sys, yaml; "
                          "print(json.dumps(list(yaml.safe_load_all(open(sys.argv[1])))))",
                          f"{FILES}/{name}"))


def stages():
    """For each stage of the Containerfile, its pairs of instruction and argument."""
    text = read(f"{FILES}/Containerfile").replace("\\\n", "")
    return [re.findall(r"^([A-Z]+) (.*)$", stage, re.M) for stage in text.split("\nFROM ")[1:]]


@functools.cache
def image():
    machine, settings = Machine(), {}
    write(machine.path("/usr/local/bin/apt-get"), APT_GET, 0o755)
    for instruction, argument in stages()[-1]:
        if instruction == "RUN":
            machine.run("sh", "-c", argument)
        elif argument.startswith("--from=build /source/build/quoin_*.deb "):
            machine.add(package(), f"{argument.split()[-1]}quoin_1.deb")
        elif instruction == "COPY":
            owner, source, target = argument.removeprefix("--chown=").split()
            machine.run("chown", owner, machine.add(f"{ROOT}/{source}", target))
        else:
            settings[instruction] = argument
    run("rm", "-f", machine.path("/etc/resolv.conf"), machine.path("/etc/hosts"))
    write(machine.path("/etc/hosts"), "")
    write(machine.path("/etc/nsswitch.conf"), "hosts: files\n")
    return types.SimpleNamespace(machine=machine, user=settings["USER"], volume=settings["VOLUME"],
                                 directory=settings["WORKDIR"], ports=settings["EXPOSE"].split(),
                                 entrypoint=json.loads(settings["ENTRYPOINT"]))


@functools.cache
def secrets():
    """The file that the command of the guide makes, and its password."""
    directory = tempfile.mkdtemp(dir=MEMORY)
    run("sh", "-ec", readme.example("> secrets.conf"), cwd=directory)
    path = f"{directory}/secrets.conf"
    return path, re.search(r"^requirepass (\w+)$", read(path), re.M)[1]


def new_volume(uid, gid, mode):
    """A new file system has the directory lost+found."""
    path = tempfile.mkdtemp(dir=MEMORY)
    os.mkdir(f"{path}/lost+found", 0o700)
    os.chown(path, uid, gid)
    os.chmod(path, mode)
    return path


class Container:
    """`mounts` maps paths in the container to paths outside."""

    def __init__(self, host_name, dns_name, user, arguments, mounts):
        self.host_name, self.dns_name, self.user = host_name, dns_name, user
        self.arguments, self.mounts = arguments, mounts
        self.log_path = f"{MEMORY}/{host_name}.log"
        self.process = self.address = self.network = None

    def connect_network(self):
        number = next(NUMBERS)
        self.network, self.address = f"net{number}", f"10.9.0.{number}"
        run("sh", "-ec", f"""ip netns add {self.network}
            ip link add {self.network} up master bridge type veth peer eth0 netns {self.network}
            ip -n {self.network} address add {self.address}/24 dev eth0
            ip -n {self.network} link set eth0 up
            ip -n {self.network} link set lo up""")

    def start(self):
        """Each start gives the container a new address."""
        self.connect_network()
        machine = image().machine
        script = [f"echo {self.host_name} >/proc/sys/kernel/hostname"]
        for target, source in {**self.mounts, "/etc/hosts": HOSTS}.items():
            if os.path.isdir(source):
                os.makedirs(machine.path(target), exist_ok=True)
            elif not machine.has(target):
                write(machine.path(target), "")
            script.append(f"mount --bind {source} {machine.path(target)}")
        command = ["chroot", f"--userspec={self.user}", machine.root, "env", "-C",
                   image().directory, *image().entrypoint, *self.arguments]
        script += [f"mount -t proc proc {machine.path('/proc')}",
                   f"mount -o remount,bind,ro {machine.root}", f"exec {shlex.join(command)}"]
        with open(self.log_path, "w") as log:
            self.process = subprocess.Popen(
                ["ip", "netns", "exec", self.network, "unshare", "--uts", "--mount", "--pid",
                 "--fork", "sh", "-ec", "\n".join(script)],
                env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def end(self, number):
        """Sends a signal, and returns the exit code."""
        run("kill", f"-{number}", run("pgrep", "-P", self.process.pid).strip())
        return self.process.wait(SECONDS)

    def vanish(self):
        """Its machine fails, so the other nodes receive no end of their connections."""
        run("ip", "link", "delete", self.network)
        self.end(signal.SIGKILL)

    def status(self, port, path):
        assert self.process.poll() is None, f"{self.host_name} has ended"
        with contextlib.suppress(OSError):  # A new link may not forward packets yet.
            return get(port, path, host=self.address).status

    def call(self, *words):
        with Client(6379, host=self.address, timeout=SECONDS) as client:
            return client.pipeline(("AUTH", secrets()[1]), words)[1]


def publish(containers):
    write(HOSTS, "".join(f"{one.address} {one.dns_name}\n" for one in containers))


@contextlib.contextmanager
def running(containers):
    publish([])
    try:
        for container in containers:
            container.start()
        yield
    except Exception:
        ENDED_LOGS.extend((one.host_name, read(one.log_path)[-2000:]) for one in containers)
        raise
    finally:
        for container in containers:
            if container.process and container.process.poll() is None:
                container.end(signal.SIGKILL)


def write_and_read(writer, reader, value):
    """Repeats both, because a leader may change meanwhile."""
    wait_for(lambda: writer.call("SET", value, value) == b"OK", SECONDS, "a write")
    wait_for(lambda: reader.call("GET", value) == value.encode(), SECONDS, "a read")


def node_numbers(containers):
    return [wait_for(lambda: parse_info(one.call("INFO", "raft")).get("node"), SECONDS, "INFO")
            for one in containers]


# --- Kubernetes -----------------------------------------------------------------------------------

class StatefulSet:
    def __init__(self):
        self.objects = {(one["kind"], one["metadata"]["name"]): one
                        for one in load_yaml("kubernetes.yaml")}
        self.spec = self.objects["StatefulSet", "quoin"]["spec"]
        self.pod = self.spec["template"]["spec"]
        self.container, = self.pod["containers"]
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}

    def volumes(self):
        group = self.pod["securityContext"]["fsGroup"]
        volumes = {claim["metadata"]["name"]: new_volume(0, group, 0o2775)
                   for claim in self.spec["volumeClaimTemplates"]}
        for volume in self.pod["volumes"]:
            directory = volumes[volume["name"]] = new_volume(0, group, 0o755)
            item, = volume["secret"]["items"]
            same(item["key"], os.path.basename(secrets()[0]))
            path = f"{directory}/{item['path']}"
            write(path, read(secrets()[0]), volume["secret"]["defaultMode"])
            os.chown(path, 0, group)
        return volumes

    def new_pod(self, index):
        fields = {"metadata.namespace": NAMESPACE}
        variables = {one["name"]: fields[one["valueFrom"]["fieldRef"]["fieldPath"]]
                     for one in self.container["env"]}
        arguments = [re.sub(r"\$\((\w+)\)", lambda name: variables[name[1]], argument)
                     for argument in self.container["args"]]
        volumes = self.volumes()
        return Container(
            f"quoin-{index}", f"quoin-{index}.{self.spec['serviceName']}.{NAMESPACE}.svc",
            "{runAsUser}:{runAsGroup}".format(**self.pod["securityContext"]), arguments,
            {one["mountPath"]: volumes[one["name"]] for one in self.container["volumeMounts"]})

    def probe(self, pod, kind):
        request = self.container[f"{kind}Probe"]["httpGet"]
        return pod.status(self.ports[request["port"]], request["path"])

    def wait_for(self, pods, kind, status=200):
        wait_for(lambda: all(self.probe(pod, kind) == status for pod in pods), SECONDS,
                 f"status {status} of the {kind} probe")


def test_pods_form_a_cluster_move_to_new_addresses_and_answer_their_probes():
    manifest = StatefulSet()
    pods = [manifest.new_pod(index) for index in range(manifest.spec["replicas"])]
    with running(pods):
        manifest.wait_for(pods, "startup")
        wait_for(lambda: "cannot be resolved" in read(pods[0].log_path), SECONDS, "a failed lookup")
        same([(manifest.probe(pod, "liveness"), manifest.probe(pod, "readiness")) for pod in pods],
             [(200, 503)] * 3)
        publish(pods)
        manifest.wait_for(pods, "readiness")
        same(node_numbers(pods), ["1", "2", "3"])
        write_and_read(pods[0], pods[2], "formed")

        pods[2].vanish()
        write_and_read(pods[0], pods[1], "without one")
        pods[2].start()
        manifest.wait_for(pods[2:], "startup")  # its name still has the old address
        publish(pods)
        manifest.wait_for(pods, "readiness")

        same([pod.end(signal.SIGTERM) for pod in pods[:2]], [0, 0])
        manifest.wait_for(pods[2:], "readiness", 503)
        same(manifest.probe(pods[2], "liveness"), 200)
        pods[1].start()
        pods[0].mounts = manifest.new_pod(0).mounts  # its volume is lost
        pods[0].start()
        publish(pods)
        manifest.wait_for(pods, "readiness")
        for key in ("formed", "without one"):
            wait_for(lambda: pods[0].call("GET", key) == key.encode(), SECONDS, key)


def test_the_objects_of_kubernetes_fit_together():
    manifest = StatefulSet()
    labels = manifest.spec["template"]["metadata"]["labels"]
    headless = manifest.objects["Service", manifest.spec["serviceName"]]["spec"]
    clients = manifest.objects["Service", "quoin"]["spec"]
    budget = manifest.objects["PodDisruptionBudget", "quoin"]["spec"]
    same([headless["selector"], clients["selector"], budget["selector"]["matchLabels"],
          manifest.spec["selector"]["matchLabels"]], [labels] * 4)
    same((headless["clusterIP"], headless["publishNotReadyAddresses"]), ("None", True))
    assert "publishNotReadyAddresses" not in clients
    same((manifest.spec["podManagementPolicy"], budget["maxUnavailable"]), ("Parallel", 1))
    same({port["targetPort"]: port["port"] for port in headless["ports"] + clients["ports"]},
         manifest.ports)
    same(sorted(map(str, manifest.ports.values())), sorted(image().ports))


# --- Compose, and the image alone -----------------------------------------------------------------

def image_volume():
    """An engine gives a new volume the owner of its directory in the image."""
    status = os.stat(image().machine.path(image().volume))
    return new_volume(status.st_uid, status.st_gid, status.st_mode)


def is_healthy(container, service):
    kind, *command = service["healthcheck"]["test"]
    same(kind, "CMD")
    return subprocess.run(["ip", "netns", "exec", container.network, "chroot",
                           f"--userspec={container.user}", image().machine.root, *command],
                          env=ENVIRONMENT, capture_output=True).returncode == 0


def test_the_services_of_compose_form_a_cluster_and_become_healthy():
    services = load_yaml("compose.yaml")[0]["services"]
    containers = [Container(service["hostname"], name, image().user, service["command"],
                            {service["volumes"][0].split(":")[1]: image_volume(),
                             service["secrets"][0]["target"]: secrets()[0]})
                  for name, service in services.items()]
    with running(containers):
        wait_for(lambda: containers[0].status(6390, "/health"), SECONDS, "the first node")
        assert not is_healthy(containers[0], services["quoin-1"])
        publish(containers)
        for container, service in zip(containers, services.values()):
            wait_for(lambda: is_healthy(container, service), SECONDS, "a healthy container")
            same([port.split(":")[-1] for port in service["ports"]], ["6379", "6390"])
        same(node_numbers(containers), ["1", "2", "3"])
        write_and_read(containers[1], containers[2], "formed")


def test_the_image_alone_refuses_clients_without_a_password_and_ends_after_a_crash():
    """The kernel does not end the first process of a namespace by a signal of its own."""
    container = Container("alone", "alone", image().user, [], {image().volume: image_volume()})
    with running([container]):
        wait_for(lambda: container.status(6390, "/ready") == 200, SECONDS, "a ready node")
        with Client(6379, host=container.address) as client:
            assert client.read().startswith(b"DENIED")
        same(container.end(signal.SIGABRT), 128 + signal.SIGABRT)


def test_the_first_stage_of_the_image_has_all_files_that_make_needs():
    """`make deb` is only printed, because it would compile everything again."""
    directory = tempfile.mkdtemp(dir=MEMORY)
    for instruction, argument in stages()[0]:
        for source in argument.split()[:-1] if instruction == "COPY" else []:
            os.symlink(f"{ROOT}/{source}", f"{directory}/{source}")
    commands = [argument for instruction, argument in stages()[0] if instruction == "RUN"]
    same(commands, ["deps/install deb", "make deb"])
    run("deps/install", "--dry-run", "deb", cwd=directory)
    plan = run("make", "--dry-run", "deb", cwd=directory, env=ENVIRONMENT)
    assert re.search(r'utils/package/deb "build/quoin_\d.*\.deb"', plan), plan[-1000:]
    assert "No such file" not in plan


@pytest.fixture(scope="module", autouse=True)
def bridge():
    """Without a hardware address of its own, a bridge would change it with its ports."""
    prepare_namespaces()
    run("ip", "link", "add", "bridge", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", "10.9.0.1/24", "dev", "bridge")
