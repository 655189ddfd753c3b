"""Who may use aws-port: access keys, signatures, permissions, and pages of other sites."""

import concurrent.futures
import os
import re
import signal
import socket
import time
import uuid

import pytest

from admin import admin_json, url
from aws import Request, retried, sign
from quoin import E, ask, builds_cluster, free_port, same, wait_for
from sqs import PROTOCOLS, SqsCluster, SqsError, SqsServer, client_of
from work import steps

pytestmark = [pytest.mark.quoin_only, pytest.mark.modes(shards="soak")]

OK = (200, None)
UNKNOWN_KEY = (403, "InvalidClientTokenId")
WRONG_SIGNATURE = (403, "SignatureDoesNotMatch")
INCOMPLETE = (400, "IncompleteSignature")
DENIED = (403, "AccessDenied")


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(aws_port=free_port())


def outcome(sqs, request=None):
    response = sqs.exchange(request or sqs.request("ListQueues"))
    return response.status, None if response.status == 200 else SqsError(response).code


def new_user(r, name, *rules):
    """Returns the access key of the user."""
    ask(r, ["ACL", "SETUSER", name, "reset", "on", *(rules or ("+@sqs", "~*"))], "OK")
    return tuple(part.decode() for part in r("ACCESSKEY", "CREATE", name))


def with_header(request, name, value):
    return request._replace(headers={**request.headers, name: value})


def test_any_key_is_accepted_only_while_the_default_user_needs_no_password():
    with SqsServer() as server, server.client() as r, server.sqs() as sqs:
        key = new_user(r, "ann")
        keys = (None, ("any", "thing"), key, (key[0], "wrong"))

        def outcomes():
            return [outcome(sqs) for sqs.key in keys]
        same(outcomes(), [OK, OK, OK, WRONG_SIGNATURE])
        ask(r, "CONFIG SET requirepass pw", "OK")
        same(outcomes(), [DENIED, UNKNOWN_KEY, OK, WRONG_SIGNATURE])
        sqs.key = None  # A request learns nothing else before its login.
        same(sqs.error("NoSuchAction").code, "AccessDenied")
        sqs.key = ("default", "pw")
        same(sqs.error("ListQueues").type, "com.amazon.coral.service#UnrecognizedClientException")
        ask(r, "ACCESSKEY CREATE default default pw", [b"default", b"pw"])
        same(outcome(sqs), OK)
        incomplete = with_header(sqs.request("ListQueues"), "Authorization", "Basic dTpw")
        same(outcome(sqs, incomplete), INCOMPLETE)


def test_each_part_of_a_request_is_signed(server, r):
    key = new_user(r, "signer")
    for protocol in PROTOCOLS:
        with client_of(server, protocol=protocol) as sqs:
            plain = with_header(sqs.request("ListQueues", QueueNamePrefix="a"), "Other", "a  b")
            plain = plain._replace(target="/a%20b/?z=%7e&y=a+b&y=%2F")
            good = sign(plain, key)
            header = good.headers["Authorization"]
            last = "0" if header[-1] != "0" else "1"
            for request in (good._replace(body=good.body.replace(b"a", b"b")),
                            good._replace(target=good.target + "&x"),
                            good._replace(target=good.target.replace("/a", "/b")),
                            with_header(good, "Other", "ab"), with_header(good, "Host", "other"),
                            with_header(good, "X-Amz-Target", "AmazonSQS.ListMessageMoveTasks"),
                            with_header(good, "Authorization", header[:-1] + last),
                            with_header(good, "Authorization", header[:-1]),
                            sign(plain, key, service="sns"), sign(plain, key, unsigned=["Host"])):
                same((request, outcome(sqs, request)), (request, WRONG_SIGNATURE))
            for pattern in (" Signature=.*", " SignedHeaders=[^,]*,", "/aws4_request", "SHA256"):
                request = with_header(good, "Authorization", re.sub(pattern, "", header))
                same((pattern, outcome(sqs, request)), (pattern, INCOMPLETE))
            same(outcome(sqs, with_header(good, "X-Amz-Date", "yesterday")), INCOMPLETE)
            same(outcome(sqs, with_header(with_header(good, "Other", "a b"), "More", "c")), OK)


@pytest.mark.full
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_body_is_parsed_only_after_its_signature_is_checked(protocol):
    with SqsServer(counting=True, requirepass="pw") as server, server.client() as r, \
            server.sqs(protocol=protocol) as sqs:
        ask(r, "AUTH pw", "OK")
        key = new_user(r, "ann")
        many = sqs.request("ListQueues", **{f"m{number}": "" for number in range(9000)})

        def count_steps(secret, expected):
            ask(r, "CONFIG RESETSTAT", "OK")
            same(outcome(sqs, sign(many, (key[0], secret))), expected)
            ask(r, "PING", "PONG")  # The turn of the response is complete.
            return steps(r)
        accepted = count_steps(key[1], OK)
        assert 5 * min(count_steps("wrong", WRONG_SIGNATURE) for _ in range(3)) < accepted


def test_a_service_that_the_server_lacks_is_named_after_the_login():
    with SqsServer(requirepass="pw") as server, server.client() as r, server.sqs() as sqs:
        ask(r, "AUTH pw", "OK")
        key, plain = new_user(r, "ann"), sqs.request("ListQueues")
        foreign = with_header(plain, "X-Amz-Target", "Kinesis_20131202.ListStreams")

        def expect_missing(request, code, name):
            error = SqsError(sqs.exchange(request))
            same((error.code, error.message.partition(" names ")[2]),
                 (code, f"the service '{name}', which this server does not have. "
                        "It has: sqs, dynamodb, s3."))
        same([outcome(sqs, foreign), outcome(sqs, sign(plain, ("no", "key"), service="sns"))],
             [DENIED, UNKNOWN_KEY])
        expect_missing(sign(plain, key, service="sns"), "SignatureDoesNotMatch", "sns")
        expect_missing(sign(foreign, key), "InvalidAction", "Kinesis_20131202")
        ask(r, ["CONFIG", "SET", "requirepass", ""], "OK")
        expect_missing(sign(plain, ("any", "key"), service="sns"), "SignatureDoesNotMatch", "sns")
        expect_missing(foreign, "InvalidAction", "Kinesis_20131202")


def test_a_signature_is_valid_for_fifteen_minutes_or_until_its_url_expires(server, r):
    key = new_user(r, "timer")
    with client_of(server) as sqs:
        post = sqs.request("ListQueues")
        get = Request("GET", "/?Action=ListQueues", {"Host": sqs.host}, b"")
        for request, minutes, expires, expected in (
                (post, -13, None, OK), (post, 13, None, OK),
                (post, -17, None, "Signature expired: "),
                (post, 17, None, "Signature not yet current: "), (get, -58, 3600, OK),
                (get, -2, 60, "Signature expired: "), (get, 0, 604800, OK),
                (get, 0, 604801, "X-Amz-Expires must be")):
            signed = sign(request, key, at=time.time() + 60 * minutes, expires=expires)
            response = sqs.exchange(signed)
            assert response.status == 200 if expected == OK else \
                SqsError(response).message.startswith(expected), (minutes, response.body)
        signed = sign(get, key, expires=60)
        same(outcome(sqs, signed._replace(target=signed.target.replace("=60", "=61"))),
             WRONG_SIGNATURE)


def test_the_rules_of_the_user_decide_and_denials_are_logged(server, r):
    key = new_user(r, "sender", "+sqs|sendmessage", "+sqs|listqueues", "~own-*")
    ask(r, "ACL LOG RESET", "OK")
    with client_of(server) as anyone, client_of(server, key=key) as sqs:
        own, other = (anyone("CreateQueue", QueueName=name)["QueueUrl"] for name in ("own-1",
                                                                                     "other"))
        sqs("SendMessage", QueueUrl=own, MessageBody="m", invocation="needs no +once")
        ask(r, "ACL DRYRUN sender ONCE token SQS SendMessage own-1 MessageBody m", "OK")
        same(sqs("ListQueues"), {"QueueUrls": [own]})
        same(outcome(sqs, sqs.request("SendMessage", QueueUrl=other, MessageBody="m",
                                      invocation="i")), DENIED)
        same(outcome(sqs, sqs.request("PurgeQueue", QueueUrl=own, invocation="i")), DENIED)
        sqs.key = (key[0], "wrong")
        same(outcome(sqs), WRONG_SIGNATURE)
    entries = [dict(zip(entry[::2], entry[1::2])) for entry in r("ACL", "LOG")]
    same([(entry[b"reason"], entry[b"object"], entry[b"username"]) for entry in entries],
         [(b"auth", key[0].encode(), b"sender"), (b"command", b"sqs|purgequeue", b"sender"),
          (b"key", b"other", b"sender")])


def test_a_waiting_receive_outlives_its_key():
    with SqsServer(requirepass="pw") as server, server.client() as r:
        ask(r, "AUTH pw", "OK")
        key = new_user(r, "ann")
        with server.sqs(key=key) as sqs, concurrent.futures.ThreadPoolExecutor() as pool:
            queue = sqs("CreateQueue", QueueName="q")["QueueUrl"]
            waiting = pool.submit(sqs, "ReceiveMessage", QueueUrl=queue, WaitTimeSeconds=20)
            wait_for(lambda: b"cmd=sqs|receivemessage" in r("CLIENT", "LIST"), 60, "the receive")
            ask(r, f"ACCESSKEY DELETE {key[0]}", 1)
            ask(r, "ACL SETUSER ann off", "OK")
            r("SQS", "SendMessage", "q", "MessageBody", "hello")
            same(waiting.result()["Messages"][0]["Body"], "hello")
            same(outcome(sqs), UNKNOWN_KEY)


def test_a_key_ends_with_its_user_and_passes_to_no_other():
    with SqsServer("--user", "configured", "on", "+@sqs", "~*", requirepass="pw") as server:
        with server.client() as r:
            ask(r, "AUTH pw", "OK")
            kept, deleted, orphan = new_user(r, "ann"), new_user(r, "ann"), new_user(r, "bob")
            ask(r, "ACCESSKEY CREATE configured id secret", [b"id", b"secret"])
            with server.sqs(key=deleted) as sqs:
                for command, expected in (("ACL SETUSER ann off", UNKNOWN_KEY),
                                          ("ACL SETUSER ann on", OK),
                                          (f"ACCESSKEY DELETE {deleted[0]}", UNKNOWN_KEY)):
                    assert r(*command.split()) in (b"OK", 1)
                    same(outcome(sqs), expected)
            ask(r, "ACL DELUSER bob", 1)
            same(sorted(r("ACCESSKEY", "LIST")),
                 sorted([b"id", b"configured", kept[0].encode(), b"ann"]))
        server.words.clear()
        server.restart(hard=True)
        with server.client() as r, server.sqs() as sqs:
            ask(r, "AUTH pw", "OK")
            for name in ("bob", "configured"):
                ask(r, f"ACL SETUSER {name} on +@sqs ~*", "OK")
            same([outcome(sqs) for sqs.key in (kept, deleted, orphan, ("id", "secret"))],
                 [OK, UNKNOWN_KEY, UNKNOWN_KEY, UNKNOWN_KEY])


def test_keys_are_checked_limited_and_managed_only_by_administrators(server, r):
    key = new_user(r, "plain", ">pw", "+@all", "-@admin", "~*")
    assert re.fullmatch("[A-Z2-7]{20} [A-Z2-7]{40}", " ".join(key)), key
    for words, error in ((["nobody"], "ERR User 'nobody' not found"),
                         (["plain", "id"], "ERR wrong number…"),
                         (["plain", "a/b", "s"], "ERR The id…"),
                         (["plain", "i" * 129, "s"], "ERR The id…"),
                         (["plain", "id", ""], "ERR The secret…"),
                         (["plain", "id", "s" * 129], "ERR The secret…"),
                         (["default", key[0], "s"], "ERR An access key with this id exists")):
        ask(r, ["ACCESSKEY", "CREATE", *words], E(error))
    for letter in "abcdefghijklmno":
        ask(r, ["ACCESSKEY", "CREATE", "plain", letter * 128, "s" * 128],
            [letter.encode() * 128, b"s" * 128])
    ask(r, "ACCESSKEY CREATE plain", E("ERR The user has 16 access keys…"))
    ask(r, "ACCESSKEY DELETE missing", 0)
    with server.client() as plain:
        ask(plain, "AUTH plain pw", "OK")
        for command in ("CREATE default", "LIST", f"DELETE {key[0]}"):
            ask(plain, f"ACCESSKEY {command}", E("NOPERM …"))


def test_keys_are_restored_from_a_backup():
    builds_cluster()  # A restored directory belongs to a single node.
    with SqsServer() as server, server.client() as r:
        ask(r, "ACCESSKEY CREATE default id s", [b"id", b"s"])
        with server.sqs() as sqs:
            sqs("CreateQueue", QueueName="saved")
        backup = os.path.join(server.directory, "backup")
        admin_json("backup", "-u", url(server), backup)
        with SqsServer(start=False, requirepass="pw") as restored:
            report = admin_json("restore", backup, "--dir", restored.data)
            same([report[name] for name in ("keys", "queues", "items", "objects")], [0, 1, 0, 0])
            with restored.start().sqs(key=("id", "s")) as sqs:
                same(outcome(sqs), OK)


def test_no_command_and_no_log_shows_a_secret():
    with SqsServer(slowlog_log_slower_than=0, loglevel="debug") as server, server.client() as r, \
            server.client() as monitor, server.sqs(key=("id", "wrong")) as sqs:
        ask(monitor, "MONITOR", "OK")
        ask(r, "ACCESSKEY CREATE default id very-secret", [b"id", b"very-secret"])
        shown = [sqs.error("ListQueues").message, r("ACCESSKEY", "LIST"), r("ACL", "LIST"),
                 r("ACL", "LOG"), r("SLOWLOG", "GET", -1), r("ECHO", "end")]
        while b'"end"' not in (line := monitor.read()):
            shown.append(line)
        assert "ACCESSKEY" in repr(shown[4])
        assert "very-secret" not in repr(shown) + server.log(), shown


def test_the_id_of_a_request_does_not_reveal_the_random_numbers_of_the_node():
    """The store id is the first of these numbers, and the seed of the hashes of keys follows."""
    with SqsServer(requirepass="pw") as server, server.sqs() as sqs:
        shown = sqs.exchange(sqs.request("ListQueues")).headers["x-amzn-RequestId"]
        with open(os.path.join(server.data, "quoin.id")) as file:
            identity = file.read()
        assert uuid.UUID(shown).bytes[5::-1].hex() not in identity, (shown, identity)


def test_a_page_of_another_site_cannot_use_the_port_without_a_key(server, r):
    key = new_user(r, "browser")
    with client_of(server, protocol="query") as sqs:
        post = sqs.request("ListQueues")
        get = Request("GET", "/?Action=ListQueues", {"Host": sqs.host}, b"")
        foreign = with_header(get, "Host", "attacker.test")
        for request in (with_header(post, "Origin", "http://attacker.test"),
                        with_header(post, "Origin", f"http://{sqs.host}"),
                        with_header(get, "User-Agent", "Mozilla/5.0"),
                        with_header(get, "Sec-Fetch-Site", "cross-site"), foreign):
            same([outcome(sqs, one) for one in (request, sign(request, ("any", "key"), expires=60),
                                                sign(request, key))], [DENIED, DENIED, OK])
        same([outcome(sqs, get), outcome(sqs, with_header(post, "Host", "quoin"))], [OK, OK])
        ask(r, "CONFIG SET http-hosts *.test", "OK")
        same(outcome(sqs, foreign), OK)


def test_a_node_that_has_missed_the_deletion_of_a_key_does_not_accept_it():
    with SqsCluster(3, shards=1, cluster_enabled="yes") as nodes:
        key = tuple(part.decode() for part in nodes.on_leader("ACCESSKEY", "CREATE", "default"))
        behind = nodes.leader() % 3 + 1
        with nodes.sqs(behind, key=(key[0], "wrong")) as sqs:
            wait_for(lambda: outcome(sqs) == WRONG_SIGNATURE, 60, "the key at a follower")
        nodes[behind].kill()
        assert nodes.on_leader("ACCESSKEY", "DELETE", key[0]) in (0, 1)
        others = nodes.running()
        for number in others:
            os.kill(nodes[number].pid, signal.SIGSTOP)
        nodes[behind].directives["forward-timeout"] = 200
        nodes.start(behind)
        with nodes.sqs(behind, key=(key[0], "wrong")) as sqs:
            same(outcome(sqs), (503, "ServiceUnavailable"))  # The key is not even examined.
            for number in others:
                os.kill(nodes[number].pid, signal.SIGCONT)
            same(wait_for(lambda: (found := outcome(sqs))[0] != 503 and found, 60, "an answer"), OK)


def test_a_receive_whose_client_has_left_before_the_login_takes_no_message():
    with SqsCluster(3, shards=1) as nodes:
        behind = nodes.leader() % 3 + 1
        with nodes.sqs(behind) as sqs:
            queue = retried(sqs, "CreateQueue", QueueName="q")["QueueUrl"]
            retried(sqs, "SendMessage", QueueUrl=queue, MessageBody="m")
        nodes[behind].kill()
        others = nodes.running()
        for number in others:
            os.kill(nodes[number].pid, signal.SIGSTOP)
        nodes[behind].directives["forward-timeout"] = 60000
        nodes.start(behind)
        with nodes.sqs(behind) as sqs:
            sqs.send(sqs.request("ReceiveMessage", QueueUrl=queue))
            sqs.connection.sock.shutdown(socket.SHUT_WR)
            wait_for(lambda: nodes[behind].info("stats")["aws_requests"] == "1", 60, "the request")
            for number in others:
                os.kill(nodes[number].pid, signal.SIGCONT)
            assert SqsError(sqs.receive()).message.startswith("The session was closed")
        with nodes.sqs(behind) as sqs:
            same(len(retried(sqs, "ReceiveMessage", QueueUrl=queue)["Messages"]), 1)
