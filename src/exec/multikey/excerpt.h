/* An *excerpt* is as much of a value as a command needs, in the format of DUMP. With the excerpts
 * of its keys, the command has the same reply and events as with their complete values. Each
 * excerpt of a value with an unsuitable type is a head.
 *
 * A participant replies nil for a missing key, and otherwise a bulk string:
 *
 *   excerpt := payload count:le32 is_whole:u8 expire_ms:le64 type:u8
 *
 * The count and the type are those of the key, not of the payload. */
#pragma once

#include "commands/core/call.h"
#include "exec/txn/too_large.h"

/* A command that needs more bytes of the values of other shards is refused (L12). */
enum { EXCERPTS_SIZE_MAX = 128 << 20 };

#define EXCERPTS_TOO_LARGE                                                                         \
    TXN_TOO_LARGE "a command would copy more than 128 MiB; use a hash tag, so that its keys "      \
                  "are in one shard"

enum excerpt_kind {
    /* A list with one element for a list, and an empty string for the other types. */
    EXCERPT_HEAD = 'h',
    EXCERPT_WHOLE = 'w',
    /* The whole value if it is small, and otherwise its head. */
    EXCERPT_SMALL = 'z',
    /* The same, but also only the head of a collection that is not completely in memory. */
    EXCERPT_AT_HAND = 'y',
    /* The members of a set or sorted set that the first argument has, too, which is the payload of
     * such a value or empty. Members that neither has fill it up to the count in the second one. */
    EXCERPT_COMMON = 'c',
    /* As many elements of one end of a list as the argument says, and one more if there is one. */
    EXCERPT_LEFT = 'l',
    EXCERPT_RIGHT = 'r',
    /* At least as many elements as the argument says, or all: from one end of a list or a sorted
     * set, or any of a set. */
    EXCERPT_FIRST = 'a',
    EXCERPT_LAST = 'b',
    /* A set that has the argument if the value has it, and one more member if there is one. */
    EXCERPT_MEMBER = 'm',
    /* A stream without entries, with its last id, and with the group that an argument may name. */
    EXCERPT_STREAM = 's',
    /* A string completely, or the fields of a hash that the arguments name. */
    EXCERPT_FIELDS = 'f',
};

/* The internal commands `NAME key kind [argument ...]`. The second one locks the key
 * exclusively. */
#define EXCERPT_COMMAND            "excerpt"
#define EXCERPT_FOR_CHANGE_COMMAND "excerpt-for-change"

/* `NAME key` replies the whole value for another key. It keeps no pages, so the value may be larger
 * than one command may otherwise use. */
#define EXCERPT_TO_COPY_COMMAND "excerpt-to-copy"

void excerpt_reply(struct call *c);
void excerpt_reply_to_copy(struct call *c);
bool excerpt_needs_values(const struct bytes *argv, int argc);

struct excerpt {
    uint8_t type; /* enum object_type; TYPE_NONE: the key does not exist */
    bool is_whole;
    uint32_t count; /* of the elements; 0 for a string; unknown if it was not loaded */
    int64_t expire_ms;
    struct bytes payload; /* points into the reply */
};

/* Reads a reply in RESP2. Returns false if it is invalid (L11). Does not check the payload. */
MUST_USE bool excerpt_decode(struct bytes reply, struct excerpt *excerpt);
