/* ListObjects in both versions, ListObjectVersions and ListMultipartUploads. */
#include "base/codec/base64.h"
#include "base/codec/fields.h"
#include "base/resp/resp_reader.h"
#include "base/util/hash.h"
#include "commands/s3/actions.h"
#include "server/s3/actions.h"

/* An entry of a reply (commands/s3/actions.h). */
struct entry {
    struct bytes key, algorithm, etag, upload;
    int64_t time_ms, is_composite, size;
    bool is_prefix;
};

struct listing {
    struct exchange *x;
    bool is_truncated;
    size_t count;
    struct entry last;
    struct buf entries, prefixes; /* as XML */
};

static bool is_version_2(const struct exchange *x)
{
    return bytes_equal(exchange_parameter(x, "list-type"), BYTES_LITERAL("2"));
}

static bool is_url_encoded(const struct exchange *x)
{
    return exchange_parameter(x, "encoding-type").data != NULL;
}

/* Amazon repeats the number as it was sent, also if it is above the limit. */
static bool read_count(struct exchange *x, const char *name, uint64_t max, uint64_t *count)
{
    *count = S3_LISTED_MAX;
    return s3_parse_count(exchange_parameter(x, name), name, max, count, &x->error);
}

/* ---- requests ---- */

static bool begin_listing(struct exchange *x, const char *command, struct bytes after,
                          const char *count_name)
{
    uint64_t count;
    if (is_url_encoded(x) && !bytes_is_word(exchange_parameter(x, "encoding-type"), "url"))
        return exchange_fail(x, "InvalidArgument", "Invalid Encoding Method specified in Request");
    if (!read_count(x, count_name, S3_LISTED_MAX, &count))
        return false;
    exchange_begin_command(x, command, x->request.bucket, COMMAND_PLAIN);
    exchange_add(x, exchange_parameter(x, "prefix"));
    exchange_add(x, exchange_parameter(x, "delimiter"));
    exchange_add_copy(x, after);
    exchange_add_number(x, (int64_t)count);
    return true;
}

/* A token is the last entry and its hash, in Base64. */
static void append_token(struct buf *out, struct bytes last)
{
    struct buf token = {0};
    put_u32(&token, (uint32_t)hash_bytes(last, 0));
    buf_append(&token, last);
    base64_encode(buf_bytes(&token), out);
    buf_free(&token);
}

static bool decode_token(struct bytes token, struct buf *last)
{
    bool is_valid = base64_decode(token, last);
    struct fields fields = fields_of(buf_bytes(last));
    uint32_t hash = read_u32(&fields);
    if (!is_valid || fields.rest.size == 0 || hash != (uint32_t)hash_bytes(fields.rest, 0))
        return false;
    buf_consume(last, sizeof(hash));
    return true;
}

bool s3_begin_object_list(struct exchange *x)
{
    struct bytes token = exchange_parameter(x, "continuation-token");
    struct buf after = {0};
    bool is_valid = true;
    if (is_version_2(x) && token.size > 0)
        is_valid =
            decode_token(token, &after) ||
            exchange_fail(x, "InvalidArgument", "The continuation token provided is incorrect");
    else
        buf_append(&after, exchange_parameter(x, is_version_2(x) ? "start-after" : "marker"));
    is_valid = is_valid && begin_listing(x, "listobjects", buf_bytes(&after), "max-keys");
    buf_free(&after);
    return is_valid && exchange_send_command(x, NULL);
}

bool s3_begin_version_list(struct exchange *x)
{
    struct bytes after = exchange_parameter(x, "key-marker");
    if (after.size == 0 && exchange_parameter(x, "version-id-marker").size > 0)
        return exchange_fail(x, "InvalidArgument", "version-id-marker needs key-marker.");
    return begin_listing(x, "listobjects", after, "max-keys") && exchange_send_command(x, NULL);
}

bool s3_begin_upload_list(struct exchange *x)
{
    struct bytes upload = exchange_parameter(x, "upload-id-marker");
    if (!begin_listing(x, "listuploads", exchange_parameter(x, "key-marker"), "max-uploads"))
        return false;
    exchange_add_upload_id(x, upload.size > 0 ? upload : (struct bytes){0});
    return exchange_send_command(x, NULL);
}

/* ---- entries ---- */

static void put_key(const struct exchange *x, struct buf *out, const char *name, struct bytes key)
{
    xml_open(out, name);
    if (is_url_encoded(x))
        aws_append_path_encoded(out, key);
    else
        xml_append_key(out, key);
    xml_close(out, name);
}

static void put_upload_id(struct buf *out, const char *name, struct bytes id)
{
    xml_open(out, name);
    if (id.size > 0)
        hex_format(id, buf_extend(out, 2 * id.size));
    xml_close(out, name);
}

static bool read_entry(struct bytes *reply, struct entry *entry)
{
    size_t count;
    *entry = (struct entry){0};
    if (!resp_read_head(reply, RESP_ARRAY, &count) || !resp_read_bulk(reply, &entry->key))
        return false;
    entry->is_prefix = count == 1;
    return entry->is_prefix ||
           (resp_read_integer(reply, &entry->time_ms) && resp_read_bulk(reply, &entry->algorithm) &&
            resp_read_integer(reply, &entry->is_composite) &&
            (resp_read_bulk(reply, &entry->upload) ||
             (resp_read_integer(reply, &entry->size) && resp_read_bulk(reply, &entry->etag))));
}

static void put_entry(struct listing *listing, const char *name, const struct entry *entry,
                      bool has_owner)
{
    struct buf *out = &listing->entries;
    xml_open(out, name);
    put_key(listing->x, out, "Key", entry->key);
    if (strcmp(name, "Version") == 0)
        buf_append_string(out, "<VersionId>null</VersionId><IsLatest>true</IsLatest>");
    xml_put_time(out, entry->upload.size > 0 ? "Initiated" : "LastModified", entry->time_ms);
    if (entry->upload.size > 0) {
        put_upload_id(out, "UploadId", entry->upload);
        attributes_put_owner(out, "Initiator");
    } else {
        xml_put_text(out, "ETag", entry->etag);
        xml_put_number(out, "Size", (uint64_t)entry->size);
    }
    if (entry->algorithm.size > 0) {
        xml_put_text(out, "ChecksumAlgorithm", entry->algorithm);
        xml_put_string(out, "ChecksumType", checksum_type_name(entry->is_composite != 0));
    }
    if (has_owner)
        attributes_put_owner(out, "Owner");
    buf_append_string(out, "<StorageClass>STANDARD</StorageClass>");
    xml_close(out, name);
}

static bool read_listing(struct listing *listing, struct bytes reply, const char *entry_name,
                         bool has_owner)
{
    int64_t is_truncated;
    size_t fields;
    if (!resp_read_head(&reply, RESP_ARRAY, &fields) || !resp_read_integer(&reply, &is_truncated) ||
        !resp_read_head(&reply, RESP_ARRAY, &listing->count))
        return false;
    listing->is_truncated = is_truncated != 0;
    for (size_t i = 0; i < listing->count; i++) {
        if (!read_entry(&reply, &listing->last))
            return false;
        if (!listing->last.is_prefix) {
            put_entry(listing, entry_name, &listing->last, has_owner);
            continue;
        }
        xml_open(&listing->prefixes, "CommonPrefixes");
        put_key(listing->x, &listing->prefixes, "Prefix", listing->last.key);
        xml_close(&listing->prefixes, "CommonPrefixes");
    }
    return true;
}

/* ---- responses ---- */

static void begin_response(struct listing *listing, const char *root, bool is_of_uploads)
{
    struct exchange *x = listing->x;
    uint64_t count;
    xml_begin_document(&x->out, root);
    xml_put_text(&x->out, is_of_uploads ? "Bucket" : "Name", x->request.bucket);
    put_key(x, &x->out, "Prefix", exchange_parameter(x, "prefix"));
    if (exchange_parameter(x, "delimiter").size > 0)
        put_key(x, &x->out, "Delimiter", exchange_parameter(x, "delimiter"));
    if (read_count(x, is_of_uploads ? "max-uploads" : "max-keys", UINT64_MAX, &count))
        xml_put_number(&x->out, is_of_uploads ? "MaxUploads" : "MaxKeys", count);
    if (is_url_encoded(x))
        xml_put_string(&x->out, "EncodingType", "url");
    xml_put_bool(&x->out, "IsTruncated", listing->is_truncated);
}

static void end_response(struct listing *listing, const char *root)
{
    buf_append(&listing->x->out, buf_bytes(&listing->entries));
    buf_append(&listing->x->out, buf_bytes(&listing->prefixes));
    xml_close(&listing->x->out, root);
    buf_free(&listing->entries);
    buf_free(&listing->prefixes);
}

static void put_tokens(const struct listing *listing)
{
    struct exchange *x = listing->x;
    struct bytes token = exchange_parameter(x, "continuation-token"),
                 after = exchange_parameter(x, "start-after");
    xml_put_number(&x->out, "KeyCount", listing->count);
    if (token.data != NULL)
        xml_put_text(&x->out, "ContinuationToken", token);
    if (after.size > 0)
        put_key(x, &x->out, "StartAfter", after);
    if (!listing->is_truncated)
        return;
    xml_open(&x->out, "NextContinuationToken");
    append_token(&x->out, listing->last.key);
    xml_close(&x->out, "NextContinuationToken");
}

bool s3_reply_objects(struct exchange *x, struct bytes reply)
{
    struct listing listing = {.x = x};
    bool is_valid = read_listing(&listing, reply, "Contents",
                                 !is_version_2(x) ||
                                     bytes_is_word(exchange_parameter(x, "fetch-owner"), "true"));
    begin_response(&listing, "ListBucketResult", false);
    if (is_version_2(x)) {
        put_tokens(&listing);
    } else {
        put_key(x, &x->out, "Marker", exchange_parameter(x, "marker"));
        if (listing.is_truncated && exchange_parameter(x, "delimiter").size > 0)
            put_key(x, &x->out, "NextMarker", listing.last.key);
    }
    end_response(&listing, "ListBucketResult");
    return is_valid;
}

bool s3_reply_versions(struct exchange *x, struct bytes reply)
{
    struct listing listing = {.x = x};
    bool is_valid = read_listing(&listing, reply, "Version", true);
    begin_response(&listing, "ListVersionsResult", false);
    put_key(x, &x->out, "KeyMarker", exchange_parameter(x, "key-marker"));
    xml_put_text(&x->out, "VersionIdMarker", exchange_parameter(x, "version-id-marker"));
    if (listing.is_truncated)
        put_key(x, &x->out, "NextKeyMarker", listing.last.key);
    if (listing.is_truncated && !listing.last.is_prefix)
        xml_put_string(&x->out, "NextVersionIdMarker", "null");
    end_response(&listing, "ListVersionsResult");
    return is_valid;
}

bool s3_reply_uploads(struct exchange *x, struct bytes reply)
{
    struct listing listing = {.x = x};
    bool is_valid = read_listing(&listing, reply, "Upload", true);
    begin_response(&listing, "ListMultipartUploadsResult", true);
    put_key(x, &x->out, "KeyMarker", exchange_parameter(x, "key-marker"));
    xml_put_text(&x->out, "UploadIdMarker", exchange_parameter(x, "upload-id-marker"));
    put_key(x, &x->out, "NextKeyMarker", listing.last.key);
    put_upload_id(&x->out, "NextUploadIdMarker", listing.last.upload);
    end_response(&listing, "ListMultipartUploadsResult");
    return is_valid;
}
