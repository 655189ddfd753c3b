/* Reports of hot keys show the name of a key only to a user who may read this key. */
#pragma once

#include "server/stats/top_keys.h"

struct session;

/* Like top_keys_list, but without the keys that the session's user must not see. A name that is
 * not stored completely cannot be compared with patterns, so it needs access to all keys. */
size_t key_names_list_visible(const struct session *session, const struct top_keys *top,
                              struct top_key out[static TOP_KEYS_MAX]);
