/* Where the keys of the queues are placed. A queue has its name as its key. The other keys are
 * ":LIST" for a list of all queues, and ":KIND:NAME" for a note about the queue NAME. */
#include "base/codec/slot.h"
#include "base/util/crc16.h"
#include "data/value/keyspaces.h"

static bool is_queue(struct bytes key)
{
    return key.size <= 1 || key.data[0] != ':';
}

static struct bytes subject_of_key(struct bytes key)
{
    const uint8_t *colon = is_queue(key) ? NULL : memchr(key.data + 1, ':', key.size - 1);
    return colon == NULL ? key : bytes_of(colon + 1, key.size - (size_t)(colon + 1 - key.data));
}

/* The lists have the slot 0, like an action without a queue, whose subject is empty. */
static uint16_t slot_of_subject(struct bytes subject)
{
    return subject.size == 0 || subject.data[0] == ':' ? 0 : crc16(subject) % SLOT_COUNT;
}

const struct service_keys queue_keys = {
    .subject_of_key = subject_of_key,
    .slot_of_subject = slot_of_subject,
    .unit_name = "queues",
    .is_unit = is_queue,
};
