/* Turns a dataset into the bytes of an RDB file, one slice at a time: for SAVE and for SYNC.
 *
 * The file has the function libraries and the keys, but no users, scripts and tokens. It gets the
 * oldest version that can hold the data. The version is at the beginning of the file, so the dump
 * first reads the K rows once without any output (the survey).
 *
 * Memory does not depend on the size of the data or of a value: a dump holds one slice and one
 * element. Only the consumer groups of one stream, and prepared participants, are loaded together
 * (LIMITS.md). The functions block, so a helper thread calls them; only one thread at a time may
 * use a dump. */
#pragma once

#include "base/util/buf.h"

struct row_source;

enum { DUMP_SLICE_SIZE = 256 * 1024 };

struct dump_options {
    int64_t now_ms; /* Unix time; keys that have expired by then are left out; 0: none */
    /* The AUX fields quoin-origin, which is the first one, quoin-position and ctime. */
    const char *origin;   /* borrowed; NULL: the field is left out */
    uint64_t position_us; /* the time of the cut */
    uint64_t cluster_id;  /* the other part of the position (base/codec/position.h) */
    uint64_t created_us;  /* Unix time */
    bool compresses;      /* LZF for strings (rdbcompression) */
    bool omits_checksum;  /* rdbchecksum no */
    bool omits_keys;      /* redis-cli --functions-rdb */
    bool is_for_valkey;   /* hash fields with a TTL get the format of Valkey 9, not of Redis 7.4 */
    bool rejects_field_ttl; /* the reader is too old for a hash field with a TTL: it is an error */
};

enum dump_step {
    DUMP_MORE,   /* call dump_next again */
    DUMP_DONE,   /* the file is complete */
    DUMP_FAILED, /* see dump_error; the output is no valid file */
};

struct dump;

/* `sources` has one row source for each shard. The dump borrows them until dump_free, and copies
 * the array and the options. It reads nothing yet, so any thread may call this function. */
struct dump *dump_new(struct row_source *const *sources, uint32_t shard_count,
                      const struct dump_options *options);
void dump_free(struct dump *dump); /* NULL is legal */

/* Reads about DUMP_SLICE_SIZE bytes of rows, and appends the next bytes of the file to `out`. It
 * appends nothing during the survey. The last bytes come together with DUMP_DONE. */
enum dump_step dump_next(struct dump *dump, struct buf *out);

/* After DUMP_FAILED: a phrase for the log that names the cause, and the key if there is one. */
const char *dump_error(const struct dump *dump);

uint64_t dump_key_count(const struct dump *dump); /* the keys that were written so far */

/* After the survey: NULL if Redis 6.2 can read the file. Otherwise a phrase for the log that names
 * the oldest server that can read it, and the first key or library that needs this server. */
const char *dump_requirement(const struct dump *dump);

/* After the survey: NULL, or a phrase for the log that names the first library which seems to need
 * Valkey, although the file is for Redis. */
const char *dump_warning(const struct dump *dump);
