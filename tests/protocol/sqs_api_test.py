"""aws-port: the two protocols of SQS, their errors, retries, and the life of a connection."""

import base64
import hashlib
import http.client
import itertools
import json
import re
import resource
import socket

import pytest

from aws import ACCOUNT, JSON_TYPE, Request, port_of, retried
from certificates import Certificates
from quoin import Server, StartFailed, ask, free_port, same, wait_for
from sqs import PROTOCOLS, SqsCluster, SqsError, SqsServer, client_of, result_of

pytestmark = pytest.mark.quoin_only

MIB = 1 << 20
NUMBERS = itertools.count()
UUID = r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}"
XML_BEGINNING = '<?xml version="1.0"?><{} xmlns="http://queue.amazonaws.com/doc/2012-11-05/">'


@pytest.fixture(scope="module")
def shared_directives(mode):
    return dict(aws_port=free_port())


def clients(server):
    for protocol in PROTOCOLS:
        with client_of(server, protocol=protocol) as sqs:
            yield sqs


def new_queue(sqs, **attributes):
    return sqs("CreateQueue", QueueName=f"q{next(NUMBERS)}", Attributes=attributes)["QueueUrl"]


def attribute(sqs, url, name):
    return sqs("GetQueueAttributes", QueueUrl=url, AttributeNames=[name])["Attributes"][name]


def receive(sqs, url, **members):
    return sqs("ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=10, **members).get("Messages",
                                                                                      [])


def bodies(sqs, url):
    return sorted(message["Body"] for message in receive(sqs, url))


def failure(response):
    error = SqsError(response)
    return error.status, error.code


def wait_until_blocked(server, count):
    wait_for(lambda: server.info("clients")["blocked_clients"] == str(count), 60,
             f"{count} waiting receivers")


# --- The protocols ---

def use_queues_and_tags(sqs, name):
    url = sqs("CreateQueue", QueueName=name, Attributes={"DelaySeconds": "0"},
              tags={"QueueUrl": "<&>", "b": ""})["QueueUrl"]
    same(url, f"http://{sqs.host}/{ACCOUNT}/{name}")
    same(sqs("GetQueueUrl", QueueName=name), {"QueueUrl": url})
    same(sqs("ListQueues", QueueNamePrefix=name), {"QueueUrls": [url]})
    same(sqs("ListQueues", QueueNamePrefix="none"), {})
    same(sqs("SetQueueAttributes", QueueUrl=url, Attributes={"VisibilityTimeout": "77"}), {})
    same(attribute(sqs, url, "VisibilityTimeout"), "77")
    same(sqs("TagQueue", QueueUrl=url, Tags={"c": "d"}), {})
    same(sqs("UntagQueue", QueueUrl=url, TagKeys=["b"]), {})
    same(sqs("ListQueueTags", QueueUrl=url), {"Tags": {"QueueUrl": "<&>", "c": "d"}})
    sqs("AddPermission", QueueUrl=url, Label="l", AWSAccountIds=["111122223333"],
        Actions=["SendMessage"])
    assert "111122223333" in attribute(sqs, url, "Policy")
    same(sqs("RemovePermission", QueueUrl=url, Label="l"), {})
    return url


def use_messages(sqs, url):
    sent = sqs("SendMessage", QueueUrl=url, MessageBody="one")
    same(sent["MD5OfMessageBody"], hashlib.md5(b"one").hexdigest())
    batch = sqs("SendMessageBatch", QueueUrl=url, Entries=[
        {"Id": "a", "MessageBody": "two"}, {"Id": "b", "MessageBody": "late", "DelaySeconds": 901}])
    same([entry["Id"] for entry in batch["Successful"]], ["a"])
    same([(entry["Id"], entry["SenderFault"], entry["Code"]) for entry in batch["Failed"]],
         [("b", True, "InvalidParameterValue")])
    handles = {message["Body"]: message["ReceiptHandle"] for message in receive(sqs, url)}
    same(sqs("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=handles["one"],
             VisibilityTimeout=600), {})
    done = {"Successful": [{"Id": "a"}], "Failed": []}
    entry = {"Id": "a", "ReceiptHandle": handles["two"]}
    same(sqs("ChangeMessageVisibilityBatch", QueueUrl=url,
             Entries=[{**entry, "VisibilityTimeout": 600}]), done)
    same(sqs("DeleteMessage", QueueUrl=url, ReceiptHandle=handles["one"]), {})
    same(sqs("DeleteMessageBatch", QueueUrl=url, Entries=[entry]), done)
    same(attribute(sqs, url, "ApproximateNumberOfMessagesNotVisible"), "0")


def use_move_tasks(sqs, dead):
    arn = attribute(sqs, dead, "QueueArn")
    same(sqs("ListDeadLetterSourceQueues", QueueUrl=dead).get("queueUrls", []), [])
    url = new_queue(sqs, RedrivePolicy=json.dumps({"deadLetterTargetArn": arn,
                                                   "maxReceiveCount": 1}))
    same(sqs("ListDeadLetterSourceQueues", QueueUrl=dead), {"queueUrls": [url]})
    for _ in range(20):  # The task then takes 200 seconds.
        sqs("SendMessageBatch", QueueUrl=dead,
            Entries=[{"Id": f"e{n}", "MessageBody": "m"} for n in range(10)])
    handle = sqs("StartMessageMoveTask", SourceArn=arn, MaxNumberOfMessagesPerSecond=1,
                 DestinationArn=attribute(sqs, url, "QueueArn"))["TaskHandle"]
    task, = sqs("ListMessageMoveTasks", SourceArn=arn, MaxResults=1)["Results"]
    same((task["TaskHandle"], task["Status"], task["MaxNumberOfMessagesPerSecond"]),
         (handle, "RUNNING", 1))
    moved = sqs("CancelMessageMoveTask", TaskHandle=handle)["ApproximateNumberOfMessagesMoved"]
    assert 0 <= moved < 200


def test_all_actions_work_in_both_protocols(server):
    for sqs in clients(server):
        url = use_queues_and_tags(sqs, f"all-{sqs.protocol}")
        use_messages(sqs, url)
        use_move_tasks(sqs, url)
        same(sqs("PurgeQueue", QueueUrl=url), {})
        same(sqs("DeleteQueue", QueueUrl=url), {})
        same(sqs("ListQueues", QueueNamePrefix=f"all-{sqs.protocol}"), {})


def test_responses_have_the_bytes_and_headers_of_aws(server):
    with client_of(server, protocol="query") as query, client_of(server) as sqs:
        url, ids = new_queue(sqs), set()
        for action, result in (("ReceiveMessage", "<ReceiveMessageResult/>"), ("PurgeQueue", "")):
            status, headers, body = query.exchange(query.request(action, QueueUrl=url))
            ids.add(headers["x-amzn-RequestId"])
            same((status, headers["Content-Type"]), (200, "text/xml"))
            same(body.decode(), XML_BEGINNING.format(f"{action}Response") + result +
                 f"<ResponseMetadata><RequestId>{headers['x-amzn-RequestId']}</RequestId>"
                 f"</ResponseMetadata></{action}Response>")
        request = query.request("GetQueueUrl", QueueName="missing")
        request.headers["Accept"] = "application/json"
        _, headers, body = query.exchange(request)
        same(body.decode(), XML_BEGINNING.format("ErrorResponse") +
             "<Error><Type>Sender</Type><Code>AWS.SimpleQueueService.NonExistentQueue</Code>"
             "<Message>The specified queue does not exist for this wsdl version.</Message><Detail/>"
             f"</Error><RequestId>{headers['x-amzn-RequestId']}</RequestId></ErrorResponse>")
        for action, expected in (("ReceiveMessage", b"{}"), ("DeleteQueue", b"")):
            status, headers, body = sqs.exchange(sqs.request(action, QueueUrl=url))
            ids.add(headers["x-amzn-RequestId"])
            same((status, headers["Content-Type"], body), (200, JSON_TYPE, expected))
        assert len(ids) == 4 and all(re.fullmatch(UUID, one) for one in ids), ids


def test_errors_have_both_names_and_their_status(server):
    own, common = "com.amazonaws.sqs#", "com.amazon.coral.service#"
    legacy = "AWS.SimpleQueueService."
    for sqs in clients(server):
        url = new_queue(sqs)
        sqs("PurgeQueue", QueueUrl=url)
        missing = (400, legacy + "NonExistentQueue", own + "QueueDoesNotExist")
        lacking = (400, "MissingParameter", common + "MissingRequiredParameterException")
        for action, members, (status, code, name) in (
                ("PurgeQueue", {"QueueUrl": url + "x"}, missing),
                ("PurgeQueue", {"QueueUrl": url.replace(ACCOUNT, "111122223333")}, missing),
                ("PurgeQueue", {}, lacking),
                ("SendMessage", {"QueueUrl": url}, lacking),
                ("PurgeQueue", {"QueueUrl": f"http://{sqs.host}/"},
                 (404, "InvalidAddress", own + "InvalidAddress")),
                ("PurgeQueue", {"QueueUrl": url},
                 (403, legacy + "PurgeQueueInProgress", own + "PurgeQueueInProgress")),
                ("CreateQueue",
                 {"QueueName": url.split("/")[-1], "Attributes": {"DelaySeconds": "9"}},
                 (400, "QueueAlreadyExists", own + "QueueNameExists")),
                ("GetQueueUrl", {},
                 (400, "InvalidParameterValue", common + "InvalidParameterValueException")),
                ("CreateQueue", {"QueueName": "x" * 100000},
                 (400, "InvalidParameterValue", common + "InvalidParameterValueException")),
                ("DeleteMessage", {"QueueUrl": url, "ReceiptHandle": "\x01<"},
                 (404, "ReceiptHandleIsInvalid", own + "ReceiptHandleIsInvalid")),
                ("SendMessageBatch", {"QueueUrl": url, "Entries": []},
                 (400, legacy + "EmptyBatchRequest", own + "EmptyBatchRequest")),
                ("SendMessage", {"QueueUrl": url, "MessageBody": "a\0b"},
                 (400, "InvalidMessageContents", own + "InvalidMessageContents")),
                ("SendMessage", {"QueueUrl": url, "MessageBody": "m", "MessageAttributes": {
                    "a": {"DataType": "String", "StringListValues": ["x"]}}},
                 (400, legacy + "UnsupportedOperation", own + "UnsupportedOperation")),
                ("PeekMessages", {"QueueUrl": url},
                 (400, "InvalidAction", common + "UnknownOperationException"))):
            error = sqs.error(action, **members)
            same((action, error.status, error.code, error.type, error.fault),
                 (action, status, code, name if sqs.protocol == "json" else None, "Sender"))
        same(bodies(sqs, url), [])


def test_json_is_checked_and_unknown_members_are_ignored(server):
    with client_of(server) as sqs:
        url = new_queue(sqs)

        def send(members):
            body = f'{{"QueueUrl": "{url}", {members}'.encode()
            return sqs.exchange(sqs.request("SendMessage")._replace(body=body))
        for members in ('"MessageBody": "m"', '"MessageBody": "m"} x', '"MessageBody": 5}',
                        '"MessageBody": "a\nb"}', '"MessageBody": "\\x"}', '"MessageBody": "m",}',
                        '"MessageBody": "m", "DelaySeconds": "5"}', '"MessageBody": NaN}',
                        '"MessageBody": "m", "MessageAttributes": []}',
                        '"MessageBody": "m", "MessageAttributes": {"a": {"BinaryValue": "!"}}}',
                        '"MessageBody": "m", "x": ' + "[" * 16 + "]" * 16 + "}"):
            same((members, failure(send(members))), (members, (400, "MalformedInput")))
        same(failure(send('"MessageBody": "\\ud83d"}')), (400, "InvalidMessageContents"))
        same(failure(send('"MessageBody": "m", "DelaySeconds": 0.5}')),
             (400, "InvalidParameterValue"))
        many = '"MessageBody": "m", "x": [%s]}'
        same(failure(send(many % ",".join("0" * 9998))), (400, "InvalidParameterValue"))
        same(bodies(sqs, url), [])
        for members in (many % ",".join("0" * 9997), '"MessageBody": "\\ud83d\\ude00\\/"}',
                        '"DelaySeconds": 0.0, "MessageGroupId": null, "MessageBody": "n"}'):
            same(send(members).status, 200)
        same(bodies(sqs, url), ["m", "n", "\U0001f600/"])


def test_the_query_protocol_works_with_get_and_with_the_path_of_a_queue(server):
    with client_of(server, protocol="query") as sqs:
        url = new_queue(sqs)
        path = url.removeprefix(f"http://{sqs.host}")

        def exchange(method, target, body=""):
            return sqs.exchange(Request(method, target, {}, body.encode()))
        result_of(exchange("GET", f"{path}?Action=SendMessage&MessageBody=a+b%2Bc&Other=1"))
        result_of(exchange("POST", f"{path}/", "Action=SendMessage&MessageBody=d"))
        result_of(exchange("POST", "/?Action=SendMessage", f"QueueUrl={path[14:]}&MessageBody=e"))
        same(bodies(sqs, url), ["a b+c", "d", "e"])
        result_of(exchange("GET", f"{path}?Action=SetQueueAttributes&Attribute.Name=DelaySeconds"
                           "&Attribute.Value=5"))
        same(result_of(exchange("GET",
                                f"{path}?Action=GetQueueAttributes&AttributeName=DelaySeconds")),
             {"Attributes": {"DelaySeconds": "5"}})
        entries = "".join(f"&SendMessageBatchRequestEntry.{n}.{name}={n}" for n in range(10, 0, -1)
                          for name in ("MessageBody", "Id"))
        sent = result_of(exchange("POST", path, "Action=SendMessageBatch" + entries))
        same([entry["Id"] for entry in sent["Successful"]], [str(n) for n in range(1, 11)])
        same(failure(exchange("POST", path, "MessageBody=m")), (400, "MissingAction"))
        same(failure(exchange("POST", path, "Action=SendMessage&MessageBody=%4")),
             (404, "MalformedQueryString"))
        same(exchange("PUT", f"{path}?Action=PurgeQueue")[::2],
             (404, b"<UnknownOperationException/>\n"))


def test_an_unsigned_request_without_an_action_is_for_s3(server):
    """curl gives each POST the type of a form."""
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    with client_of(server) as sqs:
        assert b"<ListAllMyBucketsResult" in sqs.exchange(Request("GET", "/", {}, b"")).body
        assert b"NoSuchBucket" in sqs.exchange(Request("POST", "/none/k?uploads", form, b"")).body


def test_urls_have_the_host_of_the_request(server):
    for sqs in clients(server):
        name = new_queue(sqs).split("/")[-1]
        sqs.host = "queues.example.org"
        request = sqs.request("GetQueueUrl", QueueName=name)
        url = result_of(sqs.exchange(request))["QueueUrl"]
        same(url, f"http://queues.example.org/{ACCOUNT}/{name}")
        request.headers["X-Forwarded-Proto"] = "https"
        same(result_of(sqs.exchange(request))["QueueUrl"], url.replace("http", "https"))
        sqs("SendMessage", QueueUrl=url.replace("queues", "other"), MessageBody="m")
        same(bodies(sqs, url), ["m"])


def test_texts_and_attributes_return_unchanged_in_the_other_protocol(server):
    text = " <a href=\"x\">&amp;'\\ \r\n\t%41+\x7f\xe9\ud7ff\ufffd\U0010ffff "
    data = bytes(range(256))
    attributes = {"s": {"DataType": "String.x", "StringValue": text},
                  **{f"b{size}": {"DataType": "Binary",
                                  "BinaryValue": base64.b64encode(data[-size:]).decode()}
                     for size in (1, 2, 3, 256)}}
    with client_of(server) as one, client_of(server, protocol="query") as other:
        for sender, receiver in ((one, other), (other, one)):
            url = new_queue(sender)
            sender.key = ("any-key", "any secret")
            sent = sender("SendMessage", QueueUrl=url, MessageBody=text,
                          MessageAttributes=attributes)
            message, = receive(receiver, url, MessageAttributeNames=["All"],
                               MessageSystemAttributeNames=["SenderId"])
            same((message["Body"], message["MessageAttributes"], message["Attributes"]),
                 (text, attributes, {"SenderId": "any-key"}))
            same(message["MD5OfMessageAttributes"], sent["MD5OfMessageAttributes"])


def test_each_character_returns_unchanged_at_each_place_of_a_word_of_eight_bytes(server):
    text = "".join("x" * gap + character for gap in range(17)
                   for character in map(chr, (9, 10, 13, *range(32, 128), 0xe9)))
    for protocol in PROTOCOLS:
        with client_of(server, protocol=protocol) as sqs:
            url = new_queue(sqs)
            sqs("SendMessage", QueueUrl=url, MessageBody=text)
            same([message["Body"] for message in receive(sqs, url)], [text])


# --- Limits ---

def test_a_message_of_one_mib_is_accepted_in_its_largest_encoding(server):
    for sqs in clients(server):
        url = new_queue(sqs)
        request = sqs.request("SendMessage", QueueUrl=url, MessageBody="@@")
        old, new = (b"@@", b"\\u0026") if sqs.protocol == "json" else (b"%40%40", b"%26")
        same(sqs.exchange(request._replace(body=request.body.replace(old, new * MIB))).status, 200)
        same(failure(sqs.exchange(request._replace(body=request.body.replace(old,
                                                                             b"x" * (MIB + 1))))),
             (400, "InvalidParameterValue"))
        same(bodies(sqs, url), ["&" * MIB])
    request.headers["Content-Length"] = str(7 * MIB + 1)
    with client_of(server) as sqs:
        same(sqs.exchange(request).status, 413)
    wait_for(lambda: server.info("stats")["aws_body_memory"] == "0", 60, "freed bodies")


def test_a_thousand_receivers_wait_at_once(server):
    count = 1000
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with client_of(server) as sqs:
        url = new_queue(sqs, VisibilityTimeout="600")
        request = sqs.request("ReceiveMessage", QueueUrl=url, WaitTimeSeconds=20)
        receivers = [client_of(server) for _ in range(count)]
        for receiver in receivers:
            receiver.send(request)
        wait_until_blocked(server, count)
        assert int(server.info("stats")["aws_connections"]) > count
        for first in range(0, count, 10):
            sqs("SendMessageBatch", QueueUrl=url,
                Entries=[{"Id": str(n), "MessageBody": str(n)} for n in range(first, first + 10)])
        received = []
        for receiver in receivers:
            with receiver:  # On a very slow machine, its wait has ended before the message.
                result = result_of(receiver.receive()) or result_of(receiver.exchange(request))
                received.append(int(result["Messages"][0]["Body"]))
        same(sorted(received), list(range(count)))


def test_at_maxclients_a_new_connection_replaces_an_idle_one_but_no_receiver():
    with SqsServer() as server, server.client() as r, server.sqs() as idle, server.sqs() as waiting:
        url = new_queue(idle)
        waiting.send(waiting.request("ReceiveMessage", QueueUrl=url, WaitTimeSeconds=20))
        wait_until_blocked(server, 1)
        wait_for(lambda: r("CLIENT", "LIST").count(b"\n") == 3, 60, "three clients")
        ask(r, "CONFIG SET maxclients 3", "OK")
        with server.sqs() as new:
            new("SendMessage", QueueUrl=url, MessageBody="m")
        same(idle.connection.sock.recv(1), b"")
        same(result_of(waiting.receive())["Messages"][0]["Body"], "m")
        assert b"aws_dropped_connections:1\r\n" in r("INFO", "stats")


# --- Connections ---

def test_a_closed_connection_takes_no_message(server):
    with client_of(server) as sqs:
        url = new_queue(sqs)
        with client_of(server) as closed, client_of(server) as half_closed:
            for receiver in (closed, half_closed):
                receiver.send(sqs.request("ReceiveMessage", QueueUrl=url, WaitTimeSeconds=20))
            wait_until_blocked(server, 2)
            half_closed.connection.sock.shutdown(socket.SHUT_WR)
            same(failure(half_closed.receive()), (503, "ServiceUnavailable"))
        wait_until_blocked(server, 0)
        sqs("SendMessage", QueueUrl=url, MessageBody="m")
        message, = receive(sqs, url, AttributeNames=["ApproximateReceiveCount"])
        same(message["Attributes"], {"ApproximateReceiveCount": "1"})


def test_pipelined_requests_of_a_client_that_ends_its_input_are_answered(server):
    with client_of(server) as sqs, socket.create_connection(("127.0.0.1", port_of(server))) as raw:
        url = new_queue(sqs)
        raw.sendall("".join(f"GET /?Action=SendMessage&QueueUrl={url}&MessageBody={body}"
                            " HTTP/1.1\r\nHost: localhost\r\n\r\n" for body in "abc").encode())
        raw.shutdown(socket.SHUT_WR)
        same(raw.makefile("rb").read().count(b"HTTP/1.1 200 OK\r\n"), 3)
        same(bodies(sqs, url), ["a", "b", "c"])


def test_a_connection_is_a_client_that_can_be_listed_paused_and_killed(server, r):
    with client_of(server) as sqs:
        url = new_queue(sqs)
        address = f"127.0.0.1:{sqs.connection.sock.getsockname()[1]}"

        def line():
            return next(one for one in r("CLIENT", "LIST").decode().splitlines()
                        if f" addr={address} " in one)
        assert " cmd=sqs|createqueue user=default " in line(), line()
        ask(r, "CLIENT PAUSE 600000 WRITE", "OK")
        sqs.send(sqs.request("SendMessage", QueueUrl=url, MessageBody="paused"))
        wait_for(lambda: " flags=b " in line(), 60, "a paused request")
        ask(r, f"CLIENT KILL ADDR {address}", 1)
        response = sqs.receive()
        same((failure(response), response.headers["Connection"]),
             ((503, "ServiceUnavailable"), "close"))
        ask(r, "CLIENT UNPAUSE", "OK")
        same(bodies(sqs, url), [])


def test_a_stopping_node_ends_its_receivers_with_an_error_that_sdks_retry():
    with SqsServer() as server, server.sqs() as idle, server.sqs() as waiting:
        url = new_queue(idle)
        waiting.send(waiting.request("ReceiveMessage", QueueUrl=url, WaitTimeSeconds=20))
        wait_until_blocked(server, 1)
        same(server.stop(), 0)
        error = SqsError(waiting.receive())
        same((error.status, error.code, error.fault), (503, "ServiceUnavailable", "Receiver"))


def test_tls_uses_the_certificates_and_rules_of_the_tls_port():
    with Certificates() as files:
        for name in ("server", "newer", "client"):
            files.make(name)
        with SqsServer(aws_tls="yes", tls_cert_file=files["server.crt"],
                       tls_key_file=files["server.key"],
                       tls_ca_cert_file=files["ca.crt"]) as server, server.client() as r:
            with server.sqs(tls=files.context("client")) as sqs:
                url = new_queue(sqs)
                assert url.startswith("https://127.0.0.1:"), url
                sqs("SendMessage", QueueUrl=url, MessageBody="m" * 100000)
            with server.sqs() as plain, server.sqs(tls=files.context()) as anonymous:
                same(plain.error("ListQueues").status, 400)
                try:
                    raise AssertionError(anonymous("ListQueues"))
                except (OSError, http.client.HTTPException):
                    pass
            ask(r, ["CONFIG", "SET", "tls-auth-clients", "no", "tls-cert-file", files["newer.crt"],
                    "tls-key-file", files["newer.key"]], "OK")
            with server.sqs(tls=files.context()) as sqs:
                same(bodies(sqs, url), ["m" * 100000])
                same(sqs.connection.sock.getpeercert()["subject"], ((("commonName", "newer"),),))


def test_the_port_follows_bind_and_a_start_without_it_fails():
    with SqsServer(bind="127.0.0.1") as server, server.client() as r:
        ask(r, ["CONFIG", "SET", "bind", "127.0.0.1 127.0.0.2"], "OK")
        with server.sqs(host="127.0.0.2") as sqs:
            same(sqs("ListQueues"), {})
        for words, text in (((), "aws-port: cannot listen"),
                            (("--port", "0", "--unixsocket", "socket"),
                             "aws-port: needs aws-tls yes")):
            try:
                Server(*words, aws_port=port_of(server)).delete()
                raise AssertionError("the server has started")
            except StartFailed as failed:
                assert text in failed.output, failed.output


def test_renamed_commands_are_used_under_their_new_names():
    with SqsServer("--rename-command", "sqs", "queues", "--rename-command", "once", "single") \
            as server, server.sqs() as sqs:
        url = new_queue(sqs)
        for _ in range(2):
            sqs("SendMessage", QueueUrl=url, MessageBody="m", invocation="i")
        same(bodies(sqs, url), ["m"])


# --- Retries ---

def test_a_retry_gets_the_first_answer_and_changes_nothing(server):
    entries = [{"Id": name, "MessageBody": name * 2000} for name in "ab"]
    for sqs in clients(server):
        url = new_queue(sqs)

        def send(invocation):
            return sqs("SendMessageBatch", QueueUrl=url, Entries=entries, invocation=invocation)
        first = send("one")
        messages = receive(sqs, url, invocation="two")
        same(receive(sqs, url, invocation="two"), messages)
        same(receive(sqs, url, invocation="three"), [])
        for message in messages * 2:
            sqs("DeleteMessage", QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        sqs("SetQueueAttributes", QueueUrl=url, Attributes={"MaximumMessageSize": "1024"})
        same((len(messages), send("one"), bodies(sqs, url)), (2, first, []))
        same(send("four")["Successful"], [])
        for _ in range(2):
            sqs("PurgeQueue", QueueUrl=url, invocation="five")


def test_another_key_or_message_with_the_same_invocation_id_is_no_retry(server):
    with client_of(server) as sqs:
        url = new_queue(sqs)
        for key, body in (("one", "a"), ("one", "b"), ("other", "a"), ("one", "a")):
            sqs.key = (key, "secret")
            sqs("SendMessage", QueueUrl=url, MessageBody=body, invocation="same")
        for _ in range(2):
            sqs("SendMessage", QueueUrl=url, MessageBody="c")
        same(bodies(sqs, url), ["a", "a", "b", "c", "c"])


def test_a_retry_of_the_sdk_for_php_is_recognized_by_its_own_header(server):
    with client_of(server) as sqs:
        url = new_queue(sqs)
        request = sqs.request("SendMessage", QueueUrl=url, MessageBody="m")
        request.headers["aws-sdk-invocation-id"] = "0" * 32
        same(sqs.exchange(request).body, sqs.exchange(request).body)
        same(bodies(sqs, url), ["m"])


def test_the_trace_header_of_a_request_becomes_that_of_its_messages(server):
    own = {"AWSTraceHeader": {"DataType": "String", "StringValue": "Root=own"}}
    entries = [{"Id": "a", "MessageBody": "a"},
               {"Id": "b", "MessageBody": "b", "MessageSystemAttributes": own}]
    with client_of(server) as sqs:
        url = new_queue(sqs)

        def send(trace, action, **members):
            request = sqs.request(action, QueueUrl=url, **members)
            request.headers["X-Amzn-Trace-Id"] = trace
            return result_of(sqs.exchange(request))
        first = send("Root=1;Parent=1", "SendMessageBatch", Entries=entries, invocation="one")
        same(send("Root=1;Parent=2", "SendMessageBatch", Entries=entries, invocation="one"), first)
        assert "MD5OfMessageSystemAttributes" not in send("Root=2", "SendMessage", MessageBody="c")
        send("x" * 4097, "SendMessage", MessageBody="d")
        found = receive(sqs, url, AttributeNames=["All"])
        same(sorted((one["Body"], one["Attributes"].get("AWSTraceHeader")) for one in found),
             [("a", "Root=1;Parent=1"), ("b", "Root=own"), ("c", "Root=2"), ("d", None)])


def test_a_message_that_fits_into_no_log_entry_is_an_error_that_sdks_do_not_retry():
    with SqsServer(entry_max="1mb") as server, server.sqs() as sqs:
        error = sqs.error("SendMessage", QueueUrl=new_queue(sqs), MessageBody="m" * (1 << 20))
        same((error.status, error.code), (400, "InvalidParameterValue"))
        assert "entry-max" in error.message, error.message


def test_a_request_that_the_server_cannot_take_now_gets_status_503(server, r):
    with client_of(server) as sqs:
        url = new_queue(sqs)
        ask(r, "CONFIG SET once-max 0", "OK")
        error = sqs.error("SendMessage", QueueUrl=url, MessageBody="m", invocation="i")
        ask(r, "CONFIG SET once-max 10000000", "OK")
        same((error.status, error.code, error.message[:9]),
             (503, "ServiceUnavailable", "ONCEFULL "))
        sqs("SendMessage", QueueUrl=url, MessageBody="m", invocation="i")
        same(bodies(sqs, url), ["m"])


def test_a_retry_at_another_node_gets_the_first_answer_after_the_leader_has_died():
    with SqsCluster(3, shards=1, cluster_enabled="yes") as nodes:
        leader = nodes.leader()
        with nodes.sqs(leader) as first, nodes.sqs(leader % 3 + 1, protocol="query") as second:
            url = retried(second, "CreateQueue", QueueName="jobs")["QueueUrl"]
            call = {"QueueUrl": url, "Entries": [{"Id": "a", "MessageBody": "m"}],
                    "invocation": "i"}
            answer = retried(first, "SendMessageBatch", **call)
            nodes[leader].kill()
            same(retried(second, "SendMessageBatch", **call), answer)
            messages = retried(second, "ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=10,
                               invocation="j")["Messages"]
            same([message["MessageId"] for message in messages],
                 [answer["Successful"][0]["MessageId"]])
