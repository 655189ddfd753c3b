/* The value of notify-keyspace-events: letters in the configuration, a set of bits in memory. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

/* Converts letters of "g$lshzxetdnocKEm" to a set of bits, and ignores the letter a. The letter A
 * stands for the ten classes before n. Returns false if there is any other letter. */
MUST_USE bool config_events_parse(struct bytes letters, uint32_t *events);

/* Returns whether any letter selects the subkey notifications of Redis 8.8, which Quoin lacks. */
bool config_events_have_subkeys(struct bytes letters);

/* Appends the letters in the order in which CONFIG GET of Redis returns them. Appends A instead of
 * the ten classes before n if all of them are set. */
void config_events_append(struct buf *out, uint32_t events);
