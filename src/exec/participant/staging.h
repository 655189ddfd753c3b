/* A participant *stages* the E rows of a value that arrives from another shard
 * (exec/multikey/relocation.h). It logs them at once, in entries of their own, under the ids of
 * unfinished objects (exec/state/unfinished.h). So neither the memory nor the P row limits the
 * value. Nobody can see the rows until a held change gives them a K row. */
#pragma once

#include "base/util/id_list.h"
#include "data/keyspace/head_row.h"

struct participant;

/* The elements of a value, or its page index. */
struct staged_object {
    uint64_t source_id; /* its id in the other shard; 0: unused */
    uint64_t id;
};

struct staging {
    struct staged_object objects[2]; /* of the value that has no K row yet */
    struct id_list claims;
    uint64_t index; /* of the last entry with staged rows; the next step waits for it */
};

/* ---- for commands of a participant that does not lock its whole shard ---- */

/* Logs E rows that have the ids of the other shard. Returns false if they are invalid (L11); some
 * may be logged then. */
MUST_USE bool staging_add_rows(struct participant *participant, struct bytes rows);

/* Ends the value, and replaces the ids in its head by those of this shard. Returns false if the
 * staged rows are those of another value, or are not applied yet (L11). */
MUST_USE bool staging_end_value(struct participant *participant, struct head *head);

/* ---- for the participants ---- */

bool staging_is_unapplied(const struct participant *participant);

/* Replaces the claims by those on the objects that the rows of a P row finish, if any. */
void staging_restore(struct participant *participant, struct bytes rows);
void staging_fini(struct participant *participant);
