#include "base/codec/position.h"

#include <inttypes.h>

#include "base/codec/hex.h"
#include "base/util/number.h"

enum { ID_DIGITS = 16 };

void stream_position_append(struct buf *out, struct stream_position position)
{
    buf_printf(out, "%" PRIu64, position.time_us);
    if (position.cluster_id != 0)
        buf_printf(out, "-%016" PRIx64, position.cluster_id);
}

bool stream_position_parse(struct bytes text, struct stream_position *position)
{
    *position = (struct stream_position){0};
    if (text.size > ID_DIGITS && text.data[text.size - ID_DIGITS - 1] == '-') {
        if (!hex_parse_u64(bytes_skip(text, text.size - ID_DIGITS), &position->cluster_id) ||
            position->cluster_id == 0)
            return false;
        text.size -= ID_DIGITS + 1;
    }
    return number_parse_u64(text, &position->time_us) && position->time_us <= INT64_MAX;
}
