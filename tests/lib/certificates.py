"""Certificates for tests, made by the program openssl.

    with Certificates() as files:                 # in a temporary directory
        files.make("server")                      # server.crt and server.key, signed by ca.crt
        Server(tls_cert_file=files["server.crt"], ...)
        Client(port, tls=files.context("client"))
"""

import os
import shutil
import ssl
import subprocess
import tempfile
import time

KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256")
SIGNING = """[ca]
default_ca = own
[own]
database = issued
rand_serial = yes
unique_subject = no
copy_extensions = copy
policy = names
[names]
commonName = supplied
"""


class Certificates:
    def __init__(self):
        self.directory = tempfile.mkdtemp(prefix="quoin-test-")
        for name, text in (("signing.cnf", SIGNING), ("issued", "")):
            with open(self[name], "w") as file:
                file.write(text)
        self.make_authority("ca")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.directory, ignore_errors=True)

    def __getitem__(self, name):
        return os.path.join(self.directory, name)

    def run(self, *words):
        done = subprocess.run(("openssl", *words), capture_output=True, text=True, timeout=60,
                              cwd=self.directory)
        assert done.returncode == 0, done.stderr

    def make_authority(self, name):
        self.run("req", "-x509", *KEY, "-nodes", "-days", "2", "-subj", f"/CN={name}",
                 "-keyout", f"{name}.key", "-out", f"{name}.crt")

    def make(self, name, authority="ca", password=None, days=(0, 2), extension=None):
        """name.crt and name.key; the key is encrypted if a password is given. The certificate is
        valid between these numbers of days from now."""
        protection = ("-passout", f"pass:{password}") if password else ("-nodes",)
        self.run("req", *KEY, *protection, "-subj", f"/CN={name}", "-keyout", f"{name}.key",
                 "-out", f"{name}.csr", *(("-addext", extension) * bool(extension)))
        begin, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() - 1 + 86400 * count))
                      for count in days)
        self.run("ca", "-config", "signing.cnf", "-batch", "-notext", "-md",
                 "sha256", "-outdir", ".", "-in", f"{name}.csr", "-cert", f"{authority}.crt",
                 "-keyfile", f"{authority}.key", "-startdate", begin, "-enddate", end,
                 "-out", f"{name}.crt")

    def context(self, name=None, authority="ca"):
        """For a client that verifies the server, and presents the certificate `name` if given."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(self[f"{authority}.crt"])
        if name:
            context.load_cert_chain(self[f"{name}.crt"], self[f"{name}.key"])
        return context


def name_of_server(client):
    """The common name in the certificate that the server of a connection has presented."""
    return dict(part[0] for part in client.socket.getpeercert()["subject"])["commonName"]
