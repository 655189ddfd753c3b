"""What the server says about its delays and about large requests: LATENCY and COMMANDLOG."""

import time

import pytest

from quoin import E, Server, ask, asks, parse_info, same, wait_for

BIG = "x" * 5000


def test_latency_is_empty_while_the_monitor_is_off(r):
    asks(r, ("DEBUG SLEEP 0.02", "OK"), ("LATENCY LATEST", []), ("LATENCY HISTORY command", []),
         ("LATENCY RESET", 0),
         ("LATENCY GRAPH command", E("ERR No samples available for event 'command'")))
    assert b"latency-monitor-threshold" in r("LATENCY", "DOCTOR")


def test_latency_shows_slow_commands(r):
    def records_only_the_long_sleep():  # On a busy machine, any other work may be slow, too.
        r("LATENCY", "RESET")
        asks(r, ("CONFIG SET latency-monitor-threshold 40", "OK"), ("DEBUG SLEEP 0.01", "OK"))
        early = r("LATENCY", "LATEST")
        asks(r, ("DEBUG SLEEP 0.06", "OK"), ("CONFIG SET latency-monitor-threshold 60000", "OK"))
        events, samples = r("LATENCY", "LATEST"), r("LATENCY", "HISTORY", "command")
        return (len(early), len(events), len(samples)) == (0, 1, 1)
    try:
        wait_for(records_only_the_long_sleep, 30, "exactly one event")
        [[event, second, newest, longest]] = r("LATENCY", "LATEST")
        same((event, newest), (b"command", longest))
        assert abs(second - time.time()) < 5 and 60 <= newest < 1000, (second, newest)
        same(r("LATENCY", "HISTORY", "command"), [[second, newest]])
        assert r("LATENCY", "GRAPH", "command").startswith(b"command - high %d ms" % newest)
        assert b"command: 1 latency spikes" in r("LATENCY", "DOCTOR")
        asks(r, ("LATENCY RESET nosuch", 0), ("LATENCY RESET command nosuch", 1),
             ("LATENCY LATEST", []), ("LATENCY RESET", 0))
    finally:
        ask(r, "CONFIG SET latency-monitor-threshold 0", "OK")


def test_latency_histograms_count_the_calls(r3):
    r = r3
    asks(r, ("CONFIG RESETSTAT", "OK"), ("SET a 1", "OK"), ("SET a 2", "OK"),
         ("CONFIG GET port", r("CONFIG", "GET", "port")))
    found = r("LATENCY", "HISTOGRAM", "set", "nosuch", "config")
    same({name for name, _ in found}, {b"set", b"config|resetstat", b"config|get"})
    histogram = dict(found[0][1])
    same(histogram[b"calls"], 2)
    bounds = [bound for bound, _ in histogram[b"histogram_usec"]]
    same((bounds, histogram[b"histogram_usec"][-1][1]), (sorted(bounds), 2))


def test_latency_tracking_can_be_off_and_has_chosen_percentiles(r):
    try:
        asks(r, ("CONFIG SET latency-tracking no", "OK"), ("CONFIG RESETSTAT", "OK"),
             ("SET a 1", "OK"), ("LATENCY HISTOGRAM set", []),
             ("CONFIG SET latency-tracking yes", "OK"),
             (("CONFIG", "SET", "latency-tracking-info-percentiles", "1 50"), "OK"),
             ("SET a 1", "OK"))
        found = parse_info(r("INFO", "latencystats"))["latency_percentiles_usec_set"]
        same([part.split("=")[0] for part in found.split(",")], ["p1", "p50"])
        assert parse_info(r("INFO", "commandstats"))["cmdstat_set"].startswith("calls=2,")
    finally:
        r("CONFIG", "SET", "latency-tracking", "yes", "latency-tracking-info-percentiles",
          "50 99 99.9")


@pytest.mark.quoin_only
def test_commandlog_has_large_requests_and_replies(r):
    names = ("commandlog-request-larger-than", "commandlog-reply-larger-than")
    try:
        ask(r, ("CONFIG", "SET", names[0], 5000, names[1], 5000), "OK")
        for kind in ("slow", "large-request", "large-reply"):
            asks(r, (("COMMANDLOG", "RESET", kind), "OK"), (("COMMANDLOG", "LEN", kind), 0))
        asks(r, (("SET", "a", BIG), "OK"), (("SET", "b", "small"), "OK"), ("GET a", BIG.encode()),
             ("MULTI", "OK"), (("APPEND", "b", BIG), "QUEUED"), ("EXEC", [5005]))
        entries = r("COMMANDLOG", "GET", -1, "LARGE-REQUEST")
        same([(entry[3][0], len(entry)) for entry in entries], [(b"APPEND", 6), (b"SET", 6)])
        assert all(5000 <= entry[2] <= 5100 for entry in entries), entries
        [reply] = r("COMMANDLOG", "GET", 10, "large-reply")
        same((reply[2], reply[3]), (len(b"$5000\r\n\r\n") + 5000, [b"GET", b"a"]))
        asks(r, ("COMMANDLOG LEN large-request", 2), ("COMMANDLOG GET 0 large-request", []),
             ("COMMANDLOG GET -2 slow", E("ERR count should be greater than or equal to -1")),
             ("COMMANDLOG LEN nosuch", E("ERR type should be one of the following: slow, "
                                         "large-request, large-reply")),
             ("CONFIG GET commandlog-execution-slower-than",
              [b"commandlog-execution-slower-than", b"10000"]))
    finally:
        r("CONFIG", "SET", names[0], 1048576, names[1], 1048576)


@pytest.mark.quoin_only
@pytest.mark.single_node("Each node reports its own work")
def test_latency_shows_waits_for_values_on_disk():
    with Server(latency_monitor_threshold=1) as server:
        with server.client() as client:
            client("SADD", "s", *[f"member {number}" for number in range(100000)])
        server.restart()
        with server.client() as client:
            ask(client, ("SISMEMBER", "s", "member 7"), 1)
            wait_for(lambda: client("LATENCY", "HISTORY", "disk-read"), 10, "the event")
