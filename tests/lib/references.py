"""The real Redis and Valkey servers of this machine, for tests of files and of replication.

    for reference in references():                  # Debian's, then those of conda-forge
        with reference.server(requirepass="x") as redis: ...      # a quoin.Server
        reference.name, reference.version           # "redis 7.0.15", (7, 0, 15)
        reference.tool("check-rdb")                 # the path of redis-check-rdb of this version

Debian's redis-server is always there, and its valkey-server if it could be installed. Those of
conda-forge are installed by deps/conda.sh. The first call warns about each that is missing.
QUOIN_SERVERS names another folder of installations, each with its programs in NAME/bin.
"""

import functools
import glob
import os
import re
import shutil
import subprocess
import warnings

from quoin import ROOT, Server

FAMILIES = ("redis", "valkey")
INSTALLATIONS = os.environ.get("QUOIN_SERVERS") or os.path.join(ROOT, "build/conda/servers")


class Reference:
    def __init__(self, family, program):
        self.family = family  # "redis" or "valkey"
        self.program = program
        text = subprocess.run([program, "--version"], capture_output=True, text=True).stdout
        self.version = tuple(map(int, re.search(r"v=(\d+)\.(\d+)\.(\d+)", text).groups()))
        self.name = f"{family} {'.'.join(map(str, self.version))}"

    def __repr__(self):
        return self.name

    @property
    def has_functions(self):
        return self.version >= (7, 0)

    @property
    def has_field_expiry(self):
        """HEXPIRE and the commands like it."""
        return self.version >= ((7, 4) if self.family == "redis" else (9, 0))

    def server(self, *words, **directives):
        """A quoin.Server that runs this program."""
        return OldServer(*words, target=self.program, **directives) if self.version < (7, 0) \
            else Server(*words, target=self.program, **directives)

    def tool(self, name):
        """name: cli, benchmark, check-rdb or check-aof."""
        return os.path.join(os.path.dirname(self.program), f"{self.family}-{name}")


class OldServer(Server):
    """Before 7.0, DEBUG needs no directive."""

    def command(self, port):
        words = super().command(port)
        at = words.index("--enable-debug-command")
        return words[:at] + words[at + 2:]


@functools.cache
def references():
    """Debian's redis-server is the first."""
    found = []
    for family in FAMILIES:
        if program := shutil.which(f"{family}-server"):
            found.append(Reference(family, program))
        else:
            warnings.warn(f"{family}-server of Debian is not installed, and was not used")
    installed = list(installations())
    for family in FAMILIES:
        if not any(reference.family == family for reference in installed):
            warnings.warn(f"{family}-server of conda-forge is not installed, and was not used")
    return found + installed


def installations():
    for folder in sorted(glob.glob(os.path.join(INSTALLATIONS, "*", "bin"))):
        # Valkey also installs a link with the name redis-server.
        family = "valkey" if os.path.exists(os.path.join(folder, "valkey-server")) else "redis"
        if os.path.exists(program := os.path.join(folder, f"{family}-server")):
            yield Reference(family, program)


@functools.cache
def debian_redis():
    return Reference("redis", shutil.which("redis-server"))


def newest(family="redis"):
    """None if no server of this family is installed."""
    return max((reference for reference in references() if reference.family == family),
               key=lambda reference: reference.version, default=None)
