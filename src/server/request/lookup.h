/* Finds the command of a request, and begins to fetch its key from memory. A front end does this
 * for several requests before it executes the first one, so that the reads of memory overlap. They
 * have no effect on the result: when a request is executed, it looks up its key as usual. */
#pragma once

#include "exec/state/request.h"

struct command_stats;

/* What is known about a request before it is executed. */
struct parsed_request {
    size_t size;                     /* bytes that the front end has received for the request */
    bool has_large_argument;         /* an argument is longer than OBJECT_KEY_MAX */
    bool is_looked_up;               /* The fields below are valid. */
    const struct command *command;   /* NULL: unknown */
    const struct command *container; /* see command_table_resolve */
    struct command_stats *stats;
    struct exec_hashed_key hashed;
};

enum { COMMAND_CACHE_NAME_SIZE = 16 };

/* The last command name as the client wrote it, with the result of its look-up. Pipelines often
 * repeat the same command. All zero is valid and empty. */
struct command_cache {
    uint8_t name[COMMAND_CACHE_NAME_SIZE];
    uint8_t name_size; /* 0: none */
    const struct command *command;
    struct command_stats *stats;
};

/* Any thread may call this function. */
void parsed_request_init(struct parsed_request *parsed, const struct bytes *argv, int argc,
                         size_t size);

/* lookup_request finds the command, and begins to fetch the place of the first key in the hash
 * table. lookup_fetch_object is called some time later, and fetches the object of the key. Its
 * result is that of prefetch_object. */
void lookup_request(struct session *session, const struct bytes *argv, int argc,
                    struct parsed_request *parsed);
const struct object *lookup_fetch_object(const struct session *session,
                                         const struct parsed_request *parsed);

/* While the session's request waits for a cold key, lookup_load_ahead may be called for the
 * requests behind it. It starts to load their keys, too. */
bool lookup_awaits_load(const struct session *session);
void lookup_load_ahead(const struct session *session, const struct bytes *argv, int argc,
                       const struct parsed_request *parsed);

/* Finds only the command. */
void lookup_command(struct session *session, const struct bytes *argv, int argc,
                    struct parsed_request *parsed);

/* Like lookup_command, for a catalog write of another node (exec/catalog/writer.h). Its command has
 * no statistics. */
void lookup_catalog_write(struct bytes name, struct parsed_request *parsed);
