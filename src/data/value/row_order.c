/* Computes the insertion order that the K row of a small value contains, by sorting the names of
 * its elements. See row_order.h. */
#include "data/value/row_order.h"

#include "base/util/endian.h"
#include "data/value/value.h"

struct name {
    struct bytes text;
    uint64_t first; /* the first 8 bytes of the text as a number, for fast comparisons */
    char scratch[PACK_INT_TEXT_MAX];
};

static void read_name(const struct pack *pack, pack_position at, struct name *name)
{
    uint8_t first[sizeof(uint64_t)] = {0};
    name->text = pack_get(pack, at, name->scratch);
    size_t size = name->text.size < sizeof(first) ? name->text.size : sizeof(first);
    if (size > 0)
        memcpy(first, name->text.data, size);
    name->first = get_be64(first);
}

static bool is_name_below(const struct name *a, const struct name *b)
{
    return a->first != b->first ? a->first < b->first : bytes_compare(a->text, b->text) < 0;
}

/* `places` contains the indexes of `count` names, sorted by name. Returns the position in `places`
 * at which the index of a new name must be inserted. */
static uint32_t insertion_index(const struct name *names, const uint8_t *places, uint32_t count,
                                const struct name *name)
{
    uint32_t low = 0;
    while (low < count) {
        uint32_t middle = low + (count - low) / 2;
        if (is_name_below(&names[places[middle]], name))
            low = middle + 1;
        else
            count = middle;
    }
    return low;
}

void row_order_append(const struct pack *pack, uint32_t stride, struct buf *out)
{
    struct name names[ROW_ORDER_MAX];
    uint8_t places[ROW_ORDER_MAX];
    uint32_t count = 0;
    if (pack_count(pack) / stride > ROW_ORDER_MAX)
        return;
    for (pack_position at = pack_first(pack); at != PACK_END; count++) {
        read_name(pack, at, &names[count]);
        if (names[count].text.size > VALUE_NAME_SHORT_MAX)
            return;
        uint32_t place = insertion_index(names, places, count, &names[count]);
        memmove(places + place + 1, places + place, count - place);
        places[place] = (uint8_t)count;
        for (uint32_t i = 0; i < stride; i++)
            at = pack_next(pack, at);
    }
    buf_append(out, bytes_of(places, count));
}

bool row_order_is_valid(struct bytes places, uint32_t count)
{
    bool is_used[ROW_ORDER_MAX] = {false};
    if (places.size == 0)
        return true;
    if (places.size != count || count > ROW_ORDER_MAX)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        uint8_t place = places.data[i];
        if (place >= count || is_used[place])
            return false;
        is_used[place] = true;
    }
    return true;
}
