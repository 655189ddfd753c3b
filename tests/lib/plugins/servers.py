"""The fixtures for servers, and their logs in the report of a failure."""

import os
import random
import resource

import pytest

import quoin
from follower import BuildsCluster
from options import OPTIONS, built
from plugins.session import kill_marked_processes, use_folder
from plugins.tiers import CLIENT_FOLDERS, folder_of, without_group

SERVER_FOLDERS = ("protocol", "clients", "faults", "upgrade")
LOGS_MAX = 8  # of the servers that have ended last
HAS_FAILED = pytest.StashKey[bool]()


@pytest.fixture(scope="module", autouse=True)
def mode(request):
    """Sets the mode for the tests of a file. Afterwards, nothing of them remains."""
    if folder_of(request.node) in SERVER_FOLDERS:
        built("quoin-server"), built("quoin-admin")
    environment, limits = dict(os.environ), {
        kind: resource.getrlimit(kind) for kind in (resource.RLIMIT_NOFILE, resource.RLIMIT_CORE)}
    OPTIONS.set_mode(getattr(request, "param", "direct"))
    use_folder("memory" if folder_of(request.node) in CLIENT_FOLDERS else "disk")
    try:
        with quoin.SHARED:
            yield OPTIONS.mode
    finally:
        quoin.kill_servers()
        kill_marked_processes()
        OPTIONS.set_mode("direct")
        os.environ.clear()
        os.environ.update(environment)
        for kind, limit in limits.items():
            resource.setrlimit(kind, limit)


@pytest.fixture(scope="module")
def shared_directives(mode):
    """The directives of the shared server. A file overrides this fixture to set some."""
    return {}


@pytest.fixture(scope="module")
def shared_servers(mode):
    return []


@pytest.fixture
def server(request, shared_servers, shared_directives):
    """The Server that the tests of a file share. It is replaced if a test has ended it or has
    failed, since it may then be busy, paused or without its usual settings."""
    if not shared_servers or not is_alive(shared_servers[-1]):
        shared_servers.append(quoin.SHARED.enter_context(quoin.Server(**shared_directives)))
    yield shared_servers[-1]
    if request.node.stash.get(HAS_FAILED, False):
        shared_servers.clear()


def is_alive(server):
    return server.process.poll() is None and not server.has_died()


def client_of_empty(server, protocol):
    with server.client(protocol=protocol) as client:
        quoin.same(client("FLUSHALL"), b"OK")
        server.settle(client)
        yield client


@pytest.fixture
def r(server):
    """A RESP2 client of the shared server, which has no keys."""
    yield from client_of_empty(server, 2)


@pytest.fixture
def r3(server):
    """A RESP3 client of the shared server, which has no keys."""
    yield from client_of_empty(server, 3)


@pytest.fixture
def s(server):
    """A second RESP2 client."""
    with server.client() as client:
        yield client


@pytest.fixture
def t(server):
    """A third RESP2 client."""
    with server.client() as client:
        yield client


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    quoin.ENDED_LOGS.clear()
    random.seed(f"{OPTIONS.seed} {without_group(item.nodeid)}")
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("needs root")


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item):
    """Runs after the function of the test, if this has passed."""
    if server := getattr(item, "funcargs", {}).get("server"):
        assert is_alive(server), f"the shared server has ended with {server.process.returncode}"


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if call.excinfo and call.excinfo.errisinstance(BuildsCluster):
        report.outcome, report.longrepr = "skipped", ("", 0, BuildsCluster.REASON)
    elif report.failed:
        item.stash[HAS_FAILED] = True
        logs = quoin.ENDED_LOGS[-LOGS_MAX:] + [server.end_of_log() for server in quoin.SERVERS]
        report.sections += logs


@pytest.hookimpl(tryfirst=True)
def pytest_report_teststatus(report):
    """A test that builds its own cluster would be the same in each mode. It counts only once, and
    is not listed as skipped."""
    is_repeat = report.skipped and BuildsCluster.REASON in str(report.longrepr)
    return ("", "", "") if is_repeat else None
