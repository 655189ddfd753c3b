/* Parses and verifies the signatures of changed requests. The two samples were signed by botocore.
 * A changed request may be accepted only if it still has the signed content. */
#include "changed_sample.h"
#include "base/http/parser.h"
#include "server/aws/errors.h"
#include "server/aws/signature.h"
#include "server/sqs/errors.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SIGNED_AT_S = 1706702400 };

static const char *const samples[] = {
    "POST /0/q?b=%20&a=1 HTTP/1.1\r\nHost: h\r\nX-Amz-Date: 20240131T120000Z\r\nAuthorization: "
    "AWS4-HMAC-SHA256 Credential=id/20240131/r/sqs/aws4_request, SignedHeaders=host;x-amz-"
    "date, Signature=c4ed3c550b865e059b7f6a4ae014a529da9783497bd3e9589718db221d383c44"
    "\r\nContent-Length: 4\r\n\r\nbody",
    "GET "
    "/0/q?b=%20&a=1&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=id%2F20240131%2Fr%2F"
    "sqs%2Faws4_request&X-Amz-Date=20240131T120000Z&X-Amz-Expires=60&X-Amz-SignedHeaders=h"
    "ost&X-Amz-Signature=255acb9e74d81e638b7098f7dc2fdfe316a7317a38866eff97f1d5bd9857bb49"
    " HTTP/1.1\r\nHost: h\r\n\r\n",
};

static bool is_accepted(const struct http_request *request)
{
    struct aws_signature signature = {0};
    struct aws_signing_key cache = {0};
    struct buf error = {0};
    bool is_valid = aws_signature_parse(&signature, request, &error);
    if (is_valid) {
        struct aws_verifier *verifier = aws_verifier_new();
        struct aws_verification what = {.request = request,
                                        .signature = &signature,
                                        .secret = BYTES_LITERAL("other"),
                                        .now_s = SIGNED_AT_S,
                                        .cache = &cache};
        ASSERT(!aws_verify(verifier, &what, &error));
        what.secret = BYTES_LITERAL("secret");
        is_valid = aws_verify(verifier, &what, &error);
        aws_verifier_free(verifier);
    }
    ASSERT(is_valid ||
           sqs_find_error(aws_translate_error(buf_bytes(&error), "SQS").name)->status < 500);
    ASSERT(!is_valid || signature.time_s == SIGNED_AT_S);
    aws_signing_key_free(&cache);
    aws_signature_free(&signature);
    buf_free(&error);
    return is_valid;
}

static bool check_request(struct bytes bytes)
{
    struct http_parser *parser = http_parser_new(100);
    size_t consumed;
    bool is_valid = http_parse(parser, bytes, &consumed) == HTTP_PARSED_REQUEST &&
                    is_accepted(http_parser_request(parser));
    if (is_valid) {
        const struct http_request *request = http_parser_request(parser);
        ASSERT(bytes_equal(request->host, BYTES_LITERAL("h")));
        ASSERT(bytes_equal(request->body,
                           bytes_of_string(strcmp(request->method, "GET") == 0 ? "" : "body")));
    }
    http_parser_free(parser);
    return is_valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    /* A single change reaches the later checks more often. */
    size_t changes_size = size > SAMPLE_CHANGE_SIZE && size % 2 == 0 ? SAMPLE_CHANGE_SIZE : size;
    for (size_t i = 0; i < COUNT_OF(samples); i++) {
        struct buf request = change_sample(samples[i], "/=,;&% 0T", bytes_of(data, changes_size));
        bool is_valid = check_request(buf_bytes(&request));
        ASSERT(is_valid || size >= SAMPLE_CHANGE_SIZE);
        buf_free(&request);
    }
    (void)check_request(bytes_of(data, size));
    return 0;
}
