/* notify-keyspace-events is stored as a set of bits. So CONFIG GET returns its letters in the order
 * of the array `letters`, as in Redis, and not in the order in which the operator wrote them. */
#include "base/config/events.h"

#include "base/config/config.h"

/* Bit i of a set represents letters[i]. */
static const char letters[] = "g$lshzxetdnocKEm";

enum { ALL_CLASSES = (1 << 10) - 1 }; /* the letters g to d, which A abbreviates */

bool config_events_parse(struct bytes text, uint32_t *events)
{
    uint32_t set = 0;
    for (size_t i = 0; i < text.size; i++) {
        const char *at = memchr(letters, text.data[i], sizeof(letters) - 1);
        if (text.data[i] == 'A')
            set |= ALL_CLASSES;
        else if (at != NULL)
            set |= 1U << (at - letters);
        else if (text.data[i] != 'a') /* the arrays of Redis 8.8, which cannot exist here */
            return false;
    }
    *events = set;
    return true;
}

bool config_events_have_subkeys(struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] != 0 && strchr("STIV", text.data[i]) != NULL)
            return true;
    }
    return false;
}

void config_events_append(struct buf *out, uint32_t events)
{
    ASSERT(events >> (sizeof(letters) - 1) == 0);
    bool has_all = (events & ALL_CLASSES) == ALL_CLASSES;
    if (has_all)
        buf_append_u8(out, 'A');
    for (uint32_t i = 0; i < sizeof(letters) - 1; i++) {
        bool is_abbreviated = has_all && (ALL_CLASSES >> i & 1) != 0;
        if ((events >> i & 1) != 0 && !is_abbreviated)
            buf_append_u8(out, (uint8_t)letters[i]);
    }
}

bool config_has_event_class(const struct config *config, char event_class)
{
    const char *at = memchr(letters, event_class, sizeof(letters) - 1);
    return at != NULL && (config->notify_keyspace_events >> (at - letters) & 1) != 0;
}
