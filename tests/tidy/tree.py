"""The files that the checks of `make tidy` read."""

import os
import subprocess

from c_source import CSource

TEXT_ENDINGS = (".c", ".h", ".py", ".sh", ".md", ".txt", ".conf", ".tla", ".cfg", ".mjs", ".js",
                ".mk")
TEXT_FILES = ("Makefile", "run", "install", "bench", "check")


class Tree:
    """The files of a checkout that are ours: known to git, or new and not ignored.

    `chosen` are the files to check. The slow checks read only these files.
    """

    def __init__(self, root, build="build", chosen=None):
        self.root = root
        self.build = os.path.join(root, build)  # has src/FOLDER/FILE.o
        self.paths = sorted(path for path in list_files(root) if os.path.isfile(self.full(path)))
        self.chosen = chosen
        self.texts = {}
        self.sources = {}

    @classmethod
    def of_checkout(cls, names=()):
        """`names` are relative to the current directory; without names everything is chosen."""
        root = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
        chosen = [os.path.relpath(name, root) for name in names]
        return cls(root, os.environ.get("QUOIN_BUILD", "build"), chosen or None)

    def full(self, path):
        return os.path.join(self.root, path)

    def read(self, path):
        if path not in self.texts:
            with open(self.full(path), encoding="utf-8", errors="replace") as file:
                self.texts[path] = file.read()
        return self.texts[path]

    def is_chosen(self, path):
        """`chosen` has files and folders; None means everything."""
        return self.chosen is None or any(f"{path}/".startswith(f"{name}/") for name in self.chosen)

    def only_chosen(self, paths):
        return [path for path in paths if self.is_chosen(path)]

    def text_paths(self):
        return [path for path in self.paths
                if path.endswith(TEXT_ENDINGS) or os.path.basename(path) in TEXT_FILES]

    def c_paths(self, *folders):
        return [path for path in self.paths if path.endswith((".c", ".h"))
                and (not folders or path.startswith(folders))]

    def source(self, path):
        if path not in self.sources:
            self.sources[path] = CSource(self.read(path))
        return self.sources[path]


def list_files(root):
    git = subprocess.run(["git", "-C", root, "ls-files", "-co", "--exclude-standard"],
                         capture_output=True, text=True)
    if git.returncode == 0:
        return git.stdout.splitlines()
    return [os.path.relpath(os.path.join(folder, name), root)
            for folder, _, names in os.walk(root) for name in names]
