"""The actions of SQS on messages. faults/sqs_times_test.py has the tests in which hours pass."""

import hashlib
import struct
import uuid

import pytest

from managing_queues import ARN, change, redrive
from observing import plain
from queue_messages import LONG, Queue, bodies, entries, wait_until_blocked
from quoin import Server, is_error, same, wait_for

pytestmark = pytest.mark.quoin_only

MIB = 1 << 20
INVALID = "InvalidParameterValue …"


def md5(data):
    return hashlib.md5(data if isinstance(data, bytes) else data.encode()).hexdigest()


def md5_of_attributes(attributes):
    def text(value):
        return struct.pack(">I", len(value.encode())) + value.encode()
    return md5(b"".join(text(name) + text(kind) + bytes([1 + ("Binary" in kind)]) + text(value)
                        for name, (kind, value) in sorted(attributes.items())))


def outcomes(reply):
    return {**{entry["Id"]: "ok" for entry in reply["Successful"]},
            **{entry["Id"]: entry["Code"] for entry in reply["Failed"]}}


def handles(messages, **members):
    return entries(*[{"ReceiptHandle": m["ReceiptHandle"], **members} for m in messages])


# --- Sending --------------------------------------------------------------------------------------

def test_a_message_is_received_once_and_deleted(r3):
    queue = Queue(r3)
    same(queue("ReceiveMessage"), {})
    sent = queue.send("hello")
    same(sent, {"MessageId": sent["MessageId"], "MD5OfMessageBody": md5("hello")})
    same(uuid.UUID(sent["MessageId"]).version, 4)
    same(queue.depth(), (1, 0, 0))
    [message] = queue.receive()
    same(message, {"MessageId": sent["MessageId"], "ReceiptHandle": message["ReceiptHandle"],
                   "MD5OfBody": md5("hello"), "Body": "hello"})
    same((queue.receive(), queue.depth()), ([], (0, 1, 0)))
    same((queue.delete(message), queue.delete(message), queue.depth()), ({}, {}, (0, 0, 0)))


def test_a_body_has_only_the_characters_of_xml(r3):
    queue = Queue(r3)
    valid = "\t\n\r \x7f\x80\ud7ff\ue000\ufffd\U00010000\U0010ffff"
    queue.send(valid)
    for bad in (b"\0", b"\x1f", b"\x80", b"\xc0\xa0", b"\xe0\x80\xa0", b"\xed\xa0\x80", b"\xc3",
                b"\xef\xbf\xbe", b"\xef\xbf\xbf", b"\xf4\x90\x80\x80", b"\xf8\x88\x80\x80\x80"):
        for before in (0, 7, 8, 13):
            queue.refuses("InvalidMessageContents …", "SendMessage",
                          MessageBody=b"x" * before + bad + b"y" * (before % 2 * 9))
    for members in ({}, {"MessageBody": ""}):
        queue.refuses("MissingParameter The request must contain the parameter MessageBody.",
                      "SendMessage", **members)
    same(bodies(queue.receive()), [valid])


def test_a_message_with_its_attributes_and_a_whole_batch_have_at_most_1_mib(r3):
    queue = Queue(r3)
    attribute = {"MessageAttributes": {"a": ("String", "b")}}
    trace = {"MessageSystemAttributes": {"AWSTraceHeader": ("String", "Root=1")}}
    too_long = ("InvalidParameterValue One or more parameters are invalid. Reason: Message must be "
                "shorter than {} bytes.")
    queue.send("x" * MIB, **trace)
    queue.send("y" * (MIB - 8), **attribute)
    queue.refuses(too_long.format(MIB), "SendMessage", MessageBody="x" * (MIB + 1))
    queue.refuses(too_long.format(MIB), "SendMessage", MessageBody="x" * (MIB - 7), **attribute)
    half = {"MessageBody": "z" * (MIB // 2)}
    same(queue("SendMessageBatch", *entries(half, half))["Failed"], [])
    queue.refuses("BatchRequestTooLong Batch requests cannot be longer than 1048576 bytes. You "
                  "have sent 1048577 bytes.", "SendMessageBatch",
                  *entries(half, half, {"MessageBody": "z"}))
    same([md5(body) for body in bodies(queue.receive())],
         [md5(body) for body in ("x" * MIB, "y" * (MIB - 8), *[half["MessageBody"]] * 2)])
    change(r3, queue.name, MaximumMessageSize=1024)
    queue.send("x" * 1024)
    queue.refuses(too_long.format(1024), "SendMessage", MessageBody="x" * 1025)


def test_the_digest_of_attributes_covers_those_that_are_returned(r3):
    queue = Queue(r3, VisibilityTimeout=0)
    attributes = {"size": ("Number.float", "-01.50e3"), "color": ("String", "grün"),
                  "col.umn": ("Binary.gif", "\0\1"), "Z": ("String", "z")}
    same(queue.send("x", MessageAttributes=attributes)["MD5OfMessageAttributes"],
         md5_of_attributes(attributes))
    for names, expected in ((["All"], attributes), ([".*"], attributes), ([], []),
                            (["no", "col"], []), (["col.*"], ["color", "col.umn"]),
                            (["size", "Z", "size"], ["size", "Z"])):
        [message] = queue.receive(MessageAttributeNames=names)
        chosen = {name: attributes[name] for name in expected}
        same(message.get("MD5OfMessageAttributes"), md5_of_attributes(chosen) if chosen else None)
        same(message.get("MessageAttributes"),
             {name: {"DataType": kind, "BinaryValue" if "Binary" in kind else "StringValue": value}
              for name, (kind, value) in chosen.items()} or None)


def test_invalid_attributes_are_refused(r3):
    queue = Queue(r3)

    def check(attributes, is_valid):
        if is_valid:
            queue.delete(queue.send("x", MessageAttributes=attributes) and queue.receive()[0])
        else:
            queue.refuses(INVALID, "SendMessage", MessageBody="x", MessageAttributes=attributes)
    for is_valid, names in ((True, ["a" * 256, "a.b-_0", "aws", "ø"]),
                            (False, ["", "a" * 257, "aWs.x", "Amazon.x", ".a", "a.", "a..b",
                                     "a b", "§"])):
        for name in names:
            check({name: ("String", "x")}, is_valid)
    for kind in ("", "string", "Strings", "String.", "String." + "x" * 250, "String.\0"):
        check({"a": (kind, "x")}, False)
    for is_valid, numbers in ((True, ["0", "+1.", ".5", "0e999", "1e126", "1E-128",
                                      "9" * 38 + "00"]),
                              (False, ["", "x", ".", "-", "1e", "1.2.3", " 1", "NaN", "1.1e126",
                                       "0.9e-128", "1" * 39, "1e" + "9" * 30])):
        for number in numbers:
            check({"a": ("Number", number)}, is_valid)
    check({"a": ("String", "\x08")}, False)
    check({"a": ("Binary", "")}, False)
    for count in (10, 11):
        check({f"a{i}": ("String", "x") for i in range(count)}, count == 10)
    attribute = ("MessageAttributes", "a", "String", "x", "")
    for more in (attribute * 2, attribute[:4] + ("y",), attribute[:4], ("Unknown", "x"),
                 ("MessageSystemAttributes", *attribute[1:]), ("SenderId", "x" * 129),
                 ("MessageSystemAttributes", "AWSTraceHeader", "Number", "1", "")):
        queue.refuses(INVALID, "SendMessage", *more, MessageBody="x")
    same(queue.depth(), (0, 0, 0))


def test_system_attributes_are_returned_on_request(r3):
    queue = Queue(r3, VisibilityTimeout=0)
    trace = {"AWSTraceHeader": ("String", "Root=1-5759e988")}
    sent = queue.send("x", "tenant", SenderId="anna", MessageSystemAttributes=trace)
    same(sent["MD5OfMessageSystemAttributes"], md5_of_attributes(trace))
    first = queue.receive(AttributeNames=["All"])[0]["Attributes"]
    times = {name: first[name] for name in ("SentTimestamp", "ApproximateFirstReceiveTimestamp")}
    same(first, {"SenderId": "anna", "ApproximateReceiveCount": "1", "MessageGroupId": "tenant",
                 "AWSTraceHeader": "Root=1-5759e988", **times})
    second = queue.receive(AttributeNames=["ApproximateReceiveCount", "SequenceNumber", "Other"],
                           MessageSystemAttributeNames=list(times))
    same(second[0]["Attributes"], {"ApproximateReceiveCount": "2", **times})


def test_numbers_outside_of_their_range_are_refused(r3):
    queue = Queue(r3)
    for action, member, low, high, more in (
            ("SendMessage", "DelaySeconds", 0, 900, {"MessageBody": "x"}),
            ("ReceiveMessage", "MaxNumberOfMessages", 1, 10, {"VisibilityTimeout": 0}),
            ("ReceiveMessage", "WaitTimeSeconds", 0, 20, {"VisibilityTimeout": 0}),
            ("ReceiveMessage", "VisibilityTimeout", 0, 43200, {}),
            ("PeekMessages", "MaxNumberOfMessages", 1, 100, {})):
        for value in (low - 1, high + 1, "x"):
            queue.refuses(f"InvalidParameterValue Value {value} for parameter {member} is invalid…",
                          action, **{member: value}, **more)
        for value in (low, high):
            queue(action, **{member: value}, **more)
    same(queue.depth(), (0, 1, 1))


def test_a_receive_has_at_most_200_parameters_and_other_actions_any_number(r3):
    queue = Queue(r3)
    queue.send("x", DelaySeconds=[0] * 5000)
    queue.refuses(INVALID, "ReceiveMessage", MessageAttributeNames=["a"] * 201)
    [message] = queue("ReceiveMessage", MessageAttributeNames=["a"] * 200)["Messages"]
    queue("DeleteMessage", ReceiptHandle=[message["ReceiptHandle"]] * 5000)
    same(queue.depth(), (0, 0, 0))


def test_a_batch_fails_as_a_whole_or_for_single_entries(r3):
    queue = Queue(r3)
    for action, entry in (("SendMessageBatch", {"MessageBody": "x"}),
                          ("DeleteMessageBatch", {"ReceiptHandle": "x"}),
                          ("ChangeMessageVisibilityBatch", {"ReceiptHandle": "x"})):
        queue.refuses(f"EmptyBatchRequest There should be at least one {action}RequestEntry in the "
                      "request.", action)
        queue.refuses("TooManyEntriesInBatchRequest Maximum number of entries per request are 10. "
                      "You have sent 11.", action, *entries(*[entry] * 11))
        queue.refuses("BatchEntryIdsNotDistinct Id 0 repeated.", action,
                      *entries(entry, {**entry, "Id": 0}))
        for bad in ("", "a.b", "x" * 81, []):
            queue.refuses("InvalidBatchEntryId …", action, *entries(entry, {**entry, "Id": bad}))
        is_error(r3("SQS", action, "none", *entries(entry)), "SQS QueueDoesNotExist …")
    reply = queue("SendMessageBatch", *entries(
        {"MessageBody": "a", "Id": "x" * 80}, {"MessageBody": "\0"}, {},
        {"MessageBody": "b", "DelaySeconds": 901}, {"MessageBody": "c"}))
    same(outcomes(reply), {"x" * 80: "ok", "1": "InvalidMessageContents", "2": "MissingParameter",
                           "3": "InvalidParameterValue", "4": "ok"})
    same([entry["SenderFault"] for entry in reply["Failed"]], [True] * 3)
    messages = queue.receive()
    same([(m["MessageId"], m["MD5OfBody"]) for m in messages],
         [(e["MessageId"], e["MD5OfMessageBody"]) for e in reply["Successful"]])
    mixed = [messages[0], {"ReceiptHandle": "x"}, messages[0]]
    expected = {"0": "ok", "1": "ReceiptHandleIsInvalid", "2": "ok"}
    same(outcomes(queue("ChangeMessageVisibilityBatch", *handles(mixed, VisibilityTimeout=0))),
         expected)
    same(queue.depth(), (1, 1, 0))
    same(outcomes(queue("DeleteMessageBatch", *handles(mixed))), expected)
    same(queue.depth(), (0, 1, 0))


# --- Receipt handles ------------------------------------------------------------------------------

def test_a_handle_is_valid_only_unchanged_and_in_its_queue(r3):
    queue, other = Queue(r3), Queue(r3)
    queue.send("x")
    other.send("x")
    handle = queue.receive()[0]["ReceiptHandle"]
    changed = [handle[:at] + "01"[handle[at] == "0"] + handle[at + 1:] for at in range(0, 64, 3)]
    for bad in (other.receive()[0]["ReceiptHandle"], handle[:-1], handle + "0", *changed):
        queue.refuses(f'ReceiptHandleIsInvalid The input receipt handle "{bad}" is not a valid '
                      "receipt handle.", "DeleteMessage", ReceiptHandle=bad)
    queue.refuses('ReceiptHandleIsInvalid The input receipt handle "??" …', "DeleteMessage",
                  ReceiptHandle=b"\1\xff")
    queue.refuses("MissingParameter …", "DeleteMessage")
    queue.refuses("MissingParameter …", "ChangeMessageVisibility", ReceiptHandle=handle)
    same(queue.depth(), (0, 1, 0))


def test_queues_of_one_script_have_different_handles(r3):
    script = """for _, name in ipairs(ARGV) do
                    redis.call('SQS', 'CreateQueue', name)
                    redis.call('SQS', 'SendMessage', name, 'MessageBody', 'x')
                end"""
    same(r3("EVAL", script, 0, "twin-a", "twin-b"), None)
    a, b = [plain(r3("SQS", "ReceiveMessage", "twin-" + x))["Messages"][0] for x in "ab"]
    assert a["MessageId"] != b["MessageId"]
    is_error(r3("SQS", "DeleteMessage", "twin-b", "ReceiptHandle", a["ReceiptHandle"]),
             "SQS ReceiptHandleIsInvalid …")


def test_an_old_handle_deletes_a_message_but_does_not_change_its_visibility(r3):
    queue = Queue(r3)
    queue.send("x")
    [old], [new] = queue.receive(VisibilityTimeout=0), queue.receive(VisibilityTimeout=0)
    assert old["ReceiptHandle"] != new["ReceiptHandle"]
    release = {"ReceiptHandle": old["ReceiptHandle"], "VisibilityTimeout": 0}
    queue.refuses("MessageNotInflight …", "ChangeMessageVisibility", **release)
    same(outcomes(queue("ChangeMessageVisibilityBatch", *entries(release))),
         {"0": "AWS.SimpleQueueService.MessageNotInflight"})
    queue.hide(new, LONG)
    queue.refuses(INVALID, "ChangeMessageVisibility", **release)
    same(queue.depth(), (0, 1, 0))
    queue.delete(old)
    same(queue.depth(), (0, 0, 0))
    queue.refuses(INVALID, "ChangeMessageVisibility", ReceiptHandle=new["ReceiptHandle"],
                  VisibilityTimeout=0)


def test_a_repeated_receive_returns_the_messages_that_are_still_in_flight(r3):
    for queue, member in ((Queue(r3), "InvocationId"), (Queue(r3, True), "InvocationId"),
                          (Queue(r3, True), "ReceiveRequestAttemptId")):
        for body in "abcd":
            queue.send(body, body)
        first = queue.receive(3, **{member: "one"}, AttributeNames=["All"])
        same(queue.receive(3, **{member: "one"}, AttributeNames=["All"]), first)
        queue.delete(first[0])
        queue.hide(first[1], LONG)
        same(queue.receive(3, **{member: "one"}, AttributeNames=["All"]), first[2:])
        same(bodies(queue.receive(3, **{member: "two"})), ["d"])
        queue.delete(first[2])
        same(queue.receive(3, **{member: "one"}), [])


def test_the_limit_of_messages_in_flight_is_an_error_only_for_a_standard_queue(r3):
    standard, fifo = Queue(r3), Queue(r3, True)
    same(r3("CONFIG", "SET", "sqs-in-flight-max", 3), b"OK")
    try:
        for queue in (standard, fifo):
            for body in "abcde":
                queue.send(body, body)
            first = queue.receive(2, InvocationId="first")
            same(bodies(queue.receive()), ["c"])
            same(queue.receive(2, InvocationId="first"), first)
            if queue is standard:
                queue.refuses("OverLimit …", "ReceiveMessage")
            else:
                same(queue.receive(), [])
            queue.delete(first[0])
            same(bodies(queue.receive()), ["d"])
    finally:
        r3("CONFIG", "SET", "sqs-in-flight-max", 0)


# --- Groups ---------------------------------------------------------------------------------------

def test_a_fair_queue_serves_a_quiet_tenant_before_the_backlog_of_another(r3):
    queue = Queue(r3)
    for _ in range(3):
        queue("SendMessageBatch", *entries(*[{"MessageBody": "n", "MessageGroupId": "noisy"}] * 10))
    queue.send("q", "quiet")
    same(bodies(queue.receive(4)), ["n", "q", "n", "n"])
    same(len(queue.receive()), 10)


def test_a_fifo_receive_drains_one_group_and_skips_groups_in_flight(r3):
    queue = Queue(r3, True)
    numbers = [queue.send(body, body[0])["SequenceNumber"] for body in "a1 b1 a2 c1 a3 b2".split()]
    same((numbers, {len(number) for number in numbers}), (sorted(set(numbers)), {20}))
    first = queue.receive(2, AttributeNames=["SequenceNumber"])
    same([(m["Body"], m["Attributes"]["SequenceNumber"]) for m in first],
         [("a1", numbers[0]), ("a2", numbers[2])])
    same(bodies(queue.receive()), ["b1", "b2", "c1"])
    queue.hide(first[0], 0)
    same([bodies(queue.receive(VisibilityTimeout=0)) for _ in range(2)], [["a1"], ["a1"]])
    queue.refuses(f"InvalidParameterValue Value {first[0]['ReceiptHandle']} for parameter "
                  "ReceiptHandle is invalid. Reason: The receipt handle has expired.",
                  "DeleteMessage", ReceiptHandle=first[0]["ReceiptHandle"])
    same((queue.delete(first[1]), queue.delete(first[1])), ({}, {}))
    again = queue.receive()
    same(bodies(again), ["a1", "a3"])
    queue.hide(again[1], 0)
    same(queue.receive(), [])


def test_each_kind_of_queue_refuses_the_members_of_the_other(r3):
    standard, fifo = Queue(r3), Queue(r3, True, ContentBasedDeduplication="false")
    valid = {"MessageBody": "x", "MessageGroupId": "!~" * 64, "MessageDeduplicationId": "d" * 128}
    standard.refuses(INVALID, "SendMessage", **valid)
    for member in ("MessageGroupId", "MessageDeduplicationId"):
        lacking = {name: value for name, value in valid.items() if name != member}
        fifo.refuses("MissingParameter …" if member == "MessageGroupId" else INVALID, "SendMessage",
                     **lacking)
        fifo.refuses(INVALID, "SendMessageBatch", *entries(valid, lacking))
        for bad in ("x" * 129, "a b", "ä"):
            fifo.refuses(INVALID, "SendMessage", **{**valid, member: bad})
    fifo.refuses(INVALID, "SendMessage", **valid, DelaySeconds=1)
    fifo.refuses(INVALID, "ReceiveMessage", ReceiveRequestAttemptId="a b")
    same(fifo.depth(), (0, 0, 0))
    fifo("SendMessage", **valid, DelaySeconds=0)
    change(r3, fifo.name, DelaySeconds=900)
    same((fifo.receive(), fifo.depth()), ([], (0, 0, 1)))
    change(r3, fifo.name, DelaySeconds=0)
    same(bodies(fifo.receive()), ["x"])


def test_deduplication_outlives_a_delete_but_not_a_purge(r3):
    queue = Queue(r3, True)
    first = queue.send("x", "a")
    [message] = queue.receive(AttributeNames=["MessageDeduplicationId"])
    content_id = hashlib.sha256(b"x").hexdigest()
    same(message["Attributes"], {"MessageDeduplicationId": content_id})
    queue.delete(message)
    same(queue.send("x", "b"), first)
    same(queue.send("y", "a", MessageDeduplicationId=content_id),
         {**first, "MD5OfMessageBody": md5("y")})
    same(queue.depth(), (0, 0, 0))
    queue("PurgeQueue")
    assert queue.send("x", "a")["SequenceNumber"] > first["SequenceNumber"]
    queue.delete(message)
    same(queue.depth(), (1, 0, 0))
    by_group = Queue(r3, True, DeduplicationScope="messageGroup")
    by_group("SendMessageBatch", *entries(*[{"MessageBody": "x", "MessageGroupId": group}
                                            for group in "aba"]))
    same(by_group.depth(), (2, 0, 0))


# --- Dead letters ---------------------------------------------------------------------------------

def test_the_receive_after_the_last_permitted_one_moves_a_message(r3):
    for fifo in (False, True):
        dead = Queue(r3, fifo)
        queue = Queue(r3, fifo, RedrivePolicy=redrive(dead.name, 2), VisibilityTimeout=0)
        everything = {"AttributeNames": ["All"], "MessageAttributeNames": ["All"]}
        queue.send("bad", "g", MessageAttributes={"a": ("String", "b")})
        [before] = queue.receive() and queue.receive(**everything)
        queue.send("good", "g")
        same((dead.depth(), bodies(queue.receive())), ((0, 0, 0), ["good"]))
        same((queue.depth(), dead.depth()), ((1, 0, 0), (1, 0, 0)))
        [after] = dead.receive(**everything)
        expected = {**before["Attributes"], "ApproximateReceiveCount": "3",
                    "DeadLetterQueueSourceArn": ARN + queue.name}
        if fifo:
            expected.update({name: after["Attributes"][name]
                             for name in ("SentTimestamp", "SequenceNumber")},
                            MessageDeduplicationId=before["MessageId"])
        same(after, {**before, "Attributes": expected, "ReceiptHandle": after["ReceiptHandle"]})
        dead("DeleteQueue")
        same([bodies(queue.receive()) for _ in range(3)], [["good"]] * 3)


def test_a_transaction_that_fails_moves_no_message():
    with Server(entry_max="2mb") as server, server.client(protocol=3) as r3:
        dead = Queue(r3)
        queue = Queue(r3, RedrivePolicy=redrive(dead.name, 1), VisibilityTimeout=0)
        queue.send("bad")
        queue.receive()
        large = queue.request("SendMessage", MessageBody="x" * MIB)
        replies = r3.pipeline(("MULTI",), queue.request("ReceiveMessage"), large, large, ("EXEC",))
        assert b"entry-max" in replies[-1], replies[-1]
        same((queue.depth(), dead.depth()), ((1, 0, 0), (0, 0, 0)))
        same((queue.receive(), queue.depth(), bodies(dead.receive())), ([], (0, 0, 0), ["bad"]))


def test_a_long_poll_passes_more_dead_letters_than_one_run_moves(r3):
    dead = Queue(r3)
    queue = Queue(r3, RedrivePolicy=redrive(dead.name, 1))
    for _ in range(25):
        queue("SendMessageBatch", *entries(*[{"MessageBody": "bad"}] * 10))
    for messages in [queue.receive() for _ in range(25)]:
        queue("ChangeMessageVisibilityBatch", *handles(messages, VisibilityTimeout=0))
    queue.send("good", DelaySeconds=1)
    same(bodies(queue.receive(WaitTimeSeconds=20)), ["good"])
    same((queue.depth(), dead.depth()), ((0, 1, 0), (250, 0, 0)))


# --- Long polling ---------------------------------------------------------------------------------

def begin_poll(server, queue, waiting=1, **members):
    client = server.client(protocol=3)
    client.send(*queue.request("ReceiveMessage", **members))
    wait_until_blocked(queue.client, waiting)
    return client


def end_poll(client):
    with client:
        return plain(client.read()).get("Messages", [])


def test_a_waiting_receive_wakes_when_a_message_becomes_available(server, r3):
    """A receive that is not woken also finds the message, but only after its 20 seconds."""
    dead = Queue(r3, True, ReceiveMessageWaitTimeSeconds=20)
    queue = Queue(r3, True, ReceiveMessageWaitTimeSeconds=20, RedrivePolicy=redrive(dead.name, 2))

    def wakes(target, body, cause):
        client = begin_poll(server, target)
        cause()
        wait_for(lambda: target.depth()[1] == 1, 19, "the receipt")
        [message] = end_poll(client)
        same(message["Body"], body)
        return message
    first = wakes(queue, "a", lambda: queue.send("a", "g"))
    queue.send("b", "g")
    second = wakes(queue, "b", lambda: queue.delete(first))
    queue.hide(wakes(queue, "b", lambda: queue.hide(second, 0)), 0)
    wakes(dead, "b", lambda: queue.receive(WaitTimeSeconds=0))
    with begin_poll(server, queue) as client:
        queue("DeleteQueue")
        is_error(client.read(), "SQS QueueDoesNotExist …")


def test_a_receive_takes_no_message_at_its_timeout_if_its_user_has_lost_the_permission(server, r3):
    queue = Queue(r3)
    same(r3("ACL", "SETUSER", "late", "reset", "on", "nopass", "+@all", "~*"), b"OK")
    with server.client(protocol=3) as late:
        late("AUTH", "late", "any")
        number = late("CLIENT", "ID")
        late.send(*queue.request("ReceiveMessage", WaitTimeSeconds=20))
        wait_until_blocked(r3, 1)
        same(r3("ACL", "SETUSER", "late", "resetkeys"), b"OK")
        r3.pipeline(("CLIENT", "UNBLOCK", number), queue.request("SendMessage", MessageBody="m"))
        is_error(late.read(), "NOPERM …")
    same(queue.depth(), (1, 0, 0))


def test_waiting_receives_get_a_message_in_turn_and_a_closed_one_takes_none():
    with Server() as server, server.client(protocol=3) as r3:
        queue = Queue(r3)
        members = {"WaitTimeSeconds": 20, "VisibilityTimeout": 1, "AttributeNames": ["All"]}
        begin_poll(server, queue, **members).close()
        wait_until_blocked(r3, 0)
        clients = [begin_poll(server, queue, count, **members) for count in (1, 2)]
        queue.send("x", DelaySeconds=1)
        found = [end_poll(client)[0]["Attributes"] for client in clients]
        same([attributes["ApproximateReceiveCount"] for attributes in found], ["1", "2"])
        sent_ms = int(found[0]["SentTimestamp"])
        assert int(found[0]["ApproximateFirstReceiveTimestamp"]) >= sent_ms + 1000
        visible_ms = queue("PeekMessages")["Messages"][0]["VisibleTimestamp"]
        assert visible_ms >= sent_ms + 3000


def test_a_receive_in_a_transaction_or_script_does_not_wait(r3):
    queue = Queue(r3, ReceiveMessageWaitTimeSeconds=20)
    receive = queue.request("ReceiveMessage")
    replies = plain(r3.pipeline(("MULTI",), receive, queue.request("SendMessage", MessageBody="x"),
                                receive, ("EXEC",))[-1])
    same((replies[0], bodies(replies[2]["Messages"])), ({}, ["x"]))
    same(r3("EVAL", "return #redis.call(unpack(ARGV))", 0, *receive), 0)


# --- Looking at messages --------------------------------------------------------------------------

def test_peeking_shows_the_oldest_messages_and_changes_nothing(r3):
    queue = Queue(r3)
    same(queue("PeekMessages"), {})
    queue.send("first")
    queue.receive()
    queue.send("größer", DelaySeconds=900)
    queue.send("third")
    shown = queue("PeekMessages", MaxBodySize=3)["Messages"]
    same([(m["State"], m["Body"], m["BodySize"]) for m in shown],
         [("in-flight", "fir", 5), ("delayed", "gr", 8), ("visible", "thi", 5)])
    same(bodies(queue("PeekMessages", Offset=1, MaxNumberOfMessages=1)["Messages"]), ["größer"])
    same((queue("PeekMessages", Offset=2**63 - 1), queue.depth()), ({}, (1, 1, 1)))
