/* Parses and verifies changed requests of S3. The samples were signed by botocore, with both
 * versions of signatures and both styles of address. A changed request may be accepted only if it
 * still has the signed object, action and headers. */
#include "base/http/parser.h"
#include "changed_sample.h"
#include "server/s3/actions.h"
#include "server/s3/errors.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SIGNED_AT_S = 1706702400 };

static const char *const SAMPLES[] = {
    "PUT /one/a%20b?tagging HTTP/1.1\r\nHost: h\r\nx-amz-meta-m: v\r\n"
    "X-Amz-Date: 20240131T120000Z\r\nX-Amz-Content-SHA256: "
    "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\r\n"
    "Authorization: AWS4-HMAC-SHA256 Credential=id/20240131/r/s3/aws4_request, "
    "SignedHeaders=host;x-amz-content-sha256;x-amz-date;x-amz-meta-m, "
    "Signature=6330afdbad994641e531413074c3892e6da835efdc537ce2b8ca5c1f6e72d5d9\r\n"
    "x-amzmeta-n: unsigned\r\n\r\n",
    "PUT /a%20b?tagging=&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=id%2F20240131%2Fr%2Fs3"
    "%2Faws4_request&X-Amz-Date=20240131T120000Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host%3Bx-amz-"
    "meta-m&X-Amz-Signature=a070038a3c7e3ff6c9ed48e69f74d85cbf0f2e2fa50be03648369c9b344ac793"
    " HTTP/1.1\r\nHost: one.localhost\r\nx-amz-meta-m: v\r\nx-amzmeta-n: unsigned\r\n\r\n",
    "PUT /one/a%20b?tagging&AWSAccessKeyId=id&Signature=HGusEPnKh1MbfQAluAA%2BZ90Ujmw%3D"
    "&x-amz-meta-m=v&Expires=1706702460 HTTP/1.1\r\nHost: h\r\nx-amzmeta-n: unsigned\r\n\r\n",
    "PUT /a%20b?tagging&AWSAccessKeyId=id&Signature=HGusEPnKh1MbfQAluAA%2BZ90Ujmw%3D&x-amz-meta-m=v"
    "&Expires=1706702460&x-amzmeta-n=unsigned HTTP/1.1\r\nHost: one.localhost\r\n\r\n",
};

static void check_error(const struct buf *error)
{
    const struct bytes text = bytes_of(error->data, error->size - 1);
    int status = s3_describe_error(aws_translate_error(text, "S3"), (struct bytes){0}).status;
    ASSERT(status >= 400 && (status < 500 || status == 501));
}

static bool is_signed(const struct s3_request *request, struct buf *error)
{
    struct aws_signature signature = {0};
    struct aws_signing_key cache = {0};
    struct buf text = {0};
    s3_append_version_2_text(request, false, &text);
    bool is_valid = aws_signature_parse(&signature, request->http, error);
    if (is_valid) {
        struct aws_verifier *verifier = aws_verifier_new();
        struct aws_verification what = {.request = request->http,
                                        .signature = &signature,
                                        .secret = BYTES_LITERAL("other"),
                                        .now_s = SIGNED_AT_S,
                                        .cache = &cache,
                                        .is_before_body = true,
                                        .version_2_text = buf_bytes(&text)};
        ASSERT(!aws_verify(verifier, &what, error));
        what.secret = BYTES_LITERAL("secret");
        what.now_s += AWS_CLOCK_SKEW_S + 1;
        ASSERT(!aws_verify(verifier, &what, error));
        what.now_s = SIGNED_AT_S;
        is_valid = aws_verify(verifier, &what, error);
        aws_verifier_free(verifier);
    }
    aws_signing_key_free(&cache);
    aws_signature_free(&signature);
    buf_free(&text);
    return is_valid;
}

static bool is_accepted(const struct http_request *http)
{
    char domain[] = "localhost";
    const struct config_list domains = {.items = &(char *){domain}, .count = 1};
    const struct s3_action *action = NULL;
    struct s3_request request = {0};
    struct buf error = {0}, headers = {0};
    bool is_valid = s3_request_parse(&request, http, &domains, &error) &&
                    (action = s3_find_action(&request, &error)) != NULL &&
                    s3_check_headers(&request, false, &error) &&
                    attributes_read_headers(&request, &headers, &error) &&
                    is_signed(&request, &error);
    if (is_valid) {
        ASSERT(bytes_equal(request.name, BYTES_LITERAL("one/a b")));
        ASSERT(action->begin == s3_begin_object_tagging);
        ASSERT(bytes_equal(pair_find(buf_bytes(&headers), BYTES_LITERAL("x-amz-meta-m")),
                           BYTES_LITERAL("v")));
        ASSERT(s3_header(&request, "x-amz-meta-n").data == NULL);
    } else {
        check_error(&error);
    }
    s3_request_free(&request);
    buf_free(&error);
    buf_free(&headers);
    return is_valid;
}

static bool check_request(struct bytes bytes)
{
    struct http_parser *parser = http_parser_new(100);
    size_t consumed;
    bool is_valid = http_parse(parser, bytes, &consumed) == HTTP_PARSED_REQUEST &&
                    is_accepted(http_parser_request(parser));
    http_parser_free(parser);
    return is_valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    /* A single change reaches the later checks more often. */
    size_t changes_size = size > SAMPLE_CHANGE_SIZE && size % 2 == 0 ? SAMPLE_CHANGE_SIZE : size;
    for (size_t i = 0; i < COUNT_OF(SAMPLES); i++) {
        struct buf request = change_sample(SAMPLES[i], "/=,;&%-.? 0", bytes_of(data, changes_size));
        bool is_valid = check_request(buf_bytes(&request));
        ASSERT(is_valid || size >= SAMPLE_CHANGE_SIZE);
        buf_free(&request);
    }
    (void)check_request(bytes_of(data, size));
    return 0;
}
