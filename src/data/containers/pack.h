/* A pack is a compact sequence of byte strings in one allocation. Small hashes, sets and sorted
 * sets are packs, and so are the nodes of lists. Integers are stored in binary, so "1234567" takes
 * 4 bytes instead of 8. A pack can be iterated in both directions.
 *
 * The position of an entry is an offset. It is valid until the next change of the pack. PACK_END is
 * the position after the last entry. Functions that change a pack may move it and return its new
 * address. An entry has at most PACK_ENTRY_MAX bytes of text and a pack at most PACK_SIZE_MAX bytes
 * (ASSERT); the directive entry-max keeps all commands below these limits. A search by content or
 * index is O(n). All other functions are O(1), plus a memmove for changes. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    PACK_SIZE_MAX = 1 << 30,
    PACK_ENTRY_MAX = PACK_SIZE_MAX,
    PACK_INT_TEXT_MAX = 20, /* size of the scratch buffer for pack_get */
    PACK_HEAD_SIZE = 8,     /* size of a pack without entries */
};

#define PACK_END UINT32_MAX

typedef uint32_t pack_position;

struct pack;

struct pack *pack_new(void);
void pack_free(struct pack *pack); /* NULL is legal */
struct pack *pack_copy(const struct pack *pack);

uint32_t pack_count(const struct pack *pack); /* number of entries; O(1) */
size_t pack_size(const struct pack *pack);    /* size of the encoded entries in bytes */
size_t pack_memory(const struct pack *pack);  /* allocated size */

/* Returns the size in bytes that an entry with this text would have in a pack. */
size_t pack_entry_size(struct bytes text);

pack_position pack_first(const struct pack *pack);                  /* PACK_END when empty */
pack_position pack_last(const struct pack *pack);                   /* PACK_END when empty */
pack_position pack_next(const struct pack *pack, pack_position at); /* PACK_END after the last */
/* Returns the entry before `at`, or PACK_END if `at` is the first one. If `at` is PACK_END, returns
 * the last entry. */
pack_position pack_prev(const struct pack *pack, pack_position at);

/* Returns the entry at `index`, starting from the nearer end. A negative index counts from the end
 * (-1: the last). Returns PACK_END if there is no such entry. O(n). */
pack_position pack_at(const struct pack *pack, int64_t index);

/* Returns the entry as text. If the entry is an integer, writes it to `scratch` as decimal text,
 * and the result points to `scratch`. */
struct bytes pack_get(const struct pack *pack, pack_position at, char *scratch);

/* Reads an entry that is stored as an integer; returns false for any other entry. An entry is
 * stored as an integer if its text is the canonical decimal of an int64. */
bool pack_get_int(const struct pack *pack, pack_position at, int64_t *value);

bool pack_entry_equals(const struct pack *pack, pack_position at, struct bytes text);

/* Returns the position of the first entry at or after `from` that has this text, or PACK_END. After
 * each comparison, the function skips `skip` entries. For example, in a pack of field, value pairs,
 * skip 1 compares only the fields. O(n). */
pack_position pack_find(const struct pack *pack, pack_position from, struct bytes text,
                        uint32_t skip);
/* Returns whether the entries differ that pack_find compares from the first one on. O(n) for
 * hundreds of entries. */
bool pack_has_distinct_entries(const struct pack *pack, uint32_t skip);

/* Inserts an entry before `at`, or at the end if `at` is PACK_END. The text must not be inside the
 * pack. */
MUST_USE struct pack *pack_insert(struct pack *pack, pack_position at, struct bytes text);
MUST_USE struct pack *pack_append(struct pack *pack, struct bytes text);
MUST_USE struct pack *pack_append_integer(struct pack *pack, int64_t value);
MUST_USE struct pack *pack_prepend(struct pack *pack, struct bytes text);
MUST_USE struct pack *pack_replace(struct pack *pack, pack_position at, struct bytes text);

/* Removes up to `count` entries, beginning with the one at `at`. The entry after them then has the
 * position `at`. Call pack_at_or_end to find out whether there is one. */
MUST_USE struct pack *pack_remove(struct pack *pack, pack_position at, uint32_t count);

/* For use after pack_remove. Returns `at` if there is an entry at this position, or PACK_END if
 * `at` is now the end of the pack. */
pack_position pack_at_or_end(const struct pack *pack, pack_position at);

/* Divides the pack into groups of `stride` entries and reorders the groups: group i moves to index
 * places[i]. `places` is a permutation of at most 256 indexes. */
MUST_USE struct pack *pack_reorder(struct pack *pack, uint32_t stride, const uint8_t *places);

/* Splits a pack: moves the entry at `at` and all later ones to a new pack, and returns the new
 * pack. */
MUST_USE struct pack *pack_split(struct pack **pack, pack_position at);

/* pack_bytes returns the encoded entries, as rows contain them. pack_from_bytes creates a pack from
 * a copy of such bytes. It checks them completely (L11) and returns NULL unless they are exactly
 * `count` entries. The count is not part of the bytes. */
struct bytes pack_bytes(const struct pack *pack);
MUST_USE struct pack *pack_from_bytes(struct bytes bytes, uint32_t count);
/* Like pack_from_bytes without the check, for bytes that the caller has built with the functions
 * below. This is much faster than to append to a pack, which is moved as it grows. */
MUST_USE struct pack *pack_from_valid_bytes(struct bytes bytes, uint32_t count);

/* These functions use such bytes in place. pack_bytes_are_valid is the check of pack_from_bytes.
 * pack_bytes_take removes the first entry from valid bytes, and returns it like pack_get.
 * pack_bytes_append adds an entry at their end. */
MUST_USE bool pack_bytes_are_valid(struct bytes bytes, uint32_t count);
struct bytes pack_bytes_take(struct bytes *bytes, char *scratch);
void pack_bytes_append(struct buf *bytes, struct bytes text);
void pack_bytes_append_integer(struct buf *bytes, int64_t value);
