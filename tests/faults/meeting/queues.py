"""Draws the arguments of SQS, whose members depend on each other, and reads the state of queues."""

import json

from resp import Error

from . import values

ARN = "arn:aws:sqs:us-east-1:000000000000:"
NAMES = ["jobs", "dead", "jobs.fifo", "dead.fifo"]
COUNTS = (b"ApproximateNumberOfMessages", b"ApproximateNumberOfMessagesNotVisible",
          b"ApproximateNumberOfMessagesDelayed")


def attributes(d, name):
    target = "dead.fifo" if name.endswith(".fifo") else "dead"
    redrive = json.dumps({"deadLetterTargetArn": ARN + target, "maxReceiveCount": d.one([1, 2])})
    return ["Attributes", *d.one([("VisibilityTimeout", d.one([0, 1, 600])), ("Policy", "{}"),
                                  ("DelaySeconds", d.one([0, 0, 1])), ("RedrivePolicy", redrive),
                                  ("RedrivePolicy", redrive)])]


def message(d, name):
    body = "m" * d.one([1, 100, 20_000]) if d.chance(0.1) else f"m{d.random.randrange(10 ** 6)}"
    has_group = name.endswith(".fifo") or d.chance(0.3)
    return ["MessageBody", body, *(["MessageGroupId", d.one("abc")] if has_group else []),
            *(["MessageAttributes", "a", "Number", 1, ""] if d.chance(0.3) else [])]


def receipt(d, name):
    return ["ReceiptHandle", values.remembered(f"ReceiptHandle {name}")(d)]


def visibility(d, name):
    return [*receipt(d, name), "VisibilityTimeout", d.one([0, 1, 600])]


def batch(entry):
    return lambda d, name: [word for number in range(d.repeats)
                            for word in ("Entries", "Id", number, *entry(d, name))]


def fixed(*words):
    return lambda d, name: list(words)


MEMBERS = {
    "createqueue": lambda d, name: ["Attributes", "FifoQueue", "true", "Attributes",
                                    "ContentBasedDeduplication", "true"] * name.endswith(".fifo"),
    "getqueueattributes": fixed("AttributeNames", "All"),
    "setqueueattributes": attributes,
    "tagqueue": lambda d, name: ["Tags", d.one("abc"), values.word(d)],
    "untagqueue": fixed("TagKeys", "a"),
    "addpermission": lambda d, name: ["Label", d.one("ab"), "AWSAccountIds", "1" * 12,
                                      "Actions", "*"],
    "removepermission": fixed("Label", "a"),
    "sendmessage": message,
    "sendmessagebatch": batch(message),
    "receivemessage": lambda d, name: ["MaxNumberOfMessages", d.one([1, 10]),
                                       "WaitTimeSeconds", int(d.chance(0.05)),
                                       "InvocationId", d.random.randrange(1000)],
    "deletemessage": receipt,
    "deletemessagebatch": batch(receipt),
    "changemessagevisibility": visibility,
    "changemessagevisibilitybatch": batch(visibility),
}

WITHOUT_QUEUE = {
    "help": fixed(),
    "listqueues": fixed("MaxResults", 3),
    "startmessagemovetask": lambda d, name: ["SourceArn", ARN + name.replace("jobs", "dead"),
                                             "MaxNumberOfMessagesPerSecond", d.one([1, 500])],
    "listmessagemovetasks": lambda d, name: ["SourceArn", ARN + name],
    "cancelmessagemovetask": lambda d, name: ["TaskHandle", values.remembered("TaskHandle")(d)],
}


def arguments(d):
    """A deleted queue cannot be created again for a minute, so most deletions name another one."""
    action, name = d.command.name.split("|")[1], d.one(NAMES)
    if action in ("createqueue", "deletequeue") and d.chance(0.3 if action[0] == "c" else 0.98):
        name = f"other-{d.random.randrange(5)}"
    if action in WITHOUT_QUEUE:
        words = WITHOUT_QUEUE[action](d, name)
    else:
        words = [name, *MEMBERS.get(action, fixed())(d, name)]
    if words and d.is_extreme():
        words[d.random.randrange(len(words))] = values.word(d)
    return words


def remember(memories, request, reply):
    """Keeps the handles of a reply, which is a map in RESP3 and a list in RESP2."""
    words = list(flatten(reply))
    for member, value in zip(words, words[1:]):
        if member == b"TaskHandle":
            memories["TaskHandle"].append(value)
        elif member == b"ReceiptHandle":
            memories[f"ReceiptHandle {request[2].decode()}"].append(value)


def flatten(reply):
    if isinstance(reply, (list, tuple)):
        for part in reply:
            yield from flatten(part)
    else:
        yield reply


def read_state(wire):
    """The attributes of each queue and the number of all messages, which a running move task does
    not change. None after an error."""
    listed = wire.ask("SQS", "ListQueues")
    if isinstance(listed, Error):
        return {} if b"memory-only is yes" in listed else None
    names = list(flatten(listed))[1:]
    reads = [["SQS", "GetQueueAttributes", name, "AttributeNames", "All"] for name in names]
    replies = wire.exchange([["MULTI"], *reads, ["EXEC"]])[-1]
    if isinstance(replies, Error) or any(isinstance(reply, Error) for reply in replies):
        return None
    state, total = {}, 0
    for name, reply in zip(names, replies):
        words = list(flatten(reply))[1:]
        found = dict(zip(words[::2], words[1::2]))
        total += sum(int(found.pop(count)) for count in COUNTS)
        state["queue", name] = tuple(found.items())
    return state | {("queues", b"messages"): total}
