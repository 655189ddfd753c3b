#!/usr/bin/env python3
"""The makefiles: what is rebuilt and when, what is printed, and what is installed."""

import os
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from quoin import ROOT, main, same, test  # noqa: E402 (the path comes first)

SOURCE = "src/base/buf.c"


def make(*words):
    """The lines that make prints about its work. Settings of a calling make do not apply."""
    done = subprocess.run(["make", *words], cwd=ROOT, capture_output=True, text=True,
                          env={"PATH": os.environ["PATH"]})
    assert done.returncode == 0, done.stderr
    return [line.strip() for line in done.stdout.splitlines() if not line.startswith("make")]


def compile_one(build, *words):
    return make(f"BUILD={build}", f"{build}/{SOURCE[:-2]}.o", *words)


@test
def an_object_is_compiled_again_for_a_header_or_a_flag_but_not_for_a_makefile():
    with tempfile.TemporaryDirectory() as build:
        same(compile_one(build), [f"CC {SOURCE}"])
        same(compile_one(build, "--what-if=Makefile", "--what-if=tests/tests.mk"), [])
        same(compile_one(build, "--what-if=src/base/bytes.h"), [f"CC {SOURCE}"])
        same(compile_one(build, "CFLAGS=-DNAME='\"a b\"'"), [f"CC {SOURCE}"])
        same(compile_one(build, "CFLAGS=-DNAME='\"a b\"'"), [])
        assert "-Wall" in compile_one(build, "V=1")[0]


@test
def a_deleted_source_leaves_the_library():
    with tempfile.TemporaryDirectory() as build:
        library = f"{build}/libquoin.a"
        make(f"BUILD={build}", "EMBEDDED=", f"SRC={SOURCE} src/base/bytes.c", library)
        same(make(f"BUILD={build}", "EMBEDDED=", f"SRC={SOURCE}", library), [f"AR {library}"])
        same(subprocess.check_output(["ar", "t", library]), b"buf.o\n")


@test
def install_puts_all_files_below_destdir_and_uninstall_keeps_the_configuration():
    def files():
        return sorted(os.path.join(folder, name).removeprefix(root)
                      for folder, _, names in os.walk(root) for name in names)
    with tempfile.TemporaryDirectory() as root:
        # Other tests run these programs meanwhile, so they must not be built again.
        make("--old-file=all", "install", f"DESTDIR={root}", "PREFIX=/opt")
        configuration = ["/opt/etc/logrotate.d/quoin", "/opt/etc/quoin/quoin.conf"]
        same([path for path in files() if not path.startswith("/opt/share/doc/quoin/")],
             ["/opt/bin/quoin-admin", "/opt/bin/quoin-server", *configuration,
              "/opt/lib/systemd/system/quoin.service", "/opt/share/man/man1/quoin-admin.1",
              "/opt/share/man/man1/quoin-server.1"])
        for name in ("quoin.conf", "CHANGELOG.md", "guide/README.md", "containers/compose.yaml"):
            assert f"/opt/share/doc/quoin/{name}" in files(), name
        assert os.access(f"{root}/opt/bin/quoin-server", os.X_OK)
        with open(f"{root}/opt/lib/systemd/system/quoin.service") as unit:
            assert "\nExecStart=/opt/bin/quoin-server /opt/etc/quoin/quoin.conf " in unit.read()
        make("uninstall", f"DESTDIR={root}", "PREFIX=/opt")
        same(files(), configuration)


main()
