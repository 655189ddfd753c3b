"""The refusals that aws-port makes before a service has the request."""

import pytest

import dynamo
import s3
import sqs
from aws import AwsServer
from quoin import same

pytestmark = pytest.mark.modes(follower=None, shards=None)

# The headers, the status, and the codes of DynamoDB, of both protocols of SQS, and of S3.
REFUSALS = [
    ({"Content-Length": str(17 << 20)}, 413, "RequestEntityTooLargeException",
     "RequestEntityTooLarge", "MaxMessageLengthExceeded"),
    ({"Long": "x" * 17000}, 431, "MalformedHttpRequestException", "MalformedHttpRequest",
     "RequestHeaderSectionTooLarge"),
    ({"Expect": "other"}, 417, "MalformedHttpRequestException", "MalformedHttpRequest",
     "BadRequest"),
    ({"Transfer-Encoding": "chunked"}, 400, "MalformedHttpRequestException", "MalformedHttpRequest",
     "BadRequest"),
]


def refusal(client, headers, *arguments, **options):
    with client:
        request = client.request(*arguments, **options)
        response = client.exchange(request._replace(headers=request.headers | headers))
    error = client.Error(response)
    assert error.message and response.headers["x-amzn-RequestId"]
    return response.status, error.code


def test_a_refusal_has_the_format_of_its_service():
    with AwsServer() as server:
        for headers, status, of_tables, of_queues, of_objects in REFUSALS:
            same(refusal(dynamo.client_of(server), headers, "ListTables"), (status, of_tables))
            for protocol in ("json", "query"):
                same(refusal(sqs.client_of(server, protocol=protocol), headers, "ListQueues"),
                     (status, of_queues))
            same(refusal(s3.client_of(server), headers, "POST", "files", b"<a/>",
                         query={"delete": ""}), (status, of_objects))
