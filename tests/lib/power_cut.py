"""A disk whose power can be cut, for servers that run on a real file system.

    from power_cut import PowerDisk

    with PowerDisk() as disk:
        with Server(directory=disk.root) as server:
            ...
            server.restart(hard=True)   # kill -9: the page cache survives
            disk.cut(server)            # the power fails: only what reached the disk survives
            server.start()              # on the same path, after the journal was replayed

The file system is an ext4 on a loop device. cut() kills the servers and shuts the file system down
by the ioctl that xfstests uses for the same purpose: from that moment on nothing more is written,
neither dirty pages nor the open transaction of the journal. Mounting it again replays the journal,
as after a real power cut. What an fsync returned for is there; of the rest, what the kernel wrote
by itself. It does so rarely here (COMMIT_SECONDS), so a missing fsync shows.

Needs mkfs.ext4; without root or loop devices, the test is skipped. The mounts are private to this
process and its children, and end with them. The first PowerDisk must be made on the main thread.
"""

import ctypes
import fcntl
import functools
import os
import struct
import subprocess
import tempfile

import pytest

MIB = 1 << 20
COMMIT_SECONDS = 300  # between commits of the journal that nobody asked for; ext4 has 5
CLONE_NEWNS = 0x00020000
MS_REC_PRIVATE = 0x4000 | 0x40000
SHUTDOWN = 0x8004587D  # EXT4_IOC_SHUTDOWN, _IOR('X', 125, __u32)
WITHOUT_FLUSH = 2      # EXT4_GOING_FLAGS_NOLOGFLUSH


class PowerDisk:
    """A mounted ext4 of `size` bytes at .root, which stays the same path after each cut()."""

    def __init__(self, size=512 * MIB):
        use_private_mounts()
        self.folder = tempfile.TemporaryDirectory(prefix="quoin-power-", dir=folder_for(size))
        self.image = os.path.join(self.folder.name, "image")
        self.root = os.path.join(self.folder.name, "mount")
        os.mkdir(self.root)
        with open(self.image, "wb") as file:
            file.truncate(size)
        run("mkfs.ext4", "-q", "-m", "0", self.image)
        self.mount()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.shut_down()  # what is dirty need not be written any more
        subprocess.run(["umount", "-l", self.root], check=False)
        self.folder.cleanup()

    def mount(self):
        run("mount", "-o", f"loop,commit={COMMIT_SECONDS}", self.image, self.root)

    def cut(self, *servers):
        """Kills the servers that run here, cuts the power and mounts the disk again."""
        for server in servers:
            server.kill()
        self.shut_down()
        run("umount", self.root)
        self.mount()

    def shut_down(self):
        root = os.open(self.root, os.O_RDONLY)
        try:
            fcntl.ioctl(root, SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
        finally:
            os.close(root)


def folder_for(size):
    """In memory where there is room: what a sync of the ext4 waits for need not be a real disk."""
    memory = os.environ.get("QUOIN_TEST_MEMORY")  # pytest deletes it, also after an interruption.
    if memory is None:
        return None
    found = os.statvfs(memory)
    return memory if found.f_bavail * found.f_frsize > 2 * size else None


def run(*words):
    environment = dict(os.environ, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin")
    done = subprocess.run(words, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, f"{' '.join(words)}: {done.stderr}"


@functools.cache
def use_private_mounts():
    """Mounts made from now on are seen by this process and its children only."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWNS) != 0 or \
            libc.mount(b"none", b"/", None, MS_REC_PRIVATE, None) != 0:
        pytest.skip(f"a power cut needs root, for mounts: {os.strerror(ctypes.get_errno())}")
    if not os.access("/dev/loop-control", os.W_OK):
        pytest.skip("a power cut needs loop devices")
