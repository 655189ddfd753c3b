/* The functions of hyperloglog_commands[] (hyperloglog_table.c):
 *   hyperloglog.c        PFADD PFCOUNT PFMERGE
 *   hyperloglog_debug.c  PFDEBUG PFSELFTEST */
#pragma once

#include "base/util/bytes.h"

struct call;
struct object;

void hyperloglog_pfadd(struct call *c);
void hyperloglog_pfcount(struct call *c);
void hyperloglog_pfmerge(struct call *c);
void hyperloglog_pfdebug(struct call *c);
void hyperloglog_pfselftest(struct call *c);

/* Looks up a HyperLogLog. Replies an error and returns false if the key has another type or the
 * string is not a HyperLogLog. *object is NULL if there is no such key. */
bool hyperloglog_find(struct call *c, struct bytes key, struct object **object);

/* Returns the bytes of a HyperLogLog. The object must come from hyperloglog_find. */
struct bytes hyperloglog_value(const struct object *object);

/* Checks that a new value of this size fits into the log entry. If not, replies an error and
 * returns false. */
bool hyperloglog_check_size(struct call *c, struct bytes key, size_t size);

/* Sets the key to the value. If the old value has the same size, writes only the chunks that
 * differ. */
void hyperloglog_store(struct call *c, struct bytes key, struct bytes value);

void hyperloglog_reply_damaged_error(struct call *c);
