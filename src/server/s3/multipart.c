/* Beginning, listing, completing and aborting a multipart upload. upload.c sends its parts. */
#include "base/resp/resp_reader.h"
#include "base/util/number.h"
#include "commands/s3/actions.h"
#include "server/s3/actions.h"

static void begin_command(struct exchange *x, const char *name, enum command_kind kind)
{
    exchange_begin_command(x, name, x->request.name, kind);
    exchange_add_upload_id(x, exchange_parameter(x, "uploadId"));
}

static void begin_result(struct exchange *x, const char *root)
{
    xml_begin_document(&x->out, root);
    xml_put_text(&x->out, "Bucket", x->request.bucket);
    xml_put_text(&x->out, "Key", x->request.key);
}

/* Only a CRC can be joined to that of the whole object, and CRC64NVME is never composite. */
static bool read_checksum_type(struct exchange *x, struct checksum *checksum)
{
    struct bytes type = exchange_header(x, "x-amz-checksum-type");
    bool is_whole = type.data == NULL ? checksum->algorithm == CHECKSUM_CRC64NVME
                                      : bytes_is_word(type, checksum_type_name(false));
    checksum->is_composite = !is_whole && checksum->algorithm != CHECKSUM_NONE;
    if (type.data == NULL || checksum->algorithm == CHECKSUM_NONE)
        return true;
    return (is_whole ? checksum_is_crc(checksum->algorithm)
                     : bytes_is_word(type, checksum_type_name(true)) &&
                           checksum->algorithm != CHECKSUM_CRC64NVME) ||
           exchange_fail(x, "InvalidRequest",
                         "This type of checksum cannot be used with this algorithm.");
}

/* ---- CreateMultipartUpload ---- */

static bool read_checksum_kind(struct exchange *x, struct checksum *checksum)
{
    return body_read_algorithm(&x->request, "x-amz-checksum-algorithm", &checksum->algorithm,
                               &x->error) &&
           read_checksum_type(x, checksum) &&
           (checksum->algorithm != CHECKSUM_NONE ||
            exchange_header(x, "x-amz-checksum-type").data == NULL ||
            exchange_fail(x, "InvalidRequest",
                          "x-amz-checksum-type needs x-amz-checksum-algorithm."));
}

bool s3_begin_multipart(struct exchange *x)
{
    struct buf headers = {0}, tags = {0};
    struct s3_record record = {0};
    bool is_valid = read_checksum_kind(x, &record.checksum) &&
                    attributes_read_headers(&x->request, &headers, &x->error) &&
                    attributes_read_tagging_header(&x->request, &tags, &x->error);
    record.headers = buf_bytes(&headers);
    record.tags = buf_bytes(&tags);
    exchange_begin_command(x, "createupload", x->request.name, COMMAND_ONCE);
    exchange_add_record(x, &record);
    buf_free(&headers);
    buf_free(&tags);
    if (record.checksum.algorithm != CHECKSUM_NONE) {
        header_append_string(&x->headers, "x-amz-checksum-algorithm",
                             checksum_name(record.checksum.algorithm));
        header_append_string(&x->headers, "x-amz-checksum-type",
                             checksum_type_name(record.checksum.is_composite));
    }
    return is_valid && exchange_send_command(x, NULL);
}

bool s3_reply_multipart(struct exchange *x, struct bytes reply)
{
    char digits[2 * S3_ID_SIZE];
    struct bytes id;
    if (!resp_read_bulk(&reply, &id) || id.size != S3_ID_SIZE)
        return false;
    hex_format(id, digits);
    exchange_note_encryption(x);
    begin_result(x, "InitiateMultipartUploadResult");
    xml_put_text(&x->out, "UploadId", bytes_of(digits, sizeof(digits)));
    xml_close(&x->out, "InitiateMultipartUploadResult");
    return true;
}

/* ---- AbortMultipartUpload and ListParts ---- */

bool s3_begin_abort(struct exchange *x)
{
    x->status = 204;
    begin_command(x, "abortupload", COMMAND_ONCE);
    return exchange_send_command(x, NULL);
}

bool s3_begin_part_list(struct exchange *x)
{
    begin_command(x, "getupload", COMMAND_PLAIN);
    return exchange_send_command(x, NULL);
}

static void put_part(struct buf *out, const struct s3_part *part)
{
    struct buf etag = {0};
    etag_append(&etag, part->md5, 0);
    xml_open(out, "Part");
    xml_put_number(out, "PartNumber", part->number);
    xml_put_time(out, "LastModified", part->time_us / 1000);
    xml_put_text(out, "ETag", buf_bytes(&etag));
    xml_put_number(out, "Size", part->size);
    attributes_put_checksum(out, &part->checksum, 0);
    xml_close(out, "Part");
    buf_free(&etag);
}

bool s3_reply_parts(struct exchange *x, struct bytes reply)
{
    uint64_t after = 0, count_max = S3_LISTED_MAX, count = 0, last = 0;
    struct s3_record record;
    struct bytes encoded, marker = exchange_parameter(x, "part-number-marker");
    if (!resp_read_bulk(&reply, &encoded) || !s3_record_decode(&record, encoded) ||
        (marker.size > 0 &&
         !s3_parse_count(marker, "part-number-marker", UINT64_MAX, &after, &x->error)) ||
        !s3_parse_count(exchange_parameter(x, "max-parts"), "max-parts", S3_LISTED_MAX, &count_max,
                        &x->error))
        return false;
    begin_result(x, "ListPartsResult");
    xml_put_text(&x->out, "UploadId", exchange_parameter(x, "uploadId"));
    attributes_put_owner(&x->out, "Initiator");
    attributes_put_owner(&x->out, "Owner");
    xml_put_string(&x->out, "StorageClass", "STANDARD");
    if (record.checksum.algorithm != CHECKSUM_NONE) {
        xml_put_string(&x->out, "ChecksumAlgorithm", checksum_name(record.checksum.algorithm));
        xml_put_string(&x->out, "ChecksumType", checksum_type_name(record.checksum.is_composite));
    }
    size_t at = 0;
    for (; at < part_count(record.parts) && count < count_max; at++) {
        const struct s3_part part = part_at(record.parts, at);
        if (part.number <= after)
            continue;
        put_part(&x->out, &part);
        last = part.number;
        count++;
    }
    xml_put_number(&x->out, "PartNumberMarker", after);
    xml_put_number(&x->out, "NextPartNumberMarker", last);
    xml_put_number(&x->out, "MaxParts", count_max);
    xml_put_bool(&x->out, "IsTruncated", count > 0 && at < part_count(record.parts));
    xml_close(&x->out, "ListPartsResult");
    return true;
}

/* ---- CompleteMultipartUpload ---- */

static bool read_part(struct exchange *x, const struct xml_node *node, struct s3_part *part)
{
    struct bytes etag = http_trim_spaces(xml_text(xml_child(node, "ETag")));
    uint64_t number;
    if (!xml_is(node, "Part") || xml_child(node, "ETag") == NULL ||
        !number_parse_u64(http_trim_spaces(xml_text(xml_child(node, "PartNumber"))), &number))
        return exchange_fail(x, "MalformedXML", "");
    while (etag.size > 2 && etag.data[0] == '"' && etag.data[etag.size - 1] == '"')
        etag = bytes_of(etag.data + 1, etag.size - 2);
    bool is_valid = number > 0 && number <= S3_PARTS_MAX && hex_parse(etag, part->md5, MD5_SIZE);
    part->number = (uint16_t)number;
    XML_FOR_EACH(child, node) {
        if (!s3_has_prefix(xml_name(child), "Checksum") || xml_text(child).size == 0)
            continue;
        is_valid &= part->checksum.algorithm == CHECKSUM_NONE;
        part->checksum.algorithm =
            checksum_find_algorithm(bytes_skip(xml_name(child), strlen("Checksum")));
        is_valid &= body_parse_checksum(xml_text(child), &part->checksum);
    }
    return is_valid || exchange_fail(x, "InvalidPart", "");
}

static bool read_parts(struct exchange *x, struct buf *parts)
{
    XML_FOR_EACH(node, exchange_read_xml(x, "CompleteMultipartUpload")) {
        struct s3_part part = {0};
        if (!read_part(x, node, &part))
            return false;
        if (part_count(buf_bytes(parts)) == S3_PARTS_MAX)
            return exchange_fail(x, "InvalidPartOrder", "");
        part_append(parts, &part);
    }
    return parts->size > 0 || exchange_fail(x, "MalformedXML", "");
}

bool s3_begin_completion(struct exchange *x)
{
    struct bytes size_text = exchange_header(x, "x-amz-mp-object-size");
    struct bytes type = exchange_header(x, S3_CHECKSUM_TYPE);
    struct s3_record wanted = {0};
    struct buf parts = {0}, headers = {0};
    int64_t size = -1;
    begin_command(x, "completeupload", COMMAND_ONCE);
    bool is_valid =
        read_parts(x, &parts) && body_read_checksum(&x->request, &wanted.checksum, &x->error) &&
        read_checksum_type(x, &wanted.checksum) && s3_add_write_conditions(x) &&
        (size_text.data == NULL || (number_parse_i64(size_text, &size) && size >= 0) ||
         exchange_fail(x, "InvalidRequest", "Value for x-amz-mp-object-size header is invalid."));
    if (type.data != NULL)
        pair_append(&headers, BYTES_LITERAL(S3_CHECKSUM_TYPE), type);
    wanted.headers = buf_bytes(&headers);
    wanted.parts = buf_bytes(&parts);
    exchange_add_number(x, size);
    exchange_add_record(x, &wanted);
    buf_free(&parts);
    buf_free(&headers);
    return is_valid && exchange_send_command(x, NULL);
}

bool s3_reply_completion(struct exchange *x, struct bytes reply)
{
    const struct http_request *http = x->request.http;
    struct bytes etag, encoded;
    struct s3_record record;
    int64_t part_total;
    size_t count;
    if (!resp_read_head(&reply, RESP_ARRAY, &count) || !resp_read_bulk(&reply, &etag) ||
        !resp_read_integer(&reply, &part_total) || !resp_read_bulk(&reply, &encoded) ||
        !s3_record_decode(&record, encoded))
        return false;
    exchange_note_encryption(x);
    begin_result(x, "CompleteMultipartUploadResult");
    buf_printf(&x->out, "<Location>http%s://", x->port->config->aws_tls ? "s" : "");
    aws_append_xml_text(&x->out, http->host);
    aws_append_xml_text(&x->out, http->path);
    xml_close(&x->out, "Location");
    xml_put_text(&x->out, "ETag", etag);
    attributes_put_checksum(&x->out, &record.checksum, (size_t)part_total);
    if (record.checksum.algorithm != CHECKSUM_NONE)
        xml_put_string(&x->out, "ChecksumType", checksum_type_name(record.checksum.is_composite));
    xml_close(&x->out, "CompleteMultipartUploadResult");
    return true;
}
