"""The makefiles: what is rebuilt and when, which flags are used, and what is installed."""

import os
import re
import subprocess

import pytest

from building import complaint, make, run
from options import built

pytestmark = pytest.mark.idle

SOURCE = "src/base/util/buf.c"


def compile_one(build, *words, **variables):
    return make(f"BUILD={build}", f"{build}/{SOURCE[:-2]}.o", *words, **variables)


def test_an_object_is_compiled_again_for_a_header_or_a_flag_but_not_for_a_makefile(tmp_path):
    assert compile_one(tmp_path) == [f"CC {SOURCE}"]
    assert compile_one(tmp_path, "--what-if=Makefile", "--what-if=tests/tests.mk") == []
    assert compile_one(tmp_path, "--what-if=src/base/util/bytes.h") == [f"CC {SOURCE}"]
    assert compile_one(tmp_path, "CFLAGS=-DNAME='\"a b\"'") == [f"CC {SOURCE}"]
    assert compile_one(tmp_path, "CFLAGS=-DNAME='\"a b\"'") == []
    assert "-Wall" in compile_one(tmp_path, "V=1")[-1]


def test_a_warning_is_an_error_only_with_werror_which_compiles_nothing_again(tmp_path):
    warns = "CPPFLAGS=-DTWICE=1 -DTWICE=2"
    strict = run("make", f"BUILD={tmp_path}", f"{tmp_path}/{SOURCE[:-2]}.o", warns, "WERROR=1")
    assert strict.returncode != 0 and "redefined" in strict.stderr
    assert compile_one(tmp_path, warns) == [f"CC {SOURCE}"]
    assert compile_one(tmp_path, warns, "WERROR=1") == []


def test_the_flags_of_the_environment_follow_those_of_the_makefile(tmp_path):
    plan = make("--dry-run", "V=1", f"BUILD={tmp_path}", f"SRC={SOURCE}",
                f"{tmp_path}/quoin-server", CFLAGS="-O1", CPPFLAGS="-DMINE", LDFLAGS="-Wl,-z,lazy")
    assert any(re.search(rf"^gcc .* -O2 .* -DMINE -O1 .*-c {SOURCE}", line) for line in plan)
    assert re.search(r"^gcc .*-z,now -Wl,-z,lazy .*/quoin-server .*-lleveldb", plan[-1])


@pytest.mark.parametrize("setting, levels", [
    ("CFLAGS=", ["2"]), ("CFLAGS=-O0", []), ("OPT=", []), ("SANITIZE=-fsanitize=address", []),
    ("CPPFLAGS=-D_FORTIFY_SOURCE=3", ["3"])])
def test_functions_are_fortified_unless_other_flags_conflict(setting, levels):
    assert re.findall(r"-D_FORTIFY_SOURCE=(\d)", make("cflags", setting)[0]) == levels


def test_the_server_is_hardened_and_keeps_its_symbols():
    elf = run("readelf", "--wide", "--segments", "--dynamic", "--syms",
              built("quoin-server")).stdout
    assert re.search(r"Flags:.* NOW.* PIE", elf) and "GNU_RELRO" in elf
    assert re.search(r"GNU_STACK.* RW ", elf)
    assert "__stack_chk_fail" in elf and "__snprintf_chk" in elf
    assert " node_turn\n" in elf


def test_libraries_are_found_by_pkg_config(tmp_path):
    (tmp_path / "leveldb.pc").write_text("Name: leveldb\nDescription: rows\nVersion: 1\n"
                                         "Cflags: -I/opt/rows\nLibs: -L/opt/rows -lrows\n")
    link = make("--dry-run", "V=1", f"BUILD={tmp_path}", "SRC=", f"{tmp_path}/quoin-server",
                PKG_CONFIG_PATH=str(tmp_path))[-1]
    assert "-isystem /opt/rows" in link and "-L/opt/rows -lrows" in link
    assert "-lleveldb" not in link


def test_a_lua_without_a_static_library_gets_one_sentence(tmp_path):
    (tmp_path / "lua5.1.pc").write_text("Name: Lua\nDescription: shared\nVersion: 5.1.5\n"
                                        f"Libs: -L{tmp_path} -llua\n")
    words = ("make", f"BUILD={tmp_path}", f"{tmp_path}/packages-build")
    assert "LUA_ARCHIVE" in complaint(run(*words, PKG_CONFIG_PATH=str(tmp_path)))
    (tmp_path / "liblua.a").touch()
    assert run(*words, PKG_CONFIG_PATH=str(tmp_path)).returncode == 0


def test_a_deleted_source_leaves_the_library(tmp_path):
    library = f"{tmp_path}/libquoin.a"
    make(f"BUILD={tmp_path}", "EMBEDDED=", f"SRC={SOURCE} src/base/util/bytes.c", library)
    assert make(f"BUILD={tmp_path}", "EMBEDDED=", f"SRC={SOURCE}", library) == [f"AR {library}"]
    assert subprocess.check_output(["ar", "t", library]) == b"buf.o\n"


def test_install_puts_all_files_below_destdir_and_uninstall_keeps_the_configuration(tmp_path):
    root = str(tmp_path)

    def files():
        return sorted(os.path.join(folder, name).removeprefix(root)
                      for folder, _, names in os.walk(root) for name in names)
    # Other tests run these programs meanwhile, so they must not be built again.
    make("--old-file=all", "install", f"DESTDIR={root}", "PREFIX=/opt",
         f"SERVER={built('quoin-server')}", f"ADMIN={built('quoin-admin')}")
    configuration = ["/opt/etc/logrotate.d/quoin", "/opt/etc/quoin/quoin.conf"]
    assert [path for path in files() if not path.startswith("/opt/share/doc/quoin/")] == [
        "/opt/bin/quoin-admin", "/opt/bin/quoin-server", *configuration,
        *(f"/opt/lib/systemd/system/quoin-backup.{kind}" for kind in ("service", "timer")),
        "/opt/lib/systemd/system/quoin.service", "/opt/share/man/man1/quoin-admin.1",
        "/opt/share/man/man1/quoin-server.1"]
    for name in ("quoin.conf", "CHANGELOG.md", "guide/README.md", "containers/compose.yaml"):
        assert f"/opt/share/doc/quoin/{name}" in files(), name
    assert os.access(f"{root}/opt/bin/quoin-server", os.X_OK)
    with open(f"{root}/opt/lib/systemd/system/quoin.service") as unit:
        assert "\nExecStart=/opt/bin/quoin-server /opt/etc/quoin/quoin.conf " in unit.read()
    make("uninstall", f"DESTDIR={root}", "PREFIX=/opt")
    assert files() == configuration
