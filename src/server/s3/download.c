/* GetObject and HeadObject. The head of the response waits for the first bytes, so that their error
 * still gets a status. A download reads one piece ahead. */
#include "base/http/connection.h"
#include "base/util/mem.h"
#include "commands/s3/actions.h"
#include "server/s3/actions.h"
#include "server/s3/source.h"

struct download {
    struct source source;
    uint64_t size;            /* of the body of the response */
    struct buf current, next; /* The bytes end at source.at. */
    size_t sent;              /* of `current` */
};

static bool is_head(const struct exchange *x)
{
    return strcmp(x->action->method, "HEAD") == 0;
}

static bool replaces_headers(const struct exchange *x)
{
    bool replaces = false;
    for (size_t i = 0; i < s3_count_parameters(&x->request); i++)
        replaces |= s3_has_prefix(s3_parameter_at(&x->request, i).name, "response-");
    return replaces;
}

static bool read_object(struct exchange *x, reply_fn *handle_reply)
{
    exchange_begin_command(x, is_head(x) ? "headobject" : "getobject", x->request.name,
                           COMMAND_PLAIN);
    return exchange_send_command(x, handle_reply);
}

static bool read_writable_object(struct exchange *x, struct bytes reply)
{
    (void)reply;
    return read_object(x, NULL);
}

/* Anybody could otherwise have a public object served as HTML. But a client without a known key may
 * choose the headers of an object that it could replace. */
static bool check_replaced_headers(struct exchange *x, struct bytes reply)
{
    if (aws_client_is_verified(x->start.client))
        return s3_reply_download(x, reply);
    exchange_begin_command(x, "checkwrite", x->request.name, COMMAND_PLAIN);
    exchange_add(x, BYTES_LITERAL(""));
    return exchange_send_command(x, read_writable_object);
}

bool s3_begin_download(struct exchange *x)
{
    uint64_t number = 1;
    if (!s3_parse_count(exchange_parameter(x, "partNumber"), "partNumber", UINT64_MAX, &number,
                        &x->error))
        return false;
    if (number == 0 || number > S3_PARTS_MAX)
        return exchange_fail(x, "InvalidArgument",
                             "Part number must be an integer between 1 and 10000, inclusive");
    if (exchange_parameter(x, "partNumber").data != NULL &&
        exchange_header(x, "range").data != NULL)
        return exchange_fail(x, "InvalidRequest",
                             "Cannot specify both Range header and partNumber query parameter");
    if (!replaces_headers(x))
        return read_object(x, NULL);
    if (exchange_header(x, "authorization").data == NULL &&
        exchange_header(x, "x-amz-signature").data == NULL &&
        exchange_parameter(x, "Signature").data == NULL)
        return exchange_fail(x, "InvalidRequest", "The parameters response-* need a signature.");
    return read_object(x, check_replaced_headers);
}

/* ---- sending ---- */

/* Returns how many of the bytes the socket has taken. */
static size_t send_bytes(struct exchange *x, struct bytes bytes)
{
    const struct download *download = x->flow;
    size_t sent = 0;
    if (x->is_blocked)
        return 0;
    if (!x->is_streamed)
        exchange_begin_stream(x, download->size);
    enum http_flow flow = http_send(x->start.connection, bytes, &sent);
    x->is_blocked = flow == HTTP_FLOW_WAITS;
    if (flow != HTTP_FLOW_OK && flow != HTTP_FLOW_WAITS)
        (void)exchange_fail(x, "RequestTimeout", "The connection is lost.");
    return sent;
}

static void add_bytes(struct exchange *x, struct bytes bytes)
{
    struct download *download = x->flow;
    if (bytes.size > 0 && download->current.size == 0)
        buf_append(&download->current, bytes_skip(bytes, send_bytes(x, bytes)));
    else
        buf_append(&download->next, bytes);
}

static bool take_piece(struct exchange *x, struct bytes reply)
{
    struct download *download = x->flow;
    struct bytes bytes;
    transfer_release_permit(&x->transfer);
    if (!source_take_reply(&download->source, reply, &bytes))
        return false;
    add_bytes(x, bytes);
    return true;
}

static void send_buffers(struct exchange *x, struct download *download)
{
    while (download->current.size > 0 && !x->is_blocked && !exchange_has_failed(x)) {
        download->sent += send_bytes(x, buf_bytes_from(&download->current, download->sent));
        if (download->sent < download->current.size)
            return;
        buf_free(&download->current);
        download->current = download->next;
        download->next = (struct buf){0};
        download->sent = 0;
    }
}

static void shed_buffers(struct download *download)
{
    download->source.at -= download->current.size - download->sent + download->next.size;
    download->sent = 0;
    buf_free(&download->current);
    buf_free(&download->next);
}

/* A client that has received nothing of the former object can still get the new one. */
static void begin_again_if_replaced(struct exchange *x, struct download *download)
{
    if (x->is_streamed || !source_forgive_replacement(x))
        return;
    source_free(&download->source);
    download->source = (struct source){0};
    buf_clear(&x->headers);
    x->status = 200;
    (void)read_object(x, NULL);
}

static bool advance(struct exchange *x)
{
    struct download *download = x->flow;
    struct source *source = &download->source;
    send_buffers(x, download);
    if (x->transfer.must_shed)
        shed_buffers(download);
    x->transfer.must_shed = false;
    if (x->is_streamed && download->current.size == 0 && source->at < source->end)
        (void)send_bytes(x, (struct bytes){0}); /* reports a client that has gone */
    bool has_room = download->current.size == 0
                        ? !x->is_blocked
                        : download->next.size == 0 && transfer_may_read_ahead(&x->transfer);
    if (!x->has_command && has_room && source->at < source->end && !exchange_has_failed(x))
        source_request(source, x, take_piece);
    else if (!x->has_command)
        transfer_release_permit(&x->transfer);
    begin_again_if_replaced(x, download);
    exchange_set_memory(x, download->current.capacity + download->next.capacity, 0);
    return !x->has_command &&
           (exchange_has_failed(x) || (source->at == source->end && download->current.size == 0));
}

static void free_download(void *flow)
{
    struct download *download = flow;
    source_free(&download->source);
    buf_free(&download->current);
    buf_free(&download->next);
    mem_free(download);
}

/* ---- what is sent ---- */

/* A number beyond any object becomes the highest one. */
static bool parse_position(struct bytes digits, uint64_t *position)
{
    *position = 0;
    for (size_t i = 0; i < digits.size; i++) {
        if (digits.data[i] < '0' || digits.data[i] > '9')
            return false;
        *position =
            *position > S3_OBJECT_SIZE_MAX ? *position : 10 * *position + (digits.data[i] - '0');
    }
    return digits.size > 0;
}

/* Like Amazon, this ignores a header that is not one valid range. */
static bool select_range(struct exchange *x, struct source *source)
{
    struct bytes text = exchange_header(x, "range"), unit = bytes_take_until(&text, '=');
    struct bytes last_text = text, first_text = bytes_take_until(&last_text, '-');
    uint64_t size = source->record.size, first, last;
    bool has_first = parse_position(first_text, &first),
         has_last = parse_position(last_text, &last);
    if (!bytes_is_word(unit, "bytes") || first_text.size == text.size ||
        has_first != (first_text.size > 0) || has_last != (last_text.size > 0) ||
        (has_first ? has_last && last < first : !has_last) ||
        !attributes_permit_range(&x->request, &source->record))
        return true;
    source->at = has_first ? first : last < size ? size - last : 0;
    source->end = has_first && has_last && last < size ? last + 1 : size;
    x->status = 206;
    if (source->at < source->end)
        return true;
    buf_printf(&x->headers, "Content-Range: bytes */%llu\r\n", (unsigned long long)size);
    xml_put_text(&x->error_details, "RangeRequested", exchange_header(x, "range"));
    xml_put_number(&x->error_details, "ActualObjectSize", size);
    return exchange_fail(x, "InvalidRange", "");
}

/* An object of one request is its own part 1. */
static bool select_part(struct exchange *x, struct source *source, struct checksum *checksum)
{
    const struct s3_record *record = &source->record;
    uint64_t number = 1;
    if (!s3_parse_count(exchange_parameter(x, "partNumber"), "partNumber", UINT64_MAX, &number,
                        &x->error))
        return false;
    if (number > (record_is_multipart(record) ? part_count(record->parts) : 1))
        return exchange_fail(x, "InvalidPartNumber", "");
    if (record_is_multipart(record)) {
        for (size_t i = 0; i + 1 < number; i++)
            source->at += part_at(record->parts, i).size;
        const struct s3_part part = part_at(record->parts, (size_t)number - 1);
        source->end = source->at + part.size;
        *checksum = part.checksum;
        header_append_number(&x->headers, "x-amz-mp-parts-count", part_count(record->parts));
    }
    x->status = source->at < source->end ? 206 : 200;
    return source->end <= record->size;
}

static bool describe_content(struct exchange *x, struct source *source)
{
    const struct s3_record *record = &source->record;
    struct checksum checksum = record->checksum;
    bool is_part = exchange_parameter(x, "partNumber").data != NULL;
    if (is_part ? !select_part(x, source, &checksum) : !select_range(x, source))
        return false;
    attributes_append_validators(&x->headers, record);
    attributes_append_headers(&x->headers, &x->request, record, false);
    header_append_string(&x->headers, "Accept-Ranges", "bytes");
    exchange_note_encryption(x);
    if (x->status == 206)
        buf_printf(&x->headers, "Content-Range: bytes %llu-%llu/%llu\r\n",
                   (unsigned long long)source->at, (unsigned long long)source->end - 1,
                   (unsigned long long)record->size);
    if (bytes_is_word(exchange_header(x, "x-amz-checksum-mode"), "enabled") &&
        checksum.algorithm != CHECKSUM_NONE && (is_part || x->status == 200)) {
        attributes_append_checksum(&x->headers, &checksum, part_count(record->parts));
        header_append_string(&x->headers, "x-amz-checksum-type",
                             checksum_type_name(record->checksum.is_composite));
    }
    return true;
}

bool s3_reply_download(struct exchange *x, struct bytes reply)
{
    static const struct flow_functions functions = {advance, free_download};
    if (x->flow == NULL)
        exchange_begin_flow(x, &functions, mem_zero(sizeof(struct download)));
    struct download *download = x->flow;
    struct source *source = &download->source;
    struct bytes whole;
    if (!source_open(source, x->request.name, reply, &whole))
        return false;
    enum verdict verdict = attributes_judge_conditions(&x->request, "", &source->record);
    if (verdict == CONDITIONS_FAIL)
        return exchange_fail_condition(x, "", verdict);
    if (verdict == NOT_MODIFIED) {
        x->status = 304;
        attributes_append_validators(&x->headers, &source->record);
        attributes_append_headers(&x->headers, &x->request, &source->record, true);
        source->at = source->end;
        return true;
    }
    if (!describe_content(x, source))
        return false;
    download->size = source->end - source->at;
    if (is_head(x) || download->size == 0) {
        exchange_begin_stream(x, download->size);
        source->at = source->end;
    } else if (whole.size > 0 && source->record.parts.size == 0) {
        /* These bytes cannot be shed, because they have no piece that could be read again. */
        buf_append(&x->out, source_take_from_whole(source, whole));
        x->has_own_type = true;
    } else {
        add_bytes(x, source_take_from_whole(source, whole));
    }
    return true;
}
