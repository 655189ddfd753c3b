/* Random bytes are rarely HTTP or JSON. So a fuzzer also uses its input as a list of changes to a
 * valid sample. */
#pragma once

#include "base/util/buf.h"

enum { SAMPLE_CHANGE_SIZE = 3, SAMPLE_CHANGES_MAX = 4 };

/* A change has three bytes: its kind and its position, and a byte to write or insert. */
static inline void apply_change(struct buf *sample, const uint8_t *change, const char *special)
{
    size_t at = ((size_t)(change[0] >> 3) << 8 | change[1]) % sample->size;
    size_t rest = sample->size - at;
    if ((change[0] & 3) == 0) {
        memmove(sample->data + at, sample->data + at + 1, rest - 1);
        sample->size--;
        return;
    }
    if ((change[0] & 3) == 1) {
        buf_append_u8(sample, 0);
        memmove(sample->data + at + 1, sample->data + at, rest);
    }
    sample->data[at] =
        change[0] & 4 ? change[2] : (uint8_t)special[change[2] % (strlen(special) + 1)];
}

/* special: the bytes that have a meaning in the format. The caller frees the result. */
static inline struct buf change_sample(const char *valid, const char *special, struct bytes changes)
{
    struct buf sample = {0};
    buf_append_string(&sample, valid);
    for (size_t i = 0; i < SAMPLE_CHANGES_MAX && (i + 1) * SAMPLE_CHANGE_SIZE <= changes.size; i++)
        apply_change(&sample, changes.data + i * SAMPLE_CHANGE_SIZE, special);
    return sample;
}
