"""Starts the service of a Machine as systemd would: with the command, the user, the directories
and the main restrictions of its unit file.

The file system is read-only except for the paths of the unit. A system call or an address family
that the unit does not allow kills the server. systemd would return an error, which could go
unnoticed.
"""

import collections
import ctypes
import functools
import os
import shlex
import socket
import subprocess

from machine import ENVIRONMENT, read, run
from quoin import same, wait_for

DIRECTORIES = {"State": "/var/lib", "Logs": "/var/log", "Runtime": "/run"}
NOTIFY_SOCKET = "/run/notify"
SECONDS = 60
CLONE_NEWNS = 0x20000
MS_BIND, MS_REMOUNT, MS_RDONLY = 4096, 32, 1
PR_SET_MDWE = 65
SCMP_ACT_KILL_PROCESS, SCMP_ACT_ALLOW, SCMP_CMP_EQ = 0x80000000, 0x7fff0000, 4

LIBC = ctypes.CDLL(None)
SECCOMP = ctypes.CDLL("libseccomp.so.2")
SECCOMP.seccomp_init.restype = ctypes.c_void_p


class Comparison(ctypes.Structure):
    _fields_ = [("argument", ctypes.c_uint), ("operator", ctypes.c_int),
                ("value", ctypes.c_uint64), ("unused", ctypes.c_uint64)]


def read_unit(path):
    """Setting -> its values, in their order."""
    settings = collections.defaultdict(list)
    for line in read(path).splitlines():
        if "=" in line and not line.startswith("#"):
            name, value = line.split("=", 1)
            settings[name].append(value)
    return settings


@functools.cache
def system_call_groups():
    groups = {}
    for line in run("systemd-analyze", "syscall-filter").splitlines():
        if line.startswith("@"):
            members = groups[line.strip()] = []
        elif line.startswith(" ") and not line.strip().startswith("#"):
            members.append(line.strip())
    return groups


def system_calls(names):
    return {call for name in names for call in
            (system_calls(system_call_groups()[name]) if name.startswith("@") else [name])}


def make_filter(unit):
    allowed = system_calls(["@default"])
    for value in unit["SystemCallFilter"]:
        calls = system_calls(value.lstrip("~").split())
        allowed = allowed - calls if value.startswith("~") else allowed | calls
    rules = [(call, None) for call in allowed - {"socket"}] + \
        [("socket", ctypes.byref(Comparison(0, SCMP_CMP_EQ, getattr(socket, family))))
         for family in unit["RestrictAddressFamilies"][0].split()]
    context = ctypes.c_void_p(SECCOMP.seccomp_init(SCMP_ACT_KILL_PROCESS))
    for call, comparison in rules:
        number = SECCOMP.seccomp_syscall_resolve_name(call.encode())
        if number >= 0:  # otherwise the call belongs to another architecture
            same(SECCOMP.seccomp_rule_add_array(context, SCMP_ACT_ALLOW, number,
                                                int(comparison is not None), comparison), 0)
    return context


def bind(path, flags=0):
    same(LIBC.mount(path.encode(), path.encode(), None, ctypes.c_ulong(MS_BIND | flags), None), 0)


class Service:
    """Runs while the `with` block is executed, and must then stop without an error."""

    def __init__(self, machine, path):
        self.machine = machine
        self.unit = read_unit(machine.path(path))
        self.uid = int(machine.run("id", "-u", self.unit["User"][0]))
        self.gid = int(machine.run("getent", "group", self.unit["Group"][0]).split(":")[2])
        self.writable = self.unit["ReadWritePaths"] + list(self.make_directories())
        self.filter = make_filter(self.unit)
        self.process = None

    def make_directories(self):
        for kind, parent in DIRECTORIES.items():
            for name in self.unit[f"{kind}Directory"]:
                os.makedirs(self.machine.path(f"{parent}/{name}"), exist_ok=True)
                os.chown(self.machine.path(f"{parent}/{name}"), self.uid, self.gid)
                yield f"{parent}/{name}"

    def enter_sandbox(self):
        same(self.unit["ProtectSystem"], ["strict"])
        same(LIBC.unshare(CLONE_NEWNS), 0)
        os.chroot(self.machine.root)
        for path in self.writable:
            bind(path)
        bind("/", MS_REMOUNT | MS_RDONLY)
        os.chdir(self.unit["WorkingDirectory"][0])
        os.umask(int(self.unit["UMask"][0], 8))
        os.setgroups([])
        os.setgid(self.gid)
        os.setuid(self.uid)
        if self.unit["MemoryDenyWriteExecute"] == ["yes"]:
            LIBC.prctl(PR_SET_MDWE, *map(ctypes.c_ulong, (1, 0, 0, 0)))  # since Linux 6.3
        same(SECCOMP.seccomp_load(self.filter), 0)

    def __enter__(self):
        same(self.unit["Type"], ["notify"])
        path = self.machine.path(NOTIFY_SOCKET)
        self.notifications = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.notifications.bind(path)
        self.notifications.setblocking(False)
        os.chmod(path, 0o777)
        self.process = subprocess.Popen(
            shlex.split(self.unit["ExecStart"][0]), stdin=subprocess.DEVNULL,
            env={**ENVIRONMENT, "NOTIFY_SOCKET": NOTIFY_SOCKET}, preexec_fn=self.enter_sandbox)
        try:
            same(wait_for(self.next_notification, SECONDS, "a notification"), b"READY=1")
        except AssertionError:
            self.close()
            raise
        return self

    def next_notification(self):
        try:
            text = self.notifications.recv(100)
            return None if text.startswith(b"EXTEND_TIMEOUT_USEC=") else text  # a slow start
        except BlockingIOError:
            assert self.process.poll() is None, f"exit code {self.process.returncode}\n{self.log()}"
            return None

    def __exit__(self, kind, *_):
        try:
            if kind is None and self.process.returncode is None:
                self.process.terminate()
                assert self.process.wait(SECONDS) == 0, f"{self.process.returncode}\n{self.log()}"
            elif kind is not None:
                print(f"exit code of the service: {self.process.poll()}")
        finally:
            self.close()

    def close(self):
        self.process.kill()
        self.process.wait()
        self.notifications.close()
        os.remove(self.machine.path(NOTIFY_SOCKET))

    def log(self):
        path = "/var/log/quoin/quoin.log"
        return read(self.machine.path(path)) if self.machine.has(path) else ""
