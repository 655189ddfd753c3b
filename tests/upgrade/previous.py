"""Builds the release before this one from the history, in build/previous/. QUOIN_PREVIOUS names the
folder of a release that is built already."""

import fcntl
import functools
import os
import re
import subprocess

import pytest

from options import ROOT

DEFINITION = "define QUOIN_VERSION"


def git(*words):
    try:
        return subprocess.run(["git", "-C", ROOT, *words], capture_output=True, text=True).stdout
    except FileNotFoundError:
        return ""


def release_in(*commit):
    """Without a commit, the release of the present files. None: the commit does not exist."""
    found = re.search(r'"(.*?)"', git("grep", "-h", DEFINITION, *commit, "--", "src/*.h"))
    return found and found[1]


def find_commit():
    """The newest ancestor with another QUOIN_VERSION. So a release needs no tag."""
    present = release_in()
    changes = git("log", "--format=%H", "-G", DEFINITION, "--", "src/*version.h").split()
    for commit in ["HEAD", *(change + "^" for change in changes)]:
        if release_in(commit) not in (None, present):
            return git("rev-parse", commit).strip()
    pytest.skip("the previous release cannot be built: this is no git repository, or its "
                "history has no commit with another QUOIN_VERSION. Fetch the whole history, or "
                "set QUOIN_PREVIOUS to a folder with that release, after `make`")


def compile_release(commit, top):
    if not os.path.exists("/usr/share/llhttp/llhttp.c"):
        pytest.skip("the previous release cannot be built: it needs the sources of llhttp, which "
                    "this system does not have")
    files = subprocess.run(["git", "-C", ROOT, "archive", commit], check=True,
                           stdout=subprocess.PIPE).stdout
    subprocess.run(["tar", "-x", "-C", top], input=files, check=True)
    subprocess.run(["make", "-s", f"-j{len(os.sched_getaffinity(0))}", "-C", top,
                    "src/quoin-server"], check=True, stdout=subprocess.DEVNULL)


@functools.cache
def build():
    """Returns the path of the server."""
    top = os.environ.get("QUOIN_PREVIOUS")
    if not top:
        commit = find_commit()
        top = os.path.join(ROOT, "build/previous", commit)
        os.makedirs(top, exist_ok=True)
        with open(f"{top}.lock", "w") as lock:  # Another test may be building it.
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not os.path.exists(f"{top}/src/quoin-server"):
                compile_release(commit, top)
    return os.path.abspath(f"{top}/src/quoin-server")
