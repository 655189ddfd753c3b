/* A connection to one server of a migration, with its last reply to INFO. In this folder, a
 * function that returns false or NULL has stored the reason in the struct failure. */
#pragma once

#include "../client.h"

#define TEXT(bytes) (int)(bytes).size, (bytes).size == 0 ? "" : (const char *)(bytes).data

struct failure {
    enum tool_exit code;
    char text[1024]; /* empty: the step has printed its result */
};

/* Always returns false. The old text may be an argument. */
bool failure_set(struct failure *failure, enum tool_exit code, const char *format, ...)
    PRINTF_LIKE(3, 4);

struct address {
    char text[MEMBERS_HOST_MAX + 16]; /* host:port */
};

struct address address_of(struct bytes host, uint64_t port);
uint64_t number_of(struct bytes text); /* 0 unless the text is a number */

/* Initialize the first three fields, which are borrowed, and call side_init. */
struct side {
    const struct tool *tool;
    struct failure *failure;
    struct client_origin origin;
    struct client *client;
    struct buf info;
    struct bytes refusal; /* the error reply to the last command, or empty */
    bool is_connected;
};

MUST_USE bool side_init(struct side *side);
void side_fini(struct side *side); /* also after a failure, and without side_init */

/* Connects unless the side is connected to this address, and reads INFO. NULL: that of the URL. */
MUST_USE bool side_connect(struct side *side, const char *address);
MUST_USE bool side_refresh(struct side *side); /* reads INFO */
const char *side_address(const struct side *side);

/* ---- commands, as in client.h; an error reply is a failure ---- */

const struct client_reply *side_exchange(struct side *side, struct bytes commands);
const struct client_reply *side_call_words(struct side *side, const struct bytes *words,
                                           size_t count);
const struct client_reply *side_call(struct side *side, const char *format, ...) PRINTF_LIKE(2, 3);

/* Returns whether the last reply was an error with this beginning. */
bool side_has_refused(const struct side *side, const char *prefix);

/* *value is valid until the next command, and empty for an unknown directive. */
MUST_USE bool side_get_config(struct side *side, const char *name, struct bytes *value);
MUST_USE bool side_set_config(struct side *side, const char *name, struct bytes value);

/* ---- the last INFO; a missing field is empty or 0 ---- */

struct bytes side_text(const struct side *side, const char *name);
uint64_t side_number(const struct side *side, const char *name);
bool side_reports(const struct side *side, const char *name, const char *value);

/* A line such as "db3:keys=1,expires=0". Initialize only `rest`, with the whole INFO. */
struct info_row {
    struct bytes rest, values;
    uint64_t number;
};

bool info_row_next(struct info_row *row, const char *prefix);
struct bytes info_row_value(const struct info_row *row, const char *name);

bool side_is_quoin(const struct side *side);
uint64_t side_key_count(const struct side *side);

/* Returns whether REPLICAOF is in effect. The roles within a cluster of Quoin do not count. */
bool side_is_replica(const struct side *side);
struct address side_master(const struct side *side);
