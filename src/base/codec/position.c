#include "base/codec/position.h"

#include <inttypes.h>
#include <string.h>

#include "base/util/number.h"

enum { ID_DIGITS = 16 };

void stream_position_append(struct buf *out, struct stream_position position)
{
    buf_printf(out, "%" PRIu64, position.time_us);
    if (position.cluster_id != 0)
        buf_printf(out, "-%016" PRIx64, position.cluster_id);
}

static bool parse_id(const uint8_t text[static ID_DIGITS], uint64_t *id)
{
    static const char digits[] = "0123456789abcdef";
    for (int i = 0; i < ID_DIGITS; i++) {
        const char *digit = memchr(digits, text[i], sizeof(digits) - 1);
        if (digit == NULL)
            return false;
        *id = *id << 4 | (uint64_t)(digit - digits);
    }
    return *id != 0;
}

bool stream_position_parse(struct bytes text, struct stream_position *position)
{
    *position = (struct stream_position){0};
    if (text.size > ID_DIGITS && text.data[text.size - ID_DIGITS - 1] == '-') {
        if (!parse_id(text.data + text.size - ID_DIGITS, &position->cluster_id))
            return false;
        text.size -= ID_DIGITS + 1;
    }
    return number_parse_u64(text, &position->time_us) && position->time_us <= INT64_MAX;
}
