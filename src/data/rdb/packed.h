/* Reads small collections that Redis serializes into one string: listpacks since 7.0, ziplists
 * before that, and zipmaps before 2.6. Everything is checked (L11). data/rdb/rdb.h has the
 * functions that write listpacks. */
#pragma once

#include "data/rdb/rdb.h"

enum packed_form { PACKED_LISTPACK, PACKED_ZIPLIST, PACKED_ZIPMAP };

/* The state while a serialized collection is read. The serialized bytes are borrowed. */
struct packed {
    enum packed_form form;
    struct bytes rest;     /* the entries that are not read yet */
    uint32_t count;        /* number of entries read */
    uint32_t stated_count; /* number of entries in the header, or PACKED_COUNT_UNKNOWN */
    uint32_t last_size;    /* ziplist: size of the previous entry; 0: there was none */
    uint32_t last_at_end;  /* ziplist: size of the last entry according to the header */
};

#define PACKED_COUNT_UNKNOWN UINT32_MAX

/* Starts to read a serialized collection. Returns false if its head or its end marker is
 * invalid. */
MUST_USE bool packed_open(struct packed *packed, enum packed_form form, struct bytes bytes);

/* Reads the next entry; in a zipmap fields and values alternate. packed_next replaces *text with
 * the entry. Both return false at the end and when the bytes are damaged. */
MUST_USE bool packed_next_entry(struct packed *packed, struct packed_entry *entry);
MUST_USE bool packed_next(struct packed *packed, struct buf *text);

/* Returns true if all entries were read, and if their number and sizes agree with the header of the
 * collection. */
bool packed_is_at_end(const struct packed *packed);
