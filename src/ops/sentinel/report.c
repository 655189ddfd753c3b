#include "ops/sentinel/report.h"

#include "base/util/endian.h"

enum {
    AT_EPOCH = 0,
    AT_NAMED = 8,
    AT_FLAGS = 16,
    AT_DATA_PORT = 17,
    AT_SENTINEL_PORT = 19,
    AT_HOST = 21,
};

enum { FLAG_CAN_SERVE = 1, FLAG_CONFIRMS_NAMED = 2 }; /* Other flags are ignored. */

#define EPOCH_MAX (UINT64_C(1) << 62)

void sentinel_report_append(struct buf *out, const struct sentinel_report *report)
{
    uint8_t head[AT_HOST];
    put_le64(head + AT_EPOCH, report->epoch);
    put_le64(head + AT_NAMED, report->named);
    head[AT_FLAGS] = (uint8_t)((report->can_serve ? FLAG_CAN_SERVE : 0) |
                               (report->confirms_named ? FLAG_CONFIRMS_NAMED : 0));
    put_le16(head + AT_DATA_PORT, report->address.data_port);
    put_le16(head + AT_SENTINEL_PORT, report->address.sentinel_port);
    buf_append(out, bytes_of(head, sizeof(head)));
    buf_append_string(out, report->address.host);
}

bool sentinel_report_decode(struct bytes bytes, struct sentinel_report *out)
{
    if (bytes.size < AT_HOST || bytes.size > AT_HOST + MEMBERS_HOST_MAX)
        return false;
    /* The host becomes a word of events and of INFO. */
    for (size_t at = AT_HOST; at < bytes.size; at++) {
        if (bytes.data[at] <= ' ')
            return false;
    }
    *out = (struct sentinel_report){
        .epoch = get_le64(bytes.data + AT_EPOCH),
        .named = get_le64(bytes.data + AT_NAMED),
        .can_serve = (bytes.data[AT_FLAGS] & FLAG_CAN_SERVE) != 0,
        .confirms_named = (bytes.data[AT_FLAGS] & FLAG_CONFIRMS_NAMED) != 0,
        .address.data_port = get_le16(bytes.data + AT_DATA_PORT),
        .address.sentinel_port = get_le16(bytes.data + AT_SENTINEL_PORT),
    };
    memcpy(out->address.host, bytes.data + AT_HOST, bytes.size - AT_HOST);
    return out->epoch <= EPOCH_MAX && (out->epoch == 0) == (out->named == 0);
}
