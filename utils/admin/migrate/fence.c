#include "fence.h"

#include <inttypes.h>

#include "base/util/hash.h"

#define DIRECTIVE "min-replicas-to-write"

enum { FENCE_BASE = 1000000000, OLD_VALUES = 100, TAGS = FENCE_BASE / OLD_VALUES };

uint64_t fence_tag_of(const struct side *target)
{
    struct bytes id = side_text(target, side_is_quoin(target) ? "cluster_id" : "run_id");
    return 1 + hash_bytes(id, 0) % (TAGS - 1);
}

static bool read_number(struct side *side, const char *directive, uint64_t *value)
{
    struct bytes text;
    bool is_read = side_get_config(side, directive, &text);
    *value = number_of(text);
    return is_read;
}

bool fence_read(struct side *side, uint64_t *tag)
{
    uint64_t value;
    bool is_read = read_number(side, DIRECTIVE, &value);
    *tag = value < FENCE_BASE ? 0 : (value - FENCE_BASE) / OLD_VALUES;
    return is_read;
}

bool fence_read_replicas_min(struct side *side, uint64_t *count)
{
    bool is_read = read_number(side, DIRECTIVE, count);
    if (*count >= FENCE_BASE)
        *count %= OLD_VALUES;
    return is_read;
}

bool fence_set(struct side *side, uint64_t tag)
{
    uint64_t value, lag_s;
    if (!read_number(side, DIRECTIVE, &value) || !read_number(side, "min-replicas-max-lag", &lag_s))
        return false;
    if (lag_s == 0)
        return failure_set(side->failure, TOOL_UNABLE,
                           "%s cannot refuse writes while min-replicas-max-lag is 0. Send it "
                           "CONFIG SET min-replicas-max-lag 10",
                           side_address(side));
    uint64_t old = value >= OLD_VALUES && value < FENCE_BASE ? OLD_VALUES - 1 : value % OLD_VALUES;
    return side_call(side, "CONFIG SET " DIRECTIVE " %" PRIu64,
                     FENCE_BASE + tag * OLD_VALUES + old) != NULL;
}

bool fence_lift(struct side *side)
{
    uint64_t value;
    return read_number(side, DIRECTIVE, &value) &&
           (value < FENCE_BASE ||
            side_call(side, "CONFIG SET " DIRECTIVE " %" PRIu64, value % OLD_VALUES) != NULL);
}

/* A cluster of Quoin has the directive in its log. */
bool fence_save(struct side *side)
{
    return (side_is_quoin(side) && side_number(side, "members") > 1) ||
           side_call(side, "CONFIG REWRITE") != NULL;
}
