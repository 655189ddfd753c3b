"""A jump of the wall clock does not reach the log, and an honest step does not last unaccepted."""

import contextlib
import tempfile
import time

import pytest

from admin import admin, url
from observing import codes, observe, wait_for_finding, wait_for_health
from preload import in_front, preloaded, rule, start_preloaded
from quoin import Server, ask, asks, flush, same, wait_for

DAY = 86400
YEAR = 365 * DAY
CLOCK = ("skewed_clock.so", "SKEWED_CLOCK")


@contextlib.contextmanager
def skewed(**directives):
    with Server(start=False, **directives) as server:
        yield server, start_preloaded(server, *CLOCK)


def days_ahead(server):
    """The time of a new log entry, compared with the real one."""
    with server.client() as client:
        _, entry_id = client.pipeline(("DEL", "stream"), ("XADD", "stream", "*", "f", "v"))
    return round((int(entry_id.split(b"-")[0]) / 1000 - time.time()) / DAY)


def restart(server, path, seconds, reboots=False):
    same(server.stop(), 0)
    rule(path, str(seconds))
    with in_front(*CLOCK, path), pytest.MonkeyPatch.context() as patch:
        if reboots:
            patch.setenv("SKEWED_CLOCK_REBOOTS", "1")
        server.start()


def clock_findings(health):
    return {code for code, _ in codes(health) if "clock" in code or "time" in code}


@pytest.mark.first
def test_a_jump_ahead_is_ignored_while_running_and_across_restarts():
    with skewed() as (server, path):
        ask(server.client(), "SET session v EX 3600", "OK")
        rule(path, str(YEAR))
        wait_for_finding(server, "clock-jump", 1)
        same(days_ahead(server), 0)
        restart(server, path, YEAR)
        same(days_ahead(server), 0)
        rule(path, "0")
        wait_for_health(server, lambda health: not clock_findings(health), "a good clock")
        asks(server.client(), (f"SET k v EXAT {int(time.time()) + 3600}", "OK"),
             ("EXISTS k session", 2))


def test_an_honest_step_is_accepted_by_itself():
    with skewed() as (server, path):
        ask(server.client(), "SET k v EX 90", "OK")
        rule(path, "100")
        wait_for(lambda: server.client()("EXISTS", "k") == 0, 30, "the expiry")
        assert "has jumped 100 s ahead" in server.log() or "has jumped 99 s" in server.log()
        same(clock_findings(observe(server, "HEALTH")), set())


def test_the_correction_of_a_clock_that_was_behind_is_no_jump():
    with skewed() as (server, path):
        same(days_ahead(server), 0)
        rule(path, str(-YEAR))
        wait_for_finding(server, "log-time-ahead", None)
        rule(path, "0")
        wait_for_health(server, lambda health: not clock_findings(health), "a good clock")
        assert "has jumped" not in server.log()


def test_the_correction_after_a_reboot_with_an_old_clock_is_no_jump():
    with skewed() as (server, path):
        ask(server.client(), "SET session v EX 600", "OK")
        restart(server, path, -YEAR, reboots=True)
        wait_for_finding(server, "log-time-ahead", None)
        rule(path, "3600")
        wait_for(lambda: server.client()("EXISTS", "session") == 0, 30, "the expiry")
        assert "has jumped" not in server.log()


@pytest.mark.parametrize("days, accepted", [(29, 29), (31, 0)])
def test_after_a_reboot_a_month_counts_as_downtime(days, accepted):
    with skewed() as (server, path):
        restart(server, path, days * DAY, reboots=True)
        same(days_ahead(server), accepted)
        ask(server.client(), "CONFIG SET clock-jump-max 0", "OK")
        wait_for(lambda: days_ahead(server) == days, what="the confirmed clock")


def test_a_restore_takes_the_time_of_the_log_back():
    with skewed() as (server, path), Server(start=False) as copy, \
            tempfile.TemporaryDirectory(prefix="quoin-test-") as dest:
        server.client()("CONFIG", "SET", "clock-jump-max", 0)
        rule(path, str(YEAR))
        wait_for(lambda: days_ahead(server) == 365, what="the wrong time")
        ask(server.client(), "SET kept v", "OK")
        rule(path, "0")
        admin("backup", "-u", url(server), dest, code=0)
        admin("restore", dest, "--dir", copy.data, code=0)
        same(days_ahead(copy.start()), 0)
        asks(copy.client(), (f"SET k v EXAT {int(time.time()) + 3600}", "OK"), ("EXISTS k kept", 2))
        same(clock_findings(observe(copy, "HEALTH")), set())
        wait_for_finding(server, "log-time-ahead", None)


@pytest.mark.parametrize("reboots", [False, True])
def test_the_archive_outlasts_a_wrong_time_that_was_accepted(reboots):
    with skewed() as (server, path), Server(start=False) as copy, \
            tempfile.TemporaryDirectory(prefix="quoin-test-") as dest:
        admin("backup", "-u", url(server), dest, code=0)
        asks(server.client(), ("SET session v EX 3600", "OK"),
             ("CONFIG SET clock-jump-max 0", "OK"))
        flush(server.client())
        before = f"{time.time():.6f}"
        if reboots:
            restart(server, path, 3 * DAY, reboots=True)
        rule(path, str(3 * DAY))
        wait_for(lambda: days_ahead(server) == 3, what="the wrong time")
        ask(server.client(), "EXISTS session", 0)
        flush(server.client())
        rule(path, "0")
        admin("backup", "-u", url(server), dest, code=0)
        admin("restore", dest, "--dir", copy.data, "--time", before, code=0)
        ask(copy.start().client(), "GET session", b"v")


def test_a_cluster_ignores_a_jump_of_all_clocks_until_a_majority_accepts_it():
    with preloaded(*CLOCK, has_links=False) as (nodes, rules):
        for number in (1, 2, 3):
            rule(rules[number], str(YEAR))
        for number in (1, 2, 3):
            wait_for_finding(nodes[1], "clock-jump", number)
        same(days_ahead(nodes[1]), 0)
        ask(nodes[1].client(), "CONFIG SET clock-jump-max 0", "OK")
        wait_for_finding(nodes[2], "clock-skew", 1)
        nodes.transfer(1)
        same(days_ahead(nodes[1]), 0)
        ask(nodes[2].client(), "CONFIG SET clock-jump-max 0", "OK")
        wait_for_health(nodes[3], lambda health: not clock_findings(health), "one time")
        same(days_ahead(nodes[3]), 365)


@pytest.mark.parametrize("shards", [1, 2])
def test_the_present_of_the_change_stream_follows_the_writes_of_a_leader_that_is_ahead(shards):
    """The follower has returned the reply of each write, but has not always applied it."""
    with preloaded(*CLOCK, shards=shards) as (cluster, rules), cluster.stable_leaders():
        leader = cluster.leader()
        for shard in range(shards):
            cluster.transfer(leader, shard)
        rule(rules[leader], "1")
        follower = cluster.followers(leader)[0]
        with cluster.client(follower) as writer, cluster.client(follower) as reader:
            for number in range(30):
                same(writer("SET", "k", number), b"OK")
                position, _ = reader("CHANGES", "NOW")
                same(reader("CHANGES", position)[1], [])
