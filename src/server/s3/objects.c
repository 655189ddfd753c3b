/* The actions on objects that move none of their bytes. */
#include "base/resp/resp_reader.h"
#include "commands/s3/actions.h"
#include "server/s3/actions.h"
#include "server/s3/errors.h"
#include "server/s3/source.h"

bool s3_begin_record_read(struct exchange *x)
{
    exchange_begin_command(x, "headobject", x->request.name, COMMAND_PLAIN);
    return exchange_send_command(x, NULL);
}

/* The requests for the ACL and the locks of an object also send GETTAGS, so that the permission to
 * download does not include them. */
bool s3_begin_tag_read(struct exchange *x)
{
    exchange_begin_command(x, "gettags", x->request.name, COMMAND_PLAIN);
    return exchange_send_command(x, NULL);
}

bool s3_reply_no_lock(struct exchange *x, struct bytes reply)
{
    (void)reply;
    return exchange_fail(x, "InvalidRequest", "Bucket is missing Object Lock Configuration");
}

/* ---- tags ---- */

bool s3_reply_object_tags(struct exchange *x, struct bytes reply)
{
    struct bytes tags;
    if (!resp_read_bulk(&reply, &tags))
        return false;
    attributes_put_tags(&x->out, tags);
    return true;
}

bool s3_begin_object_tagging(struct exchange *x)
{
    const struct xml_node *root = exchange_read_xml(x, "Tagging");
    struct buf tags = {0};
    bool is_valid = root != NULL && attributes_read_tag_set(xml_child(root, "TagSet"),
                                                            OBJECT_TAGS_MAX, &tags, &x->error);
    exchange_begin_command(x, "settags", x->request.name, COMMAND_ONCE);
    exchange_add_copy(x, buf_bytes(&tags));
    buf_free(&tags);
    return is_valid && exchange_send_command(x, NULL);
}

bool s3_begin_tag_deletion(struct exchange *x)
{
    x->status = 204;
    exchange_begin_command(x, "settags", x->request.name, COMMAND_ONCE);
    exchange_add(x, (struct bytes){0});
    return exchange_send_command(x, NULL);
}

/* ---- GetObjectAttributes ---- */

enum attribute { ETAG, CHECKSUM, OBJECT_PARTS, STORAGE_CLASS, OBJECT_SIZE, ATTRIBUTE_COUNT };

static bool read_wanted(struct exchange *x, bool *wanted)
{
    static const char *const NAMES[] = {"ETag", "Checksum", "ObjectParts", "StorageClass",
                                        "ObjectSize"};
    struct http_header header;
    bool has_any = false;
    for (size_t at = 0; s3_next_amz_header(&x->request, &at, &header);) {
        while (header.value.size > 0 && bytes_is_word(header.name, "x-amz-object-attributes")) {
            struct bytes name = http_trim_spaces(bytes_take_until(&header.value, ','));
            size_t i = 0;
            while (i < ATTRIBUTE_COUNT && !bytes_equal(name, bytes_of_string(NAMES[i])))
                i++;
            if (i == ATTRIBUTE_COUNT)
                return exchange_fail(x, "InvalidArgument", "Invalid attribute name specified.");
            has_any = wanted[i] = true;
        }
    }
    return has_any || exchange_fail(x, "InvalidRequest",
                                    "The x-amz-object-attributes header specifying the attributes "
                                    "to be retrieved is either missing or empty");
}

/* As at Amazon, only a composite checksum makes the parts appear. */
static bool put_parts(struct exchange *x, const struct s3_record *record)
{
    uint64_t after = 0, count_max = S3_LISTED_MAX, total = part_count(record->parts);
    if (!s3_parse_count(exchange_header(x, "x-amz-part-number-marker"), "x-amz-part-number-marker",
                        UINT64_MAX, &after, &x->error) ||
        !s3_parse_count(exchange_header(x, "x-amz-max-parts"), "x-amz-max-parts", S3_LISTED_MAX,
                        &count_max, &x->error))
        return false;
    uint64_t end = after + count_max < total ? after + count_max : total;
    xml_open(&x->out, "ObjectParts");
    xml_put_number(&x->out, "PartsCount", total);
    if (record->checksum.is_composite) {
        xml_put_number(&x->out, "PartNumberMarker", after);
        xml_put_number(&x->out, "NextPartNumberMarker", end > after ? end : 0);
        xml_put_number(&x->out, "MaxParts", count_max);
        xml_put_bool(&x->out, "IsTruncated", end < total);
    }
    for (uint64_t i = after; i < end && record->checksum.is_composite; i++) {
        const struct s3_part part = part_at(record->parts, (size_t)i);
        xml_open(&x->out, "Part");
        xml_put_number(&x->out, "PartNumber", i + 1);
        xml_put_number(&x->out, "Size", part.size);
        attributes_put_checksum(&x->out, &part.checksum, 0);
        xml_close(&x->out, "Part");
    }
    xml_close(&x->out, "ObjectParts");
    return true;
}

bool s3_reply_attributes(struct exchange *x, struct bytes reply)
{
    bool wanted[ATTRIBUTE_COUNT] = {0};
    struct s3_record record;
    struct bytes bytes;
    if (!read_wanted(x, wanted) || !source_read_reply(reply, &record, &bytes))
        return false;
    enum verdict verdict = attributes_judge_conditions(&x->request, "", &record);
    if (verdict == CONDITIONS_FAIL)
        return exchange_fail_condition(x, "", verdict);
    attributes_append_validators(&x->headers, &record);
    if (verdict == NOT_MODIFIED) {
        x->status = 304;
        return true;
    }
    xml_begin_document(&x->out, "GetObjectAttributesResponse");
    if (wanted[ETAG]) {
        struct buf etag = {0};
        record_append_etag(&etag, &record);
        xml_put_text(&x->out, "ETag", bytes_of(etag.data + 1, etag.size - 2)); /* without quotes */
        buf_free(&etag);
    }
    if (wanted[CHECKSUM] && record.checksum.algorithm != CHECKSUM_NONE) {
        xml_open(&x->out, "Checksum");
        attributes_put_checksum(&x->out, &record.checksum, 0);
        xml_put_string(&x->out, "ChecksumType", checksum_type_name(record.checksum.is_composite));
        xml_close(&x->out, "Checksum");
    }
    if (wanted[OBJECT_PARTS] && record_is_multipart(&record) && !put_parts(x, &record))
        return false;
    if (wanted[STORAGE_CLASS])
        xml_put_string(&x->out, "StorageClass", "STANDARD");
    if (wanted[OBJECT_SIZE])
        xml_put_number(&x->out, "ObjectSize", record.size);
    xml_close(&x->out, "GetObjectAttributesResponse");
    return true;
}

/* ---- deleting ---- */

/* An empty ETag matches no object. */
static void add_condition(struct exchange *x, struct bytes etag)
{
    exchange_add(x, etag.data != NULL && etag.size == 0 ? BYTES_LITERAL("\"\"") : etag);
}

bool s3_begin_deletion(struct exchange *x)
{
    if (exchange_header(x, "if-none-match").data != NULL ||
        exchange_header(x, "if-unmodified-since").data != NULL)
        return exchange_fail(x, "NotImplemented", "The only condition of a deletion is If-Match.");
    x->status = 204;
    exchange_begin_command(x, "deleteobject", x->request.name, COMMAND_ONCE);
    add_condition(x, exchange_header(x, "if-match"));
    return exchange_send_command(x, NULL);
}

static bool names_other_version(const struct xml_node *object)
{
    struct bytes version = xml_text(xml_child(object, "VersionId"));
    return version.size > 0 && !bytes_equal(version, BYTES_LITERAL("null"));
}

/* An empty key stands for a version that no object has. The command refuses only this entry. */
bool s3_begin_deletions(struct exchange *x)
{
    const struct xml_node *root = exchange_read_xml(x, "Delete");
    size_t count = 0;
    if (root == NULL)
        return false;
    exchange_begin_command(x, "deleteobjects", x->request.bucket, COMMAND_ONCE);
    XML_FOR_EACH(object, root) {
        if (!xml_is(object, "Object"))
            continue;
        if (xml_child(object, "Key") == NULL || ++count > S3_LISTED_MAX)
            return exchange_fail(x, "MalformedXML", "");
        if (!xml_has_only(object, "Key VersionId ETag"))
            return exchange_fail(x, "NotImplemented",
                                 "The only condition of a deletion is the ETag.");
        exchange_add(x, names_other_version(object) ? (struct bytes){0}
                                                    : xml_text(xml_child(object, "Key")));
        add_condition(x, xml_text(xml_child(object, "ETag")));
    }
    return count > 0 && xml_has_only(root, "Object Quiet") ? exchange_send_command(x, NULL)
                                                           : exchange_fail(x, "MalformedXML", "");
}

static void put_result(struct buf *out, const struct xml_node *object, struct bytes code)
{
    bool is_deleted = bytes_equal(code, BYTES_LITERAL("OK"));
    xml_open(out, is_deleted ? "Deleted" : "Error");
    xml_put_text(out, "Key", xml_text(xml_child(object, "Key")));
    if (xml_child(object, "VersionId") != NULL)
        xml_put_text(out, "VersionId", xml_text(xml_child(object, "VersionId")));
    if (names_other_version(object)) {
        buf_append_string(
            out,
            "<Code>NoSuchVersion</Code><Message>The specified version does not exist.</Message>");
    } else if (!is_deleted) {
        xml_put_text(out, "Code", code);
        xml_put_text(
            out, "Message",
            s3_describe_error((struct aws_error){.name = code}, (struct bytes){0}).message);
    }
    xml_close(out, is_deleted ? "Deleted" : "Error");
}

bool s3_reply_deletions(struct exchange *x, struct bytes reply)
{
    bool is_quiet = bytes_is_word(xml_text(xml_child(x->root, "Quiet")), "true");
    size_t count;
    if (!resp_read_head(&reply, RESP_ARRAY, &count))
        return false;
    xml_begin_document(&x->out, "DeleteResult");
    XML_FOR_EACH(object, x->root) {
        struct bytes code;
        if (!xml_is(object, "Object"))
            continue;
        if (!resp_read_bulk(&reply, &code))
            return false;
        if (!is_quiet || !bytes_equal(code, BYTES_LITERAL("OK")))
            put_result(&x->out, object, code);
    }
    xml_close(&x->out, "DeleteResult");
    return true;
}
