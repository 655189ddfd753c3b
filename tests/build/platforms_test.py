"""Other compilers, another C library and another architecture. `deps/install full` brings them."""

import glob
import os
import re
import shutil
import signal
import urllib.error
import urllib.request

import pytest
import redis

from building import complaint, make, run, started
from machine import make_words
from options import ROOT, built
from quoin import free_port

pytestmark = [pytest.mark.full, pytest.mark.idle]

SOURCES = [path for pattern in ("src/**/*.c", "utils/admin/**/*.c")
           for path in sorted(glob.glob(pattern, root_dir=ROOT, recursive=True))]


@pytest.fixture
def library_headers(tmp_path):
    """The flag for a compiler with a C library of its own, which must not see that of the host."""
    architecture = "/usr/include/" + run("gcc", "-print-multiarch").stdout.strip()
    for name in ("leveldb", "openssl", "xxhash.h", "zstd.h", "zstd_errors.h", "llhttp.h", "pcre2.h",
                 "zlib.h", "zconf.h",
                 "linux", "asm", "asm-generic", "lua5.1-deb-multiarch.h", "curl", "expat.h",
                 "expat_external.h"):
        for folder in ("/usr/include", architecture):
            if os.path.exists(f"{folder}/{name}"):
                target = tmp_path / os.path.basename(folder) / name
                target.parent.mkdir(exist_ok=True)
                target.symlink_to(f"{folder}/{name}")
    return [f"-idirafter{folder}" for folder in tmp_path.iterdir()]


def check_syntax(compiler, *flags):
    # The flags of libcurl name the folder that also has the C library of the host.
    ours = re.sub(r"-isystem /usr/include/\S+-linux-gnu ", "",
                  make("cflags", f"CC={compiler}")[0]).split()
    done = run(compiler, *ours, *flags, "-Werror", "-fsyntax-only", *SOURCES)
    assert SOURCES and done.returncode == 0, done.stderr[:8000]


def test_the_programs_compile_against_musl(library_headers):
    """They cannot be linked, because Debian has the other libraries only for glibc."""
    check_syntax("musl-gcc", *library_headers)


@pytest.mark.soak
def test_the_gcc_of_the_distribution_has_no_warning_about_the_programs(library_headers):
    """It may be older than the one in PATH, and lack parts of C23. musl-gcc uses it, too."""
    check_syntax("/usr/bin/gcc", *library_headers)


def test_with_link_time_optimisation_a_load_of_a_long_string_needs_no_fresh_pages(tmp_path):
    """`flatten` inlines as much as a profile does in the build of a release."""
    (tmp_path / "loads.c").write_text("""
        #include <string.h>
        #include <sys/resource.h>
        #include "data/string/string.h"
        __attribute__((flatten)) int main(void) {
            enum { SIZE = 256 << 10, LOADS = 1000 };
            for (int i = 0; i < LOADS; i++) {
                struct string_raw *volatile raw = string_raw_new_zeros(SIZE);
                memset(raw->data, 1, SIZE);
                string_raw_free(raw);
            }
            struct rusage usage;
            return getrusage(RUSAGE_SELF, &usage) != 0 || usage.ru_minflt > 2 * LOADS;
        }""")
    done = run("gcc", *make("cflags")[0].split(), "-flto", tmp_path / "loads.c",
               "src/data/string/string.c", "src/base/util/mem.c", built("libquoin.a"),
               "-ljemalloc", "-lxxhash", "-lm", "-o", tmp_path / "loads")
    assert done.returncode == 0, done.stderr
    assert run(tmp_path / "loads").returncode == 0


@pytest.mark.soak
def test_make_fuzz_runs_each_target_under_libfuzzer():
    if (check := run("deps/install", "--dry-run", "full")).returncode != 0:
        pytest.skip(check.stderr)
    lines = make("fuzz", "FUZZ_SECONDS=1")
    targets = glob.glob("tests/fuzz/*_fuzz.c", root_dir=ROOT)
    assert sum(line.startswith("Done ") for line in lines) == len(targets) > 0


@pytest.fixture(params=[pytest.param("clang --target=aarch64-linux-gnu", id="clang"),
                        pytest.param("aarch64-linux-gnu-gcc", id="gcc", marks=pytest.mark.soak)])
def arm_build(request, tmp_path_factory):
    """The unpacked archive and the lines of make. One build has four duties: its compiler, aarch64,
    -O0, and no dygraphs. tidy/style_test.py shows that clang has no warning about the tests."""
    if (check := run("deps/install", "--dry-run", "dist")).returncode != 0:
        pytest.skip(check.stderr)
    build = tmp_path_factory.mktemp("aarch64")
    lines = make(*make_words("dist-aarch64")[1:], f"BUILD={build}", "WERROR=1",
                 f"DYGRAPHS={build}/absent", CC_AARCH64=request.param, CFLAGS="-O0")
    shutil.unpack_archive(*build.glob("dist/*.tar.gz"), build)
    yield *build.glob("quoin-*-linux-aarch64"), lines
    shutil.rmtree(build)


def test_the_archive_for_aarch64_at_o0_without_dygraphs_works_under_qemu(arm_build, tmp_path):
    top, lines = arm_build
    server, admin = (["qemu-aarch64", top / "lib" / name, "--library-path", top / "lib",
                      top / "libexec" / name] for name in ("quoin-server", "quoin-admin"))
    if os.uname().machine != "aarch64":
        assert "This archive is for aarch64" in complaint(run(top / "bin/quoin-server"))
    assert {"libc6", "libexpat1", "libstdc++6"} <= set(os.listdir(top / "licenses"))
    assert sum("will have no charts" in line for line in lines) == 1
    port, http, log = free_port(), free_port(), tmp_path / "log"
    words = [*server, "--bind", "127.0.0.1", "--port", port, "--http-port", http,
             "--dir", tmp_path / "data", "--busy-reply-threshold", 50]
    with started(words, log, "Ready to accept"):
        client = redis.Redis("127.0.0.1", port, socket_timeout=60)
        assert client.set("greeting", "hello") and client.rpush("list", *range(1000)) == 1000
        assert client.eval("return cjson.encode({redis.call('incrbyfloat', KEYS[1], 1.5)})",
                           1, "number") == b'["1.5"]'
        assert client.eval("return {pcall(error, 'thrown', 0)}", 0) == [None, b"thrown"]
        check_that_a_busy_script_is_killed(client)
        with urllib.request.urlopen(f"http://127.0.0.1:{http}/charts.js") as script:
            assert b"built without dygraphs" in script.read()
        with pytest.raises(urllib.error.HTTPError, match="404"):
            urllib.request.urlopen(f"http://127.0.0.1:{http}/dygraph.min.js")
    with started(words, log, "Ready to accept") as process:  # after kill -9
        client = redis.Redis("127.0.0.1", port, socket_timeout=60)
        assert client.mget("greeting", "number") == [b"hello", b"1.5"]
        assert client.lindex("list", 999) == b"999"
        assert run(*admin, "backup", tmp_path / "backup", "-p", port).returncode == 0
        process.send_signal(signal.SIGTERM)
        assert process.wait(60) == 0


def check_that_a_busy_script_is_killed(client):
    """The server can reply meanwhile only if it leaves the fiber of the script."""
    busy = client.connection_pool.make_connection()
    busy.send_command("EVAL", "while true do end", 0)
    with pytest.raises(redis.ResponseError, match="BUSY"):
        while client.get("greeting"):
            pass
    assert client.script_kill()
    with pytest.raises(redis.ResponseError, match="killed"):
        busy.read_response()
