"""`make run`: its progress, its addresses, and its errors."""

import os
import pty
import re
import shutil
import socket
import subprocess
import tempfile
import urllib.request

import pytest
import redis

from building import complaint, is_listening, run, started
from options import ROOT, built
from quoin import free_port

pytestmark = pytest.mark.idle

NOBODY = 65534


@pytest.fixture
def tree(tmp_path):
    """A top folder with the server under test. With MAKE=true, `make run` does not replace it."""
    for name in ("Makefile", "conf", "deps", "tests", "utils"):
        (tmp_path / name).symlink_to(f"{ROOT}/{name}")
    (tmp_path / "src").mkdir()
    (tmp_path / "src/quoin-server").symlink_to(built("quoin-server"))
    return tmp_path


def make_run(**ports):
    ports = {"PORT": free_port(), "HTTP_PORT": 0, "AWS_PORT": 0, **ports}
    return ["make", "run", "MAKE=true", *(f"{name}={port}" for name, port in ports.items())]


def test_make_run_ends_with_addresses_that_serve(tree):
    port, http, aws = free_port(), free_port(), free_port()
    log = tree / "output"
    with started(make_run(PORT=port, HTTP_PORT=http, AWS_PORT=aws), log, "list-tables\n",
                 cwd=tree) as process:
        lines = log.read_text().splitlines()
        assert len(lines) < 20
        assert [re.search(r"127\.0\.0\.1:(\d+)", line)[1] for line in lines[-4:]] == [
            str(port), str(http), str(aws), str(aws)]
        assert redis.Redis("127.0.0.1", port).set("greeting", "hello") and is_listening(aws)
        with urllib.request.urlopen(f"http://127.0.0.1:{http}/") as page:
            assert b"<title>" in page.read()
        process.terminate()
        process.wait(30)
        assert not is_listening(port) and (tree / "data/quoin.id").exists()


@pytest.mark.parametrize("name", ["PORT", "HTTP_PORT", "AWS_PORT"])
def test_a_port_in_use_gets_one_sentence_before_the_build(tree, name):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        sentence = complaint(run(*make_run(**{name: port}), "MAKE=false", cwd=tree))
    assert f"port {port} is in use" in sentence and f"`make run {name}=N`" in sentence


def test_a_missing_compiler_gets_one_sentence(tree):
    sentence = complaint(run(*make_run(), "CC=absent-cc", cwd=tree))
    assert "the compiler absent-cc does not exist; install it" in sentence


def test_a_folder_that_cannot_be_written_gets_one_sentence():
    # Root can write everywhere, and other users cannot enter its tmp_path.
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(f"{ROOT}/utils/run", folder)
        os.chmod(folder, 0o555)
        done = subprocess.run(["sh", "run", "check", "0", "0", "0"], cwd=folder, text=True,
                              capture_output=True, user=NOBODY if os.getuid() == 0 else None)
    assert re.search("cannot write to .* run `chown", complaint(done))


@pytest.fixture
def build(tmp_path):
    """The step of `make run` that builds, with a makefile of 100 steps. The 50th has a warning."""
    (tmp_path / "Makefile").write_text(
        "all: $(shell seq -f step%g 100)\nstep%:\n"
        '\t@echo "  CC $@"; [ $@ != step50 ] || { echo "a warning" >&2; exit $(STATUS); }\n')
    return [f"{ROOT}/utils/run", "build", "the server", "make", "--no-print-directory",
            "-C", tmp_path]


def test_a_file_gets_five_lines_of_progress_and_all_warnings(build):
    done = run(*build, "STATUS=0")
    assert done.returncode == 0
    assert done.stdout.replace("Building the server: ", "").splitlines() == [
        "1%", "25%", "50%", "a warning", "75%", "100%"]


def test_a_terminal_gets_one_line_of_progress(build):
    ours, theirs = pty.openpty()
    with subprocess.Popen([*build, "STATUS=0"], stdout=theirs, env={"PATH": os.environ["PATH"]}):
        os.close(theirs)
        output = b""
        while not output.endswith(b"100%\r\n"):
            output += os.read(ours, 4096)
    os.close(ours)
    assert output.count(b"Building") == 100
    assert [line.split(b"\r\033[K")[-1] for line in output.split(b"\r\n")] == [
        b"a warning", b"Building the server: 100%", b""]


def test_a_failed_build_ends_make_run(build):
    done = run(*build, "STATUS=1")
    assert done.returncode != 0 and "a warning" in done.stdout and "100%" not in done.stdout
