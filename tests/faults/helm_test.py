"""The chart of conf/helm, with the control plane of Kubernetes and a stand-in for the kubelet."""

import concurrent.futures
import contextlib
import fcntl
import json
import os
import random
import re
import signal
import ssl
import threading
import time

import pytest

import readme
from admin import ADMIN
from image import image_root
from kubelet import Kubelet
from kubernetes_api import (BRIDGE, FILES, PROGRAMS, VARIABLES, api, send, start,
                            start_control_plane, wait_until_it_answers)
from machine import ISOLATED, MEMORY, load_yaml, prepare_namespaces, read, run, write
from options import ROOT
from quoin import ENDED_LOGS, parse_info, same, wait_for
from resp import Client

MINIO = f"{ROOT}/build/conda/minio/bin/minio"
REQUIRED = "conf/helm --set image.repository=quoin,secret=quoin"
SECONDS = 120
pytestmark = [*ISOLATED, pytest.mark.full, pytest.mark.skipif(
    not os.path.exists(PROGRAMS) or not os.path.exists(MINIO),
    reason="there is no Kubernetes: `deps/install full` gets it where micromamba is installed")]


def shell(script, **how):
    return run("sh", "-ec", script, env=VARIABLES, cwd=FILES, **how)


def is_refused(script, reason):
    output = shell(script, code=1)
    assert reason in output, output


@pytest.fixture(scope="module", autouse=True)
def folder():
    prepare_namespaces()
    run("mount", "-o", "remount,size=4g", MEMORY)  # Each volume keeps about 40 MB until the end.
    os.mkdir(FILES)
    os.symlink(f"{ROOT}/conf", f"{FILES}/conf")


@pytest.fixture(scope="module")
def machines():
    start_control_plane()
    kubelet = Kubelet(api, image_root())
    for number in range(9):
        kubelet.add_machine(f"{'abc'[number % 3]}{number}", "abc"[number % 3])
    shell("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
    return kubelet


@pytest.fixture
def kubelet(machines):
    yield machines
    same(machines.failures, [])


@contextlib.contextmanager
def showing_logs(kubelet):
    try:
        yield
    except Exception:
        ENDED_LOGS.extend(kubelet.logs())
        ENDED_LOGS.append(("Kubernetes", shell("kubectl get pods,pvc,events --all-namespaces")))
        raise


def lose_volume(pod):
    """A pod that is created before the old claim has gone may never get a new one. Any other pod
    is younger than its claim, and must stay, because the tests read its log."""
    shell(f"""kubectl delete pvc/data-{pod} pod/{pod}
        ! kubectl get pod/{pod} || kubectl get pvc/data-{pod} || kubectl delete pod/{pod}""")


class Release:
    def __init__(self, kubelet, name, password, tls=None):
        self.kubelet, self.name, self.password, self.tls = kubelet, name, password, tls

    def addresses(self, suffix=""):
        return self.kubelet.names.get(f"{self.name}{suffix}.default.svc", [])

    def call(self, *words, host=None):
        with Client(6379, host=host or random.choice(self.addresses()), tls=self.tls) as client:
            return client.pipeline(("AUTH", self.password), words)[1]

    def pods(self):
        """uid -> machine"""
        found = api("GET", "/api/v1/pods?labelSelector=app.kubernetes.io/component=node,"
                    f"app.kubernetes.io/instance={self.name}")["items"]
        return {pod["metadata"]["uid"]: pod["spec"].get("nodeName") for pod in found}

    def log_of(self, node):
        """That of its newest pod."""
        return self.kubelet.log_of(f"{self.name}-{node}")

    def has_logged(self, text):
        """In any pod, also a former one."""
        return any(text in read(pod.log_path) for pod in list(self.kubelet.pods.values())
                   if pod.name.startswith(f"{self.name}-"))

    def wait_until_placed(self, count):
        self.wait_for_size(count)
        wait_for(lambda: b"placement_state:settled" in self.call("INFO", "raft"), SECONDS)

    def wait_for_size(self, count):
        def has_size():
            same(self.kubelet.failures, [])
            return len(self.addresses()) == count == len(self.pods()) and \
                [b"voter" in member for member in self.call("RAFT", "MEMBERS")] == [True] * count
        wait_for(has_size, SECONDS, f"{count} voters")

    @contextlib.contextmanager
    def writing(self):
        """Each request goes to any pod of the Service, and none may fail."""
        def write_all():
            while not is_over.wait(0.05):
                key = random.choice(list(counts))
                counts[key] += 1
                same(self.call("INCR", key), counts[key])
        is_over, counts = threading.Event(), dict.fromkeys("abcdefgh", 0)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(write_all)
            try:
                yield
            finally:
                is_over.set()
        writer.result()


def test_the_members_follow_the_replicas_and_clients_notice_nothing(kubelet):
    with showing_logs(kubelet):
        shell(readme.example("helm install quoin"))
        release = Release(kubelet, "quoin", read(f"{FILES}/passwords.conf").split()[1])
        release.wait_for_size(3)
        founders, upgrade = release.pods(), "helm upgrade quoin conf/helm --reuse-values --set"
        same(sorted(machine[0] for machine in founders.values()), ["a", "b", "c"])
        assert "set it to 1" in shell(f"{upgrade} shards=2", code=1)
        assert "set replicas=0" in shell(f"{upgrade} tls.secret=tls", code=1)
        with release.writing():
            shell(f"{upgrade} replicas=5")
            release.wait_for_size(5)
            wait_for(lambda: release.call("RAFT", "TRANSFER", 0, 5) == b"OK", SECONDS)
            shell("kubectl scale statefulset quoin --replicas=4")
            release.wait_for_size(4)
            shell(f"{upgrade} replicas=3")
            release.wait_for_size(3)
            shell("kubectl scale statefulset quoin --replicas=4")
            release.wait_for_size(4)
            shell("helm rollback quoin 1")
            release.wait_for_size(3)
            same(release.pods(), founders)
            shell(f"{upgrade} networkPolicy.enabled=false; helm rollback quoin 1 --no-hooks")
            shell("kubectl get networkpolicy quoin")
            assert "quoin-scale" not in shell("kubectl get serviceaccount,role,rolebinding,job")
            shell(f"{upgrade} config.maxclients=77")
            wait_for(lambda: not release.pods().keys() & founders, SECONDS, "new pods")
            release.wait_for_size(3)
        same(release.call("CONFIG", "GET", "maxclients")[1], b"77")
        same(release.call("SET", "k", "kept"), b"OK")
        shell("""helm uninstall quoin; kubectl get pvc data-quoin-1 data-quoin-5
            kubectl delete pvc data-quoin-1""")
        wait_for(lambda: not release.pods(), SECONDS, "the end of the pods")
        shell(f"helm install quoin {REQUIRED},replicas=1")
        wait_for(lambda: "Node 5 may have the data" in release.log_of(1), SECONDS)
        shell(f"{upgrade} shards=2 --dry-run=server; kubectl scale statefulset quoin --replicas=3")
        release.wait_for_size(3)
        same([release.call("GET", "k", host=host) for host in release.addresses()], [b"kept"] * 3)
        shell("helm uninstall quoin")


@pytest.mark.soak
def test_after_raft_grow_the_shards_follow_the_replicas(kubelet):
    def wait_for_shares(shares):
        def find_shares():
            infos = [parse_info(release.call("INFO", "raft", host=host))
                     for host in release.addresses()]
            return [(info["placement_state"], int(info["placement_own_shards"])) for info in infos]
        release.wait_for_size(len(shares))
        wait_for(lambda: find_shares() == [("settled", one) for one in shares], SECONDS, "shares")

    with showing_logs(kubelet):
        shell(f"""kubectl create secret generic grow --from-literal='a.conf=cluster-secret b' \
                --from-literal='b.conf=requirepass a'
            helm install quoin-g {REQUIRED},secret=grow,stopSeconds=600""")
        release = Release(kubelet, "quoin-g", "a")
        release.wait_for_size(3)
        same(release.call("RAFT", "GROW"), b"OK")
        with release.writing():
            wait_for_shares([13] * 3)
            shell("kubectl scale statefulset quoin-g --replicas=5")
            release.wait_for_size(5)
            wait_for(lambda: b"placement_state:settled" in release.call("INFO", "raft"), SECONDS)
            shell("kubectl scale statefulset quoin-g --replicas=3")
            wait_for_shares([21] * 3)
        shell("helm uninstall quoin-g")


def install_grown_cluster(kubelet, name, zones):
    """Revision 1 has three pods. The password is the name."""
    kubelet.zones |= {f"{name}-{at + 1}": zone for at, zone in enumerate(zones)}
    kubelet.failing.add(f"{name}-scale")
    release = Release(kubelet, name, name)
    shell(f"""kubectl create secret generic {name} --from-literal='a.conf=cluster-secret b' \
            --from-literal='b.conf=requirepass {name}'
        helm install {name} {REQUIRED},secret={name}
        helm upgrade {name} conf/helm --reuse-values --set replicas={len(zones)}""")
    release.wait_for_size(len(zones))
    same(release.call("RAFT", "GROW"), b"OK")
    release.wait_until_placed(len(zones))
    return release


@pytest.mark.soak
def test_helm_stops_only_drained_pods_and_fails_if_the_cluster_needs_them(kubelet):
    with showing_logs(kubelet):
        release = install_grown_cluster(kubelet, "quoin-d", "aabcc")
        pods, upgrade = release.pods(), "helm upgrade quoin-d conf/helm --reuse-values --set"
        with release.writing():
            for command in f"{upgrade} replicas=3", "helm rollback quoin-d 1":
                is_refused(command, "is the last one of its zone, and fewer than 3 zones would "
                                    "remain: add a node")
            is_refused(f"{upgrade} replicas=5", "in progress")
            shell("helm rollback quoin-d 2")
            shell("kubectl delete rolebinding quoin-d")  # The sidecars cannot begin the drain.
            wait_for(lambda: all("403" in release.log_of(node) for node in range(1, 6)), SECONDS)
            release.wait_until_placed(5)
            is_refused(f"{upgrade} replicas=4 --timeout 15s", "must still leave")
            shell(f"{upgrade} replicas=5")
            assert "quoin-d-scale" not in shell("kubectl get job")
            release.wait_until_placed(5)
            same(release.pods(), pods)
            shell(f"{upgrade} replicas=4")
            release.wait_until_placed(4)
        assert "replicas: 5, last volume: 5, holders of shards: 4" in release.log_of(1)
        assert not release.has_logged("raised replicas")
        shell("helm uninstall quoin-d")


@pytest.mark.soak
def test_a_number_that_the_cluster_refuses_is_raised_again_after_kubectl_scale(kubelet):
    def scale(replicas):
        shell(f"kubectl scale statefulset quoin-k --replicas={replicas}")

    def wait_for_new_pods(former, count):
        wait_for(lambda: len(release.pods().keys() - former) == count, SECONDS, "new pods")
        release.wait_until_placed(4)
        same(release.call("MGET", *keys), keys)

    with showing_logs(kubelet):
        release = install_grown_cluster(kubelet, "quoin-k", "aabc")
        keys = [b"%d" % at for at in range(200)]
        same(release.call("MSET", *sorted(keys * 2)), b"OK")
        for replicas in 3, 1:
            pods = release.pods()
            scale(replicas)
            wait_for_new_pods(pods, 4 - replicas)
            assert release.has_logged(f"replicas from {replicas} to 4: node 4 is the last one")
        upgrade = "helm upgrade quoin-k conf/helm --reuse-values --set"
        shell(f"{upgrade} replicas=0")
        wait_for(lambda: not release.pods(), SECONDS, "the end of the pods")
        scale(2)
        wait_for(lambda: release.addresses("-2.quoin-k-nodes"), SECONDS)
        is_refused(f"{upgrade} replicas=1", "no leader of the cluster answers")
        shell(f"{upgrade} replicas=4")
        wait_for_new_pods(pods, 4)
        shell("helm uninstall quoin-k")


@pytest.mark.soak
def test_without_raft_grow_a_lower_number_needs_a_majority_or_no_cluster(kubelet):
    with showing_logs(kubelet):
        release = Release(kubelet, "quoin-m", "a")
        upgrade = "helm upgrade quoin-m conf/helm --reuse-values --set"
        shell(f"""helm install quoin-m {REQUIRED},secret=typo,replicas=4
            kubectl create secret generic late --from-literal='a.conf=cluster-secret b' \
                --from-literal='b.conf=requirepass a'
            {upgrade} replicas=3,secret=late
            kubectl delete pvc data-quoin-m-4""")
        release.wait_for_size(3)
        pods = release.pods()
        kubelet.failing.add("quoin-m-scale")
        kubelet.newest("quoin-m-2").is_down.set()
        wait_for(lambda: 409 in [send("HTTP", address, 6390, "GET", "/shrink?to=2")[0]
                                 for node in (1, 3)
                                 for address in release.addresses(f"-{node}.quoin-m-nodes")])
        is_refused(f"{upgrade} replicas=2", "only 1 of the 2 remaining voters run")
        same(release.pods(), pods)
        kubelet.newest("quoin-m-2").is_down.clear()
        release.wait_for_size(3)
        shell(f"{upgrade} replicas=1")
        wait_for(lambda: not release.pods().keys() & pods, SECONDS, "a new pod")
        release.wait_for_size(1)
        shell("helm uninstall quoin-m")


def test_corrected_values_reach_stuck_pods_but_wrong_ones_replace_no_pod_that_has_served(kubelet):
    def readiness():
        with contextlib.suppress(OSError):
            return [send("HTTP", address, 6390, "GET", "/ready") for node in (1, 2, 3)
                    for address in release.addresses(f"-{node}.quoin-c-nodes")]
    refusal = 503, (b"protected mode refuses the clients of other machines: set a password with "
                    b"requirepass\nnot ready\n")
    with showing_logs(kubelet):
        release = Release(kubelet, "quoin-c", "a")
        upgrade = "helm upgrade quoin-c conf/helm --reuse-values --set"
        shell(f"""kubectl create secret generic open --from-literal='a.conf=cluster-secret b'
            kubectl create secret generic closed --from-literal='a.conf=cluster-secret b' \
                --from-literal='b.conf=requirepass a'
            helm install quoin-c {REQUIRED},secret=typo""")
        wait_for(lambda: len(release.pods()) == 3, SECONDS)
        shell(f"{upgrade} secret=open")
        wait_for(lambda: all("Ready to accept" in release.log_of(node) for node in (1, 2, 3)),
                 SECONDS, "three servers")
        wait_for(lambda: readiness() == [refusal] * 3, SECONDS, "the reason")
        same(release.addresses(), [])
        shell(f"{upgrade} secret=closed")
        release.wait_for_size(3)
        same(release.call("SET", "k", "v"), b"OK")
        served = {uid: kubelet.pods[uid] for uid in release.pods()
                  if kubelet.pods[uid].name != "quoin-c-3"}
        shell(f"{upgrade} secret=open")
        wait_for(lambda: refusal in (readiness() or []), SECONDS, "the update of one pod")
        for pod in served.values():
            pod.is_down.set()
        wait_for(lambda: not release.addresses(), SECONDS, "the end of the other servers")
        time.sleep(8)  # The sidecars examine the pods twice meanwhile.
        for pod in served.values():
            pod.is_down.clear()
        wait_for(lambda: len(release.addresses()) == 2, SECONDS, "their return")
        assert served.keys() < release.pods().keys()
        same(release.call("GET", "k"), b"v")
        shell("helm uninstall quoin-c")


@pytest.fixture(scope="module")
def bucket(machines):
    """Also creates the Secrets users and aws."""
    os.makedirs(f"{FILES}/s3/bucket")
    minio = start(MINIO, "server", "s3", MINIO_ROOT_USER="tester", MINIO_ROOT_PASSWORD="password",
                  MINIO_BROWSER="off", MINIO_UPDATE="off")
    write(f"{FILES}/a.conf", "requirepass a\ncluster-secret b\nuser saver on >c ~* &* +@all\n")
    write(f"{FILES}/aws", f"AWS_ENDPOINT_URL=http://{BRIDGE}:9000\nAWS_ACCESS_KEY_ID=tester\n"
                          "AWS_SECRET_ACCESS_KEY=password\nREDISCLI_AUTH=c\n")
    shell("""kubectl create secret generic users --from-file=a.conf
        kubectl create secret generic aws --from-env-file=aws""")
    wait_until_it_answers(minio, "HTTP", 9000, "/minio/health/cluster")


@pytest.fixture(scope="module")
def tls(machines):
    """Creates the Secret tls, and returns the context of a client."""
    shell("""openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=q \
            -addext subjectAltName=DNS:*.quoin-a-nodes.default.svc -keyout tls.key -out tls.crt
        kubectl create secret generic tls --from-file=tls.key,tls.crt,ca.crt=tls.crt""")
    context = ssl.create_default_context(cafile=f"{FILES}/tls.crt")
    context.check_hostname = False
    context.load_cert_chain(f"{FILES}/tls.crt", f"{FILES}/tls.key")
    return context


def test_with_tls_a_backup_starts_a_new_cluster_but_does_not_replace_a_lost_volume(
        kubelet, bucket, tls):
    values = f"{REQUIRED},secret=users,tls.secret=tls,tls.authClients=true"
    with showing_logs(kubelet):
        shell(f"""helm install quoin-a {values},replicas=1 \
                --set backup.to=s3://bucket/a,backup.user=saver,backup.secret=aws""")
        old, new = (Release(kubelet, name, "a", tls) for name in ("quoin-a", "quoin-b"))
        old.wait_for_size(1)
        same(old.call("SET", "k", "saved"), b"OK")
        kubelet.retried.add("quoin-b-1")
        shell(f"""kubectl create job now --from=cronjob/quoin-a
            kubectl wait job/now --for=condition=Complete --timeout=60s
            helm install quoin-b {values},shards=2,sentinel.enabled=true \
                --set restore.from=s3://bucket/typo,restore.secret=aws""")
        wait_for(lambda: "there is no backup" in new.log_of(1), SECONDS)
        shell("helm upgrade quoin-b conf/helm --reuse-values --set restore.from=s3://bucket/a")
        new.wait_for_size(3)
        kubelet.retried.clear()
        same(new.call("GETSET", "k", "newer"), b"saved")
        with Client(26379, host=new.addresses("-sentinel")[0], tls=tls) as client:
            host, port = wait_for(lambda: client("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"))
        same((new.call("PING", host=kubelet.names[host.decode()][0]), port), (b"PONG", b"6379"))
        lose_volume("quoin-b-1")
        new.wait_for_size(3)
        same([new.call("GET", "k", host=host) for host in new.addresses()], [b"newer"] * 3)
        assert "nothing is restored" in new.log_of(1)


@pytest.mark.soak
def test_an_encrypted_cluster_starts_from_an_encrypted_backup(kubelet, bucket):
    old, new = (Release(kubelet, name, "a") for name in ("quoin-e", "quoin-f"))
    values = f"{REQUIRED},secret=users,replicas=1"
    with showing_logs(kubelet):
        shell(f"""for name in old-key new-key backup-key; do
                kubectl create secret generic $name --from-literal=key=$(openssl rand -hex 32)
            done
            helm install quoin-e {values},encryption.secret=old-key,backup.keySecret=backup-key \
                --set backup.to=s3://bucket/e,backup.user=saver,backup.secret=aws""")
        old.wait_for_size(1)
        same(old.call("SET", "k", "a marked value"), b"OK")
        shell(f"""kubectl create job encrypted --from=cronjob/quoin-e
            kubectl wait job/encrypted --for=condition=Complete --timeout=60s
            helm install quoin-f {values},encryption.secret=new-key,restore.keySecret=backup-key \
                --set restore.from=s3://bucket/e,restore.secret=aws""")
        new.wait_for_size(1)
        same(new.call("GET", "k"), b"a marked value")
        volumes = [kubelet.newest(f"{one.name}-1").volumes["data"] for one in (old, new)]
        same(shell(f"grep -rls 'a marked value' {' '.join(volumes)} || true").strip(), "")
        shell("helm uninstall quoin-e quoin-f")


@contextlib.contextmanager
def blocking_writers(path):
    """Creates the file with a lease. Yields a function that returns whether a process waits."""
    write(path, "")
    os.chmod(path, 0o666)
    with open(path) as file:
        fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)  # This signal is ignored.
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        yield lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) == fcntl.F_UNLCK


@pytest.mark.soak
def test_with_spread_each_pod_restores_its_share_of_one_moment_and_only_once(kubelet, bucket, tls):
    def back_up(value):
        same(old.call("MSET", *[word for key in keys for word in (key, value)]), b"OK")
        shell(f"""kubectl create job {value} --from=cronjob/quoin-o
            kubectl wait job/{value} --for=condition=Complete --timeout=60s""")

    def check(count, value):
        new.wait_until_placed(count)
        for host in new.addresses():
            same(new.call("MGET", *keys, host=host), [value] * len(keys))

    def restored_keys(node):
        return [int(count) for count in re.findall(r"restored the state .*: (\d+) keys",
                                                   new.log_of(node))]

    def find_keys_of_the_pods():
        data = api("GET", "/api/v1/namespaces/default/configmaps/quoin-s-restore").get("data", {})
        return sorted(key for key in data if key != "cluster")

    keys, upgrade = range(500), "helm upgrade quoin-s conf/helm --reuse-values --set"
    old, new = Release(kubelet, "quoin-o", "a"), Release(kubelet, "quoin-s", "a", tls)
    with showing_logs(kubelet):
        shell(f"""helm install quoin-o {REQUIRED},secret=users,replicas=1 \
            --set backup.to=s3://bucket/o,backup.user=saver,backup.secret=aws""")
        old.wait_for_size(1)
        back_up("first")
        kubelet.retried |= {f"quoin-s-{node}" for node in range(1, 6)}
        shell(f"""helm install quoin-s {REQUIRED},secret=users,tls.secret=tls,tls.authClients=true \
            --set replicas=5,shards=20,restore.spread=true \
            --set restore.from=s3://bucket/typo,restore.secret=aws""")
        wait_for(lambda: "there is no backup" in new.log_of(1), SECONDS)
        slow = kubelet.newest("quoin-s-5")
        wait_for(lambda: slow.init, SECONDS, "the init container")
        with blocking_writers(f"{slow.volumes['data']}/quoin.id.tmp") as has_blocked:
            shell(f"{upgrade} restore.from=s3://bucket/o")
            wait_for(has_blocked, SECONDS, "the end of the restore")
            slow.is_down.set()
            slow.kill(slow.init)
        assert os.path.exists(f"{slow.volumes['data']}/shard-0000") and not restored_keys(5)
        wait_for(lambda: find_keys_of_the_pods() == ["node-5"], SECONDS, "the other restores")
        back_up("second")
        shell(f"{upgrade} networkPolicy.enabled=false")
        slow.is_down.clear()
        check(5, b"first")
        kubelet.retried.clear()
        counts = [count for node in range(1, 6) for count in restored_keys(node)]
        assert len(counts) == 5 and max(counts) < 0.75 * len(keys), counts
        same(find_keys_of_the_pods(), [])
        same(new.call("MSET", *[word for key in keys for word in (key, "newer")]), b"OK")
        for node in 1, 5:
            lose_volume(f"quoin-s-{node}")
            wait_for(lambda: "nothing is restored" in new.log_of(node), SECONDS)
            check(5, b"newer")
            same(restored_keys(node), [])
        shell(f"{upgrade} replicas=0")
        wait_for(lambda: not new.pods(), SECONDS, "the end of the pods")
        shell(f"{upgrade} replicas=3")
        wait_for(lambda: new.has_logged("raised replicas from 3 to 5"), SECONDS)
        check(5, b"newer")
        shell(f"{upgrade} replicas=4")
        check(4, b"newer")
        shell(f"""{upgrade} replicas=0
            kubectl delete pvc data-quoin-s-1 data-quoin-s-2 data-quoin-s-3 data-quoin-s-4
            {upgrade} replicas=4""")
        wait_for(lambda: "pod 5 does not run, or has data" in new.log_of(1), SECONDS)
        shell("kubectl delete pvc data-quoin-s-5")
        check(4, b"second")
        shell("helm uninstall quoin-s quoin-o")


# --- Only the templates ---------------------------------------------------------------------------

def render(values):
    write(f"{FILES}/values", values)
    shell(f"helm template shop {REQUIRED} -f values >objects 2>errors || cat errors >objects")
    return {one["kind"]: one for one in load_yaml(f"{FILES}/objects") if one}


def test_each_mistake_in_the_values_is_refused_by_name():
    for values, words in {"replica=5": "'replica'", "replicas=65": "replicas",
                          "shards=0": "shards", "secret=": "set secret",
                          "config.port=1": "remove config.port", "config.node=1": "config.node",
                          "config.requirepass=a": "into the Secret", "backup.to=/here": "backup",
                          "config.maxmemroy=1": "no such directive", "backup.keep=week": "keep",
                          "tls.authClients=true": "needs tls.secret", "storage.size=9GB": "size",
                          "backup.to=s3://b": "needs backup.secret",
                          "backup.keySecret=k": "needs backup.to",
                          "restore.keySecret=k": "needs restore.from",
                          "encryption.secret=e,backup.to=s3://b,backup.secret=s": "keySecret",
                          "restore.from=s3://b,restore.keySecret=k": "or restore.allowPlain",
                          "restore.from=s3://b,restore.allowPlain=true": "needs restore.keySecret",
                          "restore.from=s3://b,config.encryption-key-file=k": "encryption.secret",
                          "restore.from=s3://b,config.Encryption-Key-Command=k": "cannot use",
                          "restore.spread=true": "needs restore.from",
                          "restore.spread=true,restore.from=s3://b,shards=11": "4 shards for each",
                          "restore.spread=true,restore.from=s3://b,shards=8,replicas=2": "least 3",
                          "prometheus.monitor=true": "needs prometheus.secret"}.items():
        assert words in shell(f"helm template {REQUIRED},{values}", code=1), values


def test_each_pod_is_a_seed_and_may_be_read_by_the_others():
    for replicas, seeds in {0: 9, 9: 9, 10: 18, 64: 64}.items():
        text = shell(f"helm template shop {REQUIRED},replicas={replicas}")
        same(len(re.search(r"join (\S+?)(\\n|\s)", text)[1].split(",")), seeds)
        assert "data-shop-quoin-64]" in text and ",shop-quoin-64]" in text


def test_yaml_changes_no_directive():
    objects = render("config: {appendfsync: no, key-group: [a 1, b 2], maxdata: 20000000000, "
                     "save: '', timeout: 0}")
    same(objects["ConfigMap"]["data"]["quoin.conf"].splitlines()[-6:],
         ["appendfsync no", "key-group a 1", "key-group b 2", "maxdata 20000000000", 'save ""',
          "timeout 0"])


@pytest.mark.parametrize("tls_secret", ["", "t"])
def test_each_container_gets_only_the_master_keys_that_it_needs(tls_secret):
    def key_secrets(pod, container, words):
        """Option -> the Secret whose directory has its file."""
        secrets = {one["name"]: one["secret"]["secretName"] for one in pod["volumes"]
                   if "secret" in one}
        files = {f"{one['mountPath']}/key": secrets[one["name"]]
                 for one in container["volumeMounts"]
                 if secrets.get(one["name"], "").endswith("-key") and "subPath" not in one}
        found = {word: files.pop(path) for word, path in zip(words, words[1:]) if path in files}
        same(files, {})
        return found

    objects = render(json.dumps({
        "encryption": {"secret": "node-key"}, "tls": {"secret": tls_secret},
        "backup": {"to": "s3://b", "secret": "s", "keySecret": "new-key"},
        "restore": {"from": "s3://a", "keySecret": "old-key"}}))
    pod = objects["StatefulSet"]["spec"]["template"]["spec"]
    job = objects["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    (sidecar, restore), (server,), (backup,) = \
        pod["initContainers"], pod["containers"], job["containers"]
    same(key_secrets(pod, sidecar, sidecar["command"]), {})
    same(key_secrets(pod, restore, restore["command"]),
         {"--backup-key-file": "old-key", "--encryption-key-file": "node-key"})
    same(key_secrets(pod, server, objects["ConfigMap"]["data"]["quoin.conf"].split()),
         {"encryption-key-file": "node-key"})
    same(key_secrets(job, backup, backup["command"]), {"--backup-key-file": "new-key"})


def test_a_restore_is_only_plain_if_that_is_allowed_and_the_node_has_no_key():
    for secret in "", "node-key":
        objects = render(json.dumps({
            "encryption": {"secret": secret},
            "restore": {"from": "s3://a", "keySecret": "old-key", "allowPlain": True}}))
        words = objects["StatefulSet"]["spec"]["template"]["spec"]["initContainers"][1]["command"]
        same(["--allow-plain" in words, "--encryption-key-file" in words],
             [not secret, bool(secret)])


def test_the_policy_the_monitor_the_rules_and_the_version_fit_the_pods():
    objects = render("{prometheus: {monitor: true, rules: true, secret: s}, tls: {secret: t}, "
                     "networkPolicy: {clients: []}}")
    pod = objects["StatefulSet"]["spec"]["template"]
    policy, monitor = objects["NetworkPolicy"]["spec"], objects["PodMonitor"]["spec"]
    same([policy["podSelector"], monitor["selector"]],
         [{"matchLabels": pod["metadata"]["labels"]}] * 2)
    admitted = policy["ingress"][0]["from"][0]["podSelector"]["matchLabels"]
    assert admitted.items() <= objects["Job"]["spec"]["template"]["metadata"]["labels"].items()
    same([len(rule["from"]) for rule in policy["ingress"]], [1])
    same(monitor["podMetricsEndpoints"][0]["scheme"], "https")
    same([objects["PrometheusRule"]["spec"]], load_yaml(f"{ROOT}/conf/prometheus/alerts.yml"))
    same(pod["spec"]["containers"][0]["image"], f"quoin:{run(ADMIN, '--version').split()[1]}")
