"""A small ext4, or a tmpfs where loop devices are not to be had. A file that uses it needs the
marker namespaces("mount")."""

import os
import subprocess
import tempfile

from power_cut import folder_for

MIB = 1 << 20


class SmallDisk:
    """A mounted filesystem of `size` bytes, and a file that takes room away."""

    def __init__(self, size=160 * MIB):
        self.size = size

    def __enter__(self):
        self.folder = tempfile.TemporaryDirectory(prefix="quoin-disk-", dir=folder_for(self.size))
        self.root = os.path.join(self.folder.name, "mount")
        image = os.path.join(self.folder.name, "image")
        os.mkdir(self.root)
        with open(image, "wb") as file:
            file.truncate(self.size)
        environment = dict(os.environ, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin")
        made = subprocess.run(
            f"mkfs.ext4 -q -m 0 {image} && mount -o loop {image} {self.root} || "
            f"mount -t tmpfs -o size={self.size} tmpfs {self.root}",
            shell=True, env=environment, capture_output=True, text=True)
        assert made.returncode == 0, f"no small disk could be made: {made.stderr}"
        return self

    def __exit__(self, *_):
        subprocess.run(["umount", "-l", self.root], check=False)
        self.folder.cleanup()

    def free(self):
        found = os.statvfs(self.root)
        return found.f_bavail * found.f_frsize

    def take(self, leave):
        """Another program fills the disk until only `leave` bytes are free."""
        size = 16 * MIB
        with open(os.path.join(self.root, "other"), "ab") as file:
            while size >= 4096 and self.free() > leave:
                end = file.seek(0, os.SEEK_END)
                try:
                    os.posix_fallocate(file.fileno(), end, min(size, self.free() - leave))
                except OSError:
                    size //= 2

    def give_back(self):
        os.remove(os.path.join(self.root, "other"))
