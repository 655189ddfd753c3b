/* Reads a range of one version of an object, piece by piece: for a download, or for a copy. */
#pragma once

#include "server/s3/exchange.h"

/* All zero is valid. */
struct source {
    struct buf name, encoded;
    struct s3_record record; /* without its body */
    uint64_t at, end;        /* the bytes that are left; the owner may lower `at` again */
    uint64_t requested_at;
    size_t requested_size;
    size_t part_index;
    uint64_t part_begin;
};

/* Reads a reply of HEADOBJECT or GETOBJECT. *bytes: the whole object, if the reply has it. */
MUST_USE bool source_read_reply(struct bytes reply, struct s3_record *record, struct bytes *bytes);

/* The same, but keeps the record, and selects the whole object. */
MUST_USE bool source_open(struct source *source, struct bytes name, struct bytes reply,
                          struct bytes *bytes);
void source_free(struct source *source);

/* Returns the selected range of the whole object, which counts as read then. No bytes stay none. */
struct bytes source_take_from_whole(struct source *source, struct bytes whole);

/* Sends the command for the next bytes, if the exchange gets a permit, which it must release after
 * the reply. REQUIRES: bytes are left. */
void source_request(struct source *source, struct exchange *x, reply_fn *handle_reply);

/* Sets the bytes of that reply, or none if `at` has changed since. */
MUST_USE bool source_take_reply(struct source *source, struct bytes reply, struct bytes *bytes);

/* When room is scarce, a former object loses its pieces at once. If the exchange has failed for
 * this reason and has no command, this clears the error and returns true, a few times at most. The
 * caller then opens the source again. */
bool source_forgive_replacement(struct exchange *x);
