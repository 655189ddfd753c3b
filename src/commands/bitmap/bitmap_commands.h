/* The functions of bitmap_commands[] (bitmap_table.c):
 *   bitmap.c    single bits, counting, searching, BITOP
 *   bitfield.c  BITFIELD and BITFIELD_RO */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

struct call;

void bitmap_setbit(struct call *c);
void bitmap_getbit(struct call *c);
void bitmap_bitcount(struct call *c);
void bitmap_bitpos(struct call *c);
void bitmap_bitop(struct call *c);
void bitmap_bitfield(struct call *c);
void bitmap_bitfield_ro(struct call *c);

/* Returns the key flags for these arguments: BITFIELD with only GET operations does not write. */
uint32_t bitmap_bitfield_key_flags(const struct bytes *argv, int argc);

/* Parses an offset in bits, below the maximum size of a string. If step is not 0, the argument may
 * also be "#n", which means n * step. If the argument is invalid, replies an error and returns
 * false. */
MUST_USE bool bitmap_parse_offset(struct call *c, int position, unsigned step, uint64_t *offset);
