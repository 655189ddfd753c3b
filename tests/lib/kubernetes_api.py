"""A real control plane of Kubernetes, on a bridge in the namespaces of the test (machine.py)."""

import contextlib
import http.client
import json
import ssl
import subprocess

from machine import ENVIRONMENT, MEMORY, read, run, write
from options import ROOT
from quoin import wait_for

PROGRAMS = f"{ROOT}/build/conda/kubernetes/bin"
BRIDGE, PORT, TOKEN = "10.9.0.1", 6443, "administrator"
FILES = f"{MEMORY}/kubernetes"
VARIABLES = {"PATH": f"{PROGRAMS}:{ENVIRONMENT['PATH']}", "HOME": FILES,
             "KUBECONFIG": f"{FILES}/config"}
# The others would find that the machines send no heartbeats.
CONTROLLERS = ("statefulset,job,endpointslice,serviceaccount,root-ca-cert-publisher,"
               "persistentvolume-binder,pvc-protection,garbagecollector,disruption")
UNVERIFIED = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
UNVERIFIED.check_hostname, UNVERIFIED.verify_mode = False, ssl.CERT_NONE


def send(scheme, host, port, *request):
    """Returns the status and the body."""
    link = http.client.HTTPSConnection(host, port, timeout=60, context=UNVERIFIED) \
        if scheme == "HTTPS" else http.client.HTTPConnection(host, port, timeout=60)
    with contextlib.closing(link):
        link.request(*request)
        reply = link.getresponse()
        return reply.status, reply.read()


def api(method, path, content=None):
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    status, body = send("HTTPS", BRIDGE, PORT, method, path, content and json.dumps(content),
                        {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind})
    assert status < 300, f"{method} {path}: {body}"
    return json.loads(body)


def start(program, *words, **variables):
    """The program ends with the namespaces."""
    with open(f"{FILES}/{program.split('/')[-1]}.log", "w") as log:
        return subprocess.Popen([program, *words], env=VARIABLES | variables, cwd=FILES,
                                stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def wait_until_it_answers(process, scheme, port, path):
    def answers():
        assert process.poll() is None, read(f"{FILES}/{process.args[0].split('/')[-1]}.log")[-2000:]
        with contextlib.suppress(OSError):
            return send(scheme, BRIDGE, port, "GET", path)[0] == 200
    wait_for(answers, 120, process.args[0])


def start_control_plane():
    # Without a hardware address of its own, a bridge would change it with its ports.
    run("ip", "link", "add", "bridge", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", f"{BRIDGE}/24", "dev", "bridge")
    write(f"{FILES}/tokens", f"{TOKEN},admin,1,system:masters\n")
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
        "-subj", "/CN=api", "-addext", f"subjectAltName=IP:{BRIDGE}", "-keyout", "key",
        "-out", "crt", cwd=FILES)
    write(VARIABLES["KUBECONFIG"], json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "users": [{"name": "test", "user": {"token": TOKEN}}],
        "clusters": [{"name": "test", "cluster": {"server": f"https://{BRIDGE}:{PORT}",
                                                  "certificate-authority": "crt"}}]}), 0o600)
    start("etcd", "--listen-client-urls=http://127.0.0.1:2379",
          "--advertise-client-urls=http://127.0.0.1:2379")
    server = start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379",
                   f"--advertise-address={BRIDGE}", "--service-cluster-ip-range=10.8.0.0/24",
                   "--tls-cert-file=crt", "--tls-private-key-file=key", "--token-auth-file=tokens",
                   "--authorization-mode=RBAC", "--service-account-issuer=test",
                   "--service-account-key-file=crt", "--service-account-signing-key-file=key",
                   "--disable-admission-plugins=TaintNodesByCondition")
    wait_until_it_answers(server, "HTTPS", PORT, "/readyz")
    common = "--kubeconfig=config", "--leader-elect=false", "--secure-port=0"
    # If it misses that a claim was bound, it would try the pod again only after five minutes.
    start("kube-scheduler", *common, "--pod-max-in-unschedulable-pods-duration=5s")
    start("kube-controller-manager", *common, f"--controllers={CONTROLLERS}", "--root-ca-file=crt",
          "--pvclaimbinder-sync-period=1s", f"--flex-volume-plugin-dir={FILES}/plugins")
