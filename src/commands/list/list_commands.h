/* The functions of list_commands[] (list_table.c):
 *   list.c        elements by index and content
 *   list_move.c   pushing, popping and moving, and the blocking forms
 *   list_movem.c  moving several elements */
#pragma once

#include "base/util/bytes.h"

struct call;

void list_lpush(struct call *c);
void list_rpush(struct call *c);
void list_lpushx(struct call *c);
void list_rpushx(struct call *c);
void list_lpop(struct call *c);
void list_rpop(struct call *c);
void list_llen(struct call *c);
void list_lrange(struct call *c);
void list_lindex(struct call *c);
void list_lset(struct call *c);
void list_linsert(struct call *c);
void list_lrem(struct call *c);
void list_ltrim(struct call *c);
void list_lpos(struct call *c);
void list_lmove(struct call *c);
void list_rpoplpush(struct call *c);
void list_lmpop(struct call *c);
void list_blpop(struct call *c);
void list_brpop(struct call *c);
void list_blmove(struct call *c);
void list_brpoplpush(struct call *c);
void list_blmpop(struct call *c);
void list_lmovem(struct call *c);
void list_blmovem(struct call *c);

/* Parses the word LEFT or RIGHT. If the argument is another word, replies an error and returns
 * false. */
bool list_parse_side(struct call *c, int at, bool *is_head);

/* These functions report the keyspace event of a push, such as "lpush", or of a pop. */
void list_notify_push(struct call *c, bool at_head, struct bytes key);
void list_notify_pop(struct call *c, bool from_head, struct bytes key);
