"""The directives log-format and log-timestamp-format."""

import datetime
import json
import re
import subprocess
import tempfile

import pytest

from options import OPTIONS
from quoin import Server, ask, program, same

pytestmark = pytest.mark.quoin_only


def records_of(output):
    """Each line must be a JSON object in valid UTF-8."""
    records = [json.loads(line.decode()) for line in output.splitlines()]
    for record in records:
        same(list(record), ["pid", "role", "timestamp", "level", "message"])
    return records


def output_of(server):
    with open(server.log_path, "rb") as file:
        return file.read()


def test_each_line_from_the_start_to_the_end_is_json_whatever_bytes_it_has():
    messages = {b'a "b" \\ c': 'a "b" \\ c', "é€😀".encode(): "é€😀", b"a\nb\x1b": "a?b?",
                b"\xff\xc3(\xed\xa0\x80\xc0\xaf\xf4\x90\x80\x80\xe2\x82": "??(" + "?" * 11}
    long_ones = [b'"' * 2000, *(b"x" * shift + "😀".encode() * 500 for shift in range(4))]
    with Server(log_format="json", loglevel="debug", tcp_backlog=7) as server:
        with server.client() as client:
            for message in [*messages, *long_ones]:
                ask(client, ["DEBUG", "LOG", message], "OK")
        same(server.stop(), 0)
        records = records_of(output_of(server.leader))  # which executes DEBUG
    same({record["pid"] for record in records}, {server.leader.pid})
    assert "is starting" in records[0]["message"] and records[0]["level"] == "notice", records[0]
    for text in [*messages.values(), "bye bye..."]:
        assert any(record["message"].endswith(text) for record in records), (text, records)
    same(sum(len(record["message"].encode()) > 800 for record in records), len(long_ones))


def test_the_report_of_a_failed_assertion_is_json():
    with Server(log_format="json") as server, server.client() as client:
        client.send("DEBUG", "FAULT", "assert")
        server.leader.wait_until_ended(60)
        output = output_of(server.leader)
    if OPTIONS.is_sanitized:  # the report of a sanitizer follows, in its own form
        output = output[:output.rindex(b'"}\n') + 3]
    report = [record["message"] for record in records_of(output)]
    for part in ("assertion failed", 'request: "DEBUG" "FAULT" "assert"', "#1 "):
        assert any(line.startswith("Crash: ") and part in line for line in report), (part, report)


def test_errors_before_the_log_is_open_are_json_wherever_the_directive_stands():
    for text, words, error in (
            ("log-format json\nport x\n", [], ":2: port: "),
            ("port x\nhz y\nlog-format json\n", [], ":1: port: "),
            ("", ["--port", "x", "--log-format", "json"], "command line: port: "),
            ("nonsense 1\n", ["--log-format", "json"], "unknown directive"),
            ("log-format json\n", ["--logfile", "/dev/null/log"], "logfile /dev/null/log: ")):
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(text)
            file.flush()
            done = subprocess.run([program("quoin"), file.name, *words], capture_output=True)
        [record] = records_of(done.stdout + done.stderr)
        same((done.returncode, record["level"]), (1, "warning"))
        assert error in record["message"], record


def test_both_formats_can_be_changed_at_runtime(server):
    leader = server.leader

    def line_in(form, timestamp):
        with leader.client() as client:
            ask(client, f"CONFIG SET log-format {form} log-timestamp-format {timestamp}", "OK")
            ask(client, ["DEBUG", "LOG", 'a "mark"'], "OK")
        return [line for line in leader.log().splitlines() if "mark" in line][-1]
    found = re.fullmatch(rf'pid={leader.pid} role=primary timestamp="(\d+)" level=warning '
                         r'message=".*a \\"mark\\""', line_in("logfmt", "milliseconds"))
    moment = datetime.datetime.fromisoformat(json.loads(line_in("json", "iso8601"))["timestamp"])
    assert abs(moment.timestamp() - int(found[1]) / 1000) < 600, (moment, found[1])
    assert re.fullmatch(r'\d+:M \d\d \w{3} \d{4} [\d:.]{12} # .*a "mark"',
                        line_in("legacy", "legacy"))


@pytest.fixture(autouse=True)
def unusual_time_zone(monkeypatch):
    """So that a wrong offset of an ISO time is noticed."""
    monkeypatch.setenv("TZ", "NST+03:30")
