/* Reads the logs of remote shards while clients of this node use CLIENT TRACKING, so that they get
 * their invalidations as if the node had applied these entries (exec/remote.h). */
#pragma once

struct changed_keys;
struct placement_options;

struct changed_keys *changed_keys_new(const struct placement_options *options); /* borrows */
void changed_keys_free(struct changed_keys *changed);

/* Call it in each turn. O(1) unless clients cache keys, and the archive has made progress. */
void changed_keys_continue(struct changed_keys *changed);
/* Sends the first requests if a client has turned tracking on in this turn. Reports nothing. */
void changed_keys_begin(struct changed_keys *changed);
