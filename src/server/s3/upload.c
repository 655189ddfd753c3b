/* PutObject and UploadPart, whose bytes come from the body, and their copies, whose bytes come from
 * another object.
 *
 *   body or source --> overflow --> filling --> piece --+--> its digests, on a helper thread
 *                                                       +--> WRITEPIECE
 *
 * The last piece is digested first, and then goes with the command that makes the object or the
 * part visible. So a body of up to one piece needs one log entry. */
#include "base/codec/fields.h"
#include "base/http/connection.h"
#include "base/os/random.h"
#include "base/os/worker.h"
#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "commands/s3/actions.h"
#include "server/s3/actions.h"
#include "server/s3/source.h"

/* A slow client must not let the pieces that are stored already pass their deadline. */
enum { STORE_EVERY_US = 60 * 1000 * 1000 };

enum upload_state { PREPARING, OPENING_SOURCE, RUNNING, COMMITTING, COMMITTED };

struct upload {
    struct exchange *x;
    enum upload_state state;
    uint8_t id[S3_ID_SIZE];
    uint64_t part_number; /* 0: it is a whole object */
    struct buf headers, tags;
    struct buf source_name;  /* empty: it is no copy */
    struct buf copy_request; /* what a copy asks for, whatever its source has */
    struct source source;

    bool has_all_input;
    struct buf filling;  /* never passes the end of its piece */
    struct buf overflow; /* what follows a full `filling` */
    struct buf piece;
    uint64_t offset; /* of `piece` in the whole content */
    enum { PIECE_NONE, PIECE_READY, PIECE_SENT, PIECE_STORED } piece_state;
    bool is_last, has_stored_pieces;
    struct job digest_job;
    bool is_digesting;
};

static bool is_copy(const struct upload *upload)
{
    return upload->source_name.size > 0;
}

/* ---- input ---- */

static size_t room_of_filling(const struct upload *upload)
{
    return S3_PIECE_SIZE - (upload->offset + upload->piece.size) % S3_PIECE_SIZE -
           upload->filling.size;
}

static void move_overflow(struct upload *upload)
{
    size_t size = upload->overflow.size < room_of_filling(upload) ? upload->overflow.size
                                                                  : room_of_filling(upload);
    if (size == 0)
        return;
    buf_append(&upload->filling, bytes_of(upload->overflow.data, size));
    buf_consume(&upload->overflow, size);
    if (upload->overflow.size == 0)
        buf_free(&upload->overflow);
}

static bool add_input(struct upload *upload, struct bytes input)
{
    struct exchange *x = upload->x;
    bool fits = upload->overflow.size == 0 && input.size <= room_of_filling(upload);
    bool is_valid =
        body_decode(&x->body, input, fits ? &upload->filling : &upload->overflow, &x->error);
    move_overflow(upload);
    return is_valid;
}

static bool wants_input(struct upload *upload)
{
    struct exchange *x = upload->x;
    return !upload->has_all_input && upload->overflow.size == 0 && !exchange_has_failed(x) &&
           !x->transfer.must_shed && transfer_may_receive(&x->transfer);
}

static void receive_body(struct upload *upload)
{
    struct exchange *x = upload->x;
    while (!x->is_blocked && wants_input(upload)) {
        struct bytes part;
        enum http_flow flow = http_receive(x->start.connection, &part);
        x->is_blocked = flow == HTTP_FLOW_WAITS;
        upload->has_all_input = flow == HTTP_FLOW_ENDED;
        if (flow == HTTP_FLOW_LATE)
            (void)exchange_fail(x, "RequestTimeout", "The client has sent nothing for too long.");
        else if (flow == HTTP_FLOW_BROKEN)
            (void)exchange_fail(x, "IncompleteBody",
                                "The body ends too early, or is not valid HTTP.");
        else
            (void)add_input(upload, part);
    }
}

static bool take_source_piece(struct exchange *x, struct bytes reply)
{
    struct upload *upload = x->flow;
    struct bytes bytes;
    transfer_release_permit(&x->transfer);
    bool is_valid = source_take_reply(&upload->source, reply, &bytes) && add_input(upload, bytes);
    upload->has_all_input = upload->source.at == upload->source.end;
    return is_valid;
}

/* ---- pieces ---- */

static void run_digest_job(struct job *job)
{
    struct upload *upload = CONTAINER_OF(job, struct upload, digest_job);
    body_digest(&upload->x->body, buf_bytes(&upload->piece));
}

static void wake_upload(struct upload *upload)
{
    transfer_wake(&upload->x->transfer);
    transfers_run(&upload->x->port->transfers);
}

static void end_digest_job(struct job *job)
{
    struct upload *upload = CONTAINER_OF(job, struct upload, digest_job);
    upload->is_digesting = false;
    wake_upload(upload);
}

/* Returns false if `filling` should grow further. */
static bool begin_piece(struct upload *upload)
{
    struct exchange *x = upload->x;
    upload->is_last = upload->has_all_input && upload->overflow.size == 0;
    bool is_due = upload->is_last || upload->overflow.size > 0 ||
                  (x->transfer.must_shed && upload->filling.size > 0);
    if (is_due || upload->filling.size == 0)
        x->transfer.must_shed = false;
    if (!is_due)
        return false;
    upload->piece = upload->filling;
    upload->filling = (struct buf){0};
    upload->piece_state = PIECE_READY;
    move_overflow(upload);
    upload->digest_job = (struct job){.run = run_digest_job, .done = end_digest_job};
    upload->is_digesting =
        upload->piece.size > S3_INLINE_MAX && worker_submit(x->port->worker, &upload->digest_job);
    if (!upload->is_digesting)
        run_digest_job(&upload->digest_job);
    return true;
}

static void store_early(void *state)
{
    struct upload *upload = state;
    upload->x->transfer.must_shed = true;
    http_watch_timeout(upload->x->start.connection, STORE_EVERY_US, store_early, upload);
    wake_upload(upload);
}

static bool end_piece(struct exchange *x, struct bytes reply)
{
    (void)reply;
    struct upload *upload = x->flow;
    transfer_release_permit(&x->transfer);
    upload->piece_state = PIECE_STORED;
    http_watch_timeout(x->start.connection, STORE_EVERY_US, store_early, upload);
    return true;
}

static void add_piece(struct upload *upload)
{
    exchange_add(upload->x, bytes_of(upload->id, S3_ID_SIZE));
    exchange_add_number(upload->x, (int64_t)upload->offset);
    exchange_add(upload->x, buf_bytes(&upload->piece));
    upload->piece_state = PIECE_SENT;
}

static void write_piece(struct upload *upload)
{
    exchange_begin_command(upload->x, "writepiece", upload->x->request.name, COMMAND_PLAIN);
    add_piece(upload);
    upload->has_stored_pieces = true;
    (void)exchange_send_command(upload->x, end_piece);
}

/* ---- the last piece ---- */

static bool end_put(struct exchange *x, struct bytes reply)
{
    struct upload *upload = x->flow;
    struct buf etag = {0};
    int64_t time_ms;
    if (!resp_read_integer(&reply, &time_ms))
        return false;
    upload->state = COMMITTED;
    etag_append(&etag, x->body.md5, 0);
    exchange_note_encryption(x);
    header_append(&x->headers, BYTES_LITERAL("ETag"), buf_bytes(&etag));
    attributes_append_checksum(&x->headers, &x->body.checksum, 0);
    if (upload->part_number == 0 && x->body.checksum.algorithm != CHECKSUM_NONE)
        header_append_string(&x->headers, "x-amz-checksum-type", checksum_type_name(false));
    buf_free(&etag);
    return true;
}

/* The reply may be that of an earlier attempt, which has copied other bytes. */
static bool end_copy(struct exchange *x, struct bytes reply)
{
    struct upload *upload = x->flow;
    const char *root = upload->part_number > 0 ? "CopyPartResult" : "CopyObjectResult";
    struct s3_record written;
    struct bytes encoded;
    struct buf etag = {0};
    size_t count;
    int64_t time_ms;
    if (!resp_read_head(&reply, RESP_ARRAY, &count) || !resp_read_integer(&reply, &time_ms) ||
        !resp_read_bulk(&reply, &encoded) || !s3_record_decode(&written, encoded))
        return false;
    upload->state = COMMITTED;
    etag_append(&etag, written.md5, 0);
    exchange_note_encryption(x);
    xml_begin_document(&x->out, root);
    xml_put_time(&x->out, "LastModified", time_ms);
    xml_put_text(&x->out, "ETag", buf_bytes(&etag));
    attributes_put_checksum(&x->out, &written.checksum, 0);
    if (upload->part_number == 0 && written.checksum.algorithm != CHECKSUM_NONE)
        xml_put_string(&x->out, "ChecksumType", checksum_type_name(false));
    xml_close(&x->out, root);
    buf_free(&etag);
    return true;
}

bool s3_add_write_conditions(struct exchange *x)
{
    struct bytes if_match = exchange_header(x, "if-match"),
                 if_none_match = exchange_header(x, "if-none-match");
    if (if_none_match.data != NULL && !bytes_equal(if_none_match, BYTES_LITERAL("*")))
        return exchange_fail(x, "NotImplemented", "If-None-Match of a write must be *.");
    if (exchange_header(x, "if-unmodified-since").data != NULL)
        return exchange_fail(x, "NotImplemented", "A write cannot have If-Unmodified-Since.");
    exchange_add(x, if_match.data != NULL && if_match.size == 0 ? BYTES_LITERAL("\"\"") : if_match);
    exchange_add(x, if_none_match);
    return true;
}

/* Adds all arguments but those of the last piece. */
static bool begin_commit(struct upload *upload, const struct s3_record *record)
{
    struct exchange *x = upload->x;
    exchange_begin_command(x, upload->part_number > 0 ? "putpart" : "putobject", x->request.name,
                           COMMAND_ONCE);
    x->varying_count = S3_VARYING_ARGUMENTS;
    if (upload->part_number > 0) {
        exchange_add_upload_id(x, exchange_parameter(x, "uploadId"));
        exchange_add_number(x, (int64_t)upload->part_number);
    }
    exchange_add_record(x, record);
    if (is_copy(upload))
        exchange_mark_varying(x);
    if (upload->part_number == 0 && !s3_add_write_conditions(x))
        return false;
    if (is_copy(upload))
        exchange_add(x, buf_bytes(&upload->copy_request));
    upload->state = COMMITTING;
    return true;
}

static void commit(struct upload *upload)
{
    struct exchange *x = upload->x;
    if (!body_finish(&x->body, &x->error))
        return;
    struct s3_record record = {.size = x->body.size,
                               .checksum = x->body.checksum,
                               .headers = buf_bytes(&upload->headers),
                               .tags = buf_bytes(&upload->tags)};
    memcpy(record.md5, x->body.md5, MD5_SIZE);
    if (!begin_commit(upload, &record))
        return;
    add_piece(upload);
    (void)exchange_send_command(x, is_copy(upload) ? end_copy : end_put);
}

/* The source may have been deleted, or changed against its conditions, after an earlier attempt has
 * copied it. The empty id makes the command fail unless its token has a reply. */
static void query_earlier_copy(struct upload *upload)
{
    struct exchange *x = upload->x;
    if (!begin_commit(upload, &(struct s3_record){0}))
        return;
    exchange_add(x, BYTES_LITERAL(""));
    exchange_add_number(x, 0);
    exchange_add(x, BYTES_LITERAL(""));
    x->ends_error = true;
    (void)exchange_send_command(x, end_copy);
}

/* ---- advancing ---- */

static void send_piece(struct upload *upload)
{
    struct exchange *x = upload->x;
    if (upload->is_last && upload->is_digesting)
        return;
    if (upload->piece.size > S3_INLINE_MAX &&
        !transfer_take_permit(&x->transfer, exchange_permit_of_name(x, x->request.name, true)))
        return;
    if (upload->is_last)
        commit(upload);
    else
        write_piece(upload);
}

static void run_upload(struct upload *upload)
{
    struct exchange *x = upload->x;
    if (upload->piece_state == PIECE_STORED && !upload->is_digesting) {
        upload->offset += upload->piece.size;
        upload->piece_state = PIECE_NONE;
        buf_free(&upload->piece);
    }
    if (upload->piece_state == PIECE_NONE)
        (void)begin_piece(upload);
    if (!is_copy(upload))
        receive_body(upload);
    if (upload->piece_state == PIECE_NONE && !exchange_has_failed(x) && begin_piece(upload))
        transfer_wake(&x->transfer); /* It may receive again. */
    if (x->has_command || exchange_has_failed(x))
        return;
    if (upload->piece_state == PIECE_READY)
        send_piece(upload);
    else if (is_copy(upload) && wants_input(upload))
        source_request(&upload->source, x, take_source_piece);
    else
        transfer_release_permit(&x->transfer);
}

/* A retry may have got the reply of an earlier attempt, so that its own pieces belong to no object.
 * Otherwise DISCARD changes nothing. If it fails, the pieces are deleted at their deadline. */
static void discard_unused_pieces(struct upload *upload)
{
    if (!upload->has_stored_pieces || (upload->state == COMMITTED && !upload->x->has_token))
        return;
    upload->has_stored_pieces = false;
    exchange_begin_command(upload->x, "discard", upload->x->request.name, COMMAND_IGNORED);
    exchange_add(upload->x, bytes_of(upload->id, S3_ID_SIZE));
    (void)exchange_send_command(upload->x, NULL);
}

static void clear_upload(struct upload *upload)
{
    source_free(&upload->source);
    buf_free(&upload->headers);
    buf_free(&upload->tags);
    buf_free(&upload->source_name);
    buf_free(&upload->copy_request);
    buf_free(&upload->filling);
    buf_free(&upload->overflow);
    buf_free(&upload->piece);
    *upload = (struct upload){.x = upload->x};
}

static bool begin_upload(struct upload *upload);

static bool advance(struct exchange *x)
{
    struct upload *upload = x->flow;
    if (upload->state == RUNNING && !exchange_has_failed(x))
        run_upload(upload);
    if (upload->state == OPENING_SOURCE && exchange_has_failed(x) && x->has_token)
        query_earlier_copy(upload);
    if (exchange_has_failed(x)) {
        buf_free(&upload->filling);
        buf_free(&upload->overflow);
    }
    exchange_set_memory(x, upload->filling.capacity + upload->overflow.capacity,
                        upload->piece.capacity);
    if (x->has_command || upload->is_digesting ||
        (upload->state != COMMITTED && !exchange_has_failed(x)))
        return false;
    transfer_release_permit(&x->transfer);
    discard_unused_pieces(upload);
    if (is_copy(upload) && source_forgive_replacement(x)) {
        clear_upload(upload);
        (void)begin_upload(upload);
    }
    return !x->has_command;
}

static void free_upload(void *flow)
{
    struct upload *upload = flow;
    if (upload->is_digesting)
        worker_take_job(upload->x->port->worker, &upload->digest_job);
    clear_upload(upload);
    mem_free(upload);
}

/* ---- the source of a copy ---- */

static bool read_source_name(struct exchange *x, struct buf *name)
{
    struct bytes version = exchange_header(x, "x-amz-copy-source"),
                 path = bytes_take_until(&version, '?');
    if (version.size > 0 && !bytes_equal(version, BYTES_LITERAL("versionId=null")))
        return exchange_fail(x, "InvalidArgument", "Invalid version id specified");
    struct buf decoded = {0};
    bool is_valid = aws_append_path_decoded(&decoded, path);
    struct bytes key = buf_bytes_from(&decoded, decoded.size > 0 && decoded.data[0] == '/');
    buf_append(name, key);
    is_valid = is_valid && bytes_take_until(&key, '/').size > 0 && key.size > 0;
    buf_free(&decoded);
    return is_valid ||
           exchange_fail(
               x, "InvalidArgument",
               "Copy Source must mention the source bucket and key: sourcebucket/sourcekey");
}

/* REQUIRES: the headers and the tags are still those of the request. */
static void describe_origin(struct upload *upload)
{
    static const char *const names[] = {"x-amz-copy-source",
                                        "x-amz-copy-source-range",
                                        "x-amz-copy-source-if-match",
                                        "x-amz-copy-source-if-none-match",
                                        "x-amz-copy-source-if-modified-since",
                                        "x-amz-copy-source-if-unmodified-since",
                                        "x-amz-metadata-directive",
                                        "x-amz-tagging-directive",
                                        "x-amz-checksum-algorithm"};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        put_sized(&upload->copy_request, exchange_header(upload->x, names[i]));
    put_sized(&upload->copy_request, buf_bytes(&upload->headers));
    put_sized(&upload->copy_request, buf_bytes(&upload->tags));
}

static bool read_directive(struct exchange *x, const char *name, bool *replaces)
{
    struct bytes value = exchange_header(x, name);
    *replaces = bytes_equal(value, BYTES_LITERAL("REPLACE"));
    return value.data == NULL || *replaces || bytes_equal(value, BYTES_LITERAL("COPY")) ||
           aws_refuse(&x->error, "InvalidArgument", "%s must be COPY or REPLACE.", name);
}

static bool inherit_attributes(struct upload *upload)
{
    struct exchange *x = upload->x;
    const struct s3_record *record = &upload->source.record;
    enum checksum_algorithm algorithm = record->checksum.algorithm;
    bool has_own_headers, has_own_tags;
    if (!read_directive(x, "x-amz-metadata-directive", &has_own_headers) ||
        !read_directive(x, "x-amz-tagging-directive", &has_own_tags) ||
        !body_read_algorithm(&x->request, "x-amz-checksum-algorithm", &algorithm, &x->error))
        return false;
    if (bytes_equal(buf_bytes(&upload->source_name), x->request.name) && !has_own_headers &&
        exchange_header(x, "x-amz-checksum-algorithm").data == NULL &&
        exchange_header(x, "x-amz-storage-class").data == NULL &&
        exchange_header(x, "x-amz-server-side-encryption").data == NULL)
        return exchange_fail(x, "InvalidRequest",
                             "This copy request is illegal because it is trying to copy an object "
                             "to itself without changing the object's metadata, storage class, "
                             "website redirect location or encryption attributes.");
    if (!has_own_tags && bytes_equal(record->tags, S3_HIDDEN_TAGS))
        return exchange_fail(x, "AccessDenied", "The user may not read the tags of the source.");
    if (!has_own_headers) {
        buf_clear(&upload->headers);
        buf_append(&upload->headers, record->headers);
    }
    if (!has_own_tags) {
        buf_clear(&upload->tags);
        buf_append(&upload->tags, record->tags);
    }
    return body_choose_checksum(&x->body, algorithm, &x->error);
}

static bool select_source_range(struct exchange *x, struct source *source)
{
    struct bytes last = exchange_header(x, "x-amz-copy-source-range");
    if (last.data == NULL)
        return true;
    struct bytes unit = bytes_take_until(&last, '='), first = bytes_take_until(&last, '-');
    if (!bytes_equal(unit, BYTES_LITERAL("bytes")) || !number_parse_u64(first, &source->at) ||
        !number_parse_u64(last, &source->end) || source->end < source->at)
        return exchange_fail(x, "InvalidArgument",
                             "x-amz-copy-source-range must have the form bytes=first-last.");
    return source->end++ < source->record.size ||
           exchange_fail(x, "InvalidArgument",
                         "Range specified is not valid for the size of the source object");
}

static bool open_source(struct exchange *x, struct bytes reply)
{
    static const char PREFIX[] = "x-amz-copy-source-";
    struct upload *upload = x->flow;
    struct source *source = &upload->source;
    struct bytes whole;
    if (!source_open(source, buf_bytes(&upload->source_name), reply, &whole))
        return false;
    enum verdict verdict = attributes_judge_conditions(&x->request, PREFIX, &source->record);
    if (verdict != CONDITIONS_HOLD)
        return exchange_fail_condition(x, PREFIX, verdict);
    buf_free(&x->error_name);
    if (upload->part_number > 0 ? !select_source_range(x, source) : !inherit_attributes(upload))
        return false;
    if (source->end - source->at > S3_PART_SIZE_MAX)
        return exchange_fail(x, "InvalidRequest",
                             "The specified copy source is larger than the maximum allowable size "
                             "for a copy source: 5368709120");
    upload->state = RUNNING;
    if (source->record.parts.size > 0 && !transfer_may_receive(&x->transfer))
        return true; /* The piece is read again when there is memory for it. */
    whole = source_take_from_whole(source, whole);
    upload->has_all_input = source->at == source->end;
    return add_input(upload, whole);
}

/* ---- beginning ---- */

static bool begin_input(struct upload *upload)
{
    struct exchange *x = upload->x;
    if (is_copy(upload)) {
        upload->state = OPENING_SOURCE;
        describe_origin(upload);
        buf_append(&x->error_name, buf_bytes(&upload->source_name));
        exchange_begin_command(x, "getobject", buf_bytes(&upload->source_name), COMMAND_PLAIN);
        return exchange_send_command(x, open_source);
    }
    upload->state = RUNNING;
    upload->has_all_input = !x->request.http->is_streamed;
    return add_input(upload, x->request.http->body);
}

/* A part has the checksum of its upload. For a composite one, the client must send it. */
static bool choose_checksum_of_part(struct upload *upload, const struct checksum *whole)
{
    struct exchange *x = upload->x;
    if (whole->is_composite && !is_copy(upload) && x->body.checksum.algorithm == CHECKSUM_NONE)
        return aws_refuse(&x->error, "InvalidRequest",
                          "Each part of this upload needs a checksum of the algorithm %s.",
                          checksum_name(whole->algorithm));
    return body_choose_checksum(&x->body, whole->algorithm, &x->error);
}

static bool end_check(struct exchange *x, struct bytes reply)
{
    struct upload *upload = x->flow;
    struct s3_record record = {0};
    struct bytes encoded;
    return resp_read_bulk(&reply, &encoded) &&
           (upload->part_number == 0 || s3_record_decode(&record, encoded)) &&
           choose_checksum_of_part(upload, &record.checksum) && begin_input(upload);
}

static bool read_head(struct upload *upload)
{
    struct exchange *x = upload->x;
    const struct http_request *http = x->request.http;
    struct bytes number = exchange_parameter(x, "partNumber");
    if (exchange_parameter(x, "uploadId").data == NULL) {
        if (number.data != NULL || exchange_header(x, "x-amz-copy-source-range").data != NULL)
            return exchange_fail(x, "InvalidRequest", "A part needs the parameter uploadId.");
        if (!attributes_read_headers(&x->request, &upload->headers, &x->error) ||
            !attributes_read_tagging_header(&x->request, &upload->tags, &x->error) ||
            !s3_add_write_conditions(x))
            return false;
    } else if (!number_parse_u64(number, &upload->part_number) || upload->part_number == 0 ||
               upload->part_number > S3_PARTS_MAX) {
        return exchange_fail(x, "InvalidArgument",
                             "Part number must be an integer between 1 and 10000, inclusive");
    }
    if (exchange_header(x, "x-amz-copy-source").data == NULL)
        return http->is_chunked || exchange_header(x, "content-length").data != NULL ||
               exchange_fail(x, "MissingContentLength", "");
    if (http->is_streamed || x->body.promised_size > 0)
        return exchange_fail(x, "InvalidRequest", "A copy must not have a body.");
    body_free(&x->body);
    return read_source_name(x, &upload->source_name);
}

/* Before a body is accepted, a command checks the permission, the bucket and the disk. It must not
 * check the conditions, because a retry would fail against its own first attempt. */
static bool begin_upload(struct upload *upload)
{
    struct exchange *x = upload->x;
    if (!read_head(upload))
        return false;
    bool is_small = !x->request.http->is_streamed && x->request.http->body.size <= S3_INLINE_MAX;
    if (is_small && !is_copy(upload) && upload->part_number == 0) {
        if (begin_input(upload) && begin_piece(upload))
            commit(upload);
        return x->has_command;
    }
    random_fill(upload->id, S3_ID_SIZE);
    exchange_begin_command(x, "checkwrite", x->request.name, COMMAND_PLAIN);
    exchange_add_upload_id(x, exchange_parameter(x, "uploadId"));
    return exchange_send_command(x, end_check);
}

bool s3_begin_upload(struct exchange *x)
{
    static const struct flow_functions functions = {advance, free_upload};
    struct upload *upload = mem_zero(sizeof(*upload));
    upload->x = x;
    exchange_begin_flow(x, &functions, upload);
    return begin_upload(upload);
}
