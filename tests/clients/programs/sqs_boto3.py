"""For sqs_sdks_test.py: the 20 actions that the boto3 of Debian 12 knows. sqs.mjs has all 23."""

import json
import os
import urllib.request

import boto3

sqs = boto3.client("sqs", endpoint_url=os.environ["ENDPOINT"])
used = set()
sqs.meta.events.register("before-call", lambda model, **_: used.add(model.name))


def fails(error, function, **members):
    try:
        function(**members)
    except error as found:
        return found.response
    raise AssertionError(f"no {error.__name__}")


def attribute(url, name):
    return sqs.get_queue_attributes(QueueUrl=url, AttributeNames=[name])["Attributes"][name]


dead = sqs.create_queue(QueueName="dead.fifo", Attributes={"FifoQueue": "true"},
                        tags={})["QueueUrl"]
url = sqs.create_queue(QueueName="jobs.fifo", tags={"a": "1"},
                       Attributes={"FifoQueue": "true",
                                   "ContentBasedDeduplication": "true"})["QueueUrl"]
assert sqs.get_queue_url(QueueName="jobs.fifo")["QueueUrl"] == url
pages = sqs.get_paginator("list_queues").paginate(PaginationConfig={"PageSize": 1})
assert [one for page in pages for one in page.get("QueueUrls", [])] == [dead, url]
policy = {"deadLetterTargetArn": attribute(dead, "QueueArn"), "maxReceiveCount": 5}
sqs.set_queue_attributes(QueueUrl=url, Attributes={"RedrivePolicy": json.dumps(policy)})
assert sqs.list_dead_letter_source_queues(QueueUrl=dead)["queueUrls"] == [url]
sqs.tag_queue(QueueUrl=url, Tags={"b": "2"})
sqs.untag_queue(QueueUrl=url, TagKeys=["a"])
assert sqs.list_queue_tags(QueueUrl=url)["Tags"] == {"b": "2"}
sqs.add_permission(QueueUrl=url, Label="l", AWSAccountIds=["111122223333"], Actions=["*"])
assert json.loads(attribute(url, "Policy"))["Statement"][0]["Sid"] == "l"
sqs.remove_permission(QueueUrl=url, Label="l")

attributes = {"b": {"DataType": "Binary", "BinaryValue": b"\0\xff"}}
sqs.send_message(QueueUrl=url, MessageBody="\xe9 <1>\r\n", MessageGroupId="g",
                 MessageAttributes=attributes)
entries = [{"Id": "a", "MessageBody": "2", "MessageGroupId": "g"},
           {"Id": "b", "MessageBody": "\0", "MessageGroupId": "g"}]
sent = sqs.send_message_batch(QueueUrl=url, Entries=entries)
assert (sent["Successful"][0]["Id"], sent["Failed"][0]["SenderFault"]) == ("a", True), sent
first, second = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, VisibilityTimeout=600,
                                    AttributeNames=[], MessageAttributeNames=["All"])["Messages"]
assert (first["Body"], first["MessageAttributes"], second["Body"]) == ("\xe9 <1>\r\n", attributes,
                                                                       "2")
entry = {"Id": "a", "ReceiptHandle": second["ReceiptHandle"]}
sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=first["ReceiptHandle"],
                              VisibilityTimeout=500)
changes = [{**entry, "VisibilityTimeout": 500}]
assert sqs.change_message_visibility_batch(QueueUrl=url, Entries=changes)["Successful"]
sqs.delete_message(QueueUrl=url, ReceiptHandle=first["ReceiptHandle"])
assert sqs.delete_message_batch(QueueUrl=url, Entries=[entry])["Successful"] == [{"Id": "a"}]
assert "Messages" not in sqs.receive_message(QueueUrl=url)

if sqs.meta.service_model.protocol == "query":  # With JSON, the URL of boto3 names no action.
    presigned = sqs.generate_presigned_url("send_message", HttpMethod="GET", Params={
        "QueueUrl": url, "MessageBody": "a b+c/~", "MessageGroupId": "g"})
    assert b"<SequenceNumber>" in urllib.request.urlopen(presigned).read()
sqs.purge_queue(QueueUrl=url)
refusal = fails(sqs.exceptions.PurgeQueueInProgress, sqs.purge_queue,
                QueueUrl=url)["ResponseMetadata"]
assert refusal["HTTPStatusCode"] == 403 and refusal["RequestId"], refusal
fails(sqs.exceptions.EmptyBatchRequest, sqs.send_message_batch, QueueUrl=url, Entries=[])
sqs.delete_queue(QueueUrl=url)
fails(sqs.exceptions.QueueDoesNotExist, sqs.get_queue_url, QueueName="jobs.fifo")
known = {name for name in sqs.meta.service_model.operation_names if "MoveTask" not in name}
assert used == known, used
