/* Function libraries (FUNCTION LOAD): Lua code that registers functions with
 * redis.register_function. FCALL executes these functions.
 *
 * The first line of a library is "#!lua name=<name>". Its code runs once when the library is
 * loaded. Until then it can only use redis.register_function, redis.log and some constants. The
 * functions can later use everything that scripts can use, except KEYS and ARGV: they receive their
 * keys and arguments as two parameters. */
#pragma once

#include "base/codec/fields.h"
#include "commands/lua/engine.h"

struct script_library;

enum { SCRIPT_LIBRARY_NAME_MAX = 1024 };

struct script_function {
    struct bytes name;
    uint32_t flags; /* SCRIPT_NO_WRITES etc. */
    bool has_description;
    struct bytes description;
};

/* A library in the form in which the cluster stores it (data/keyspace/catalog.h):
 *
 *   count:le32 function{count} code
 *   function := name_size:le32 name flags:le32 has_description:u8 size:le32 description
 *
 * With this form, most commands need not execute the code. script_read_library returns a reader
 * that begins at the first function. From damaged data, the reader returns fewer functions or no
 * code, but never an invalid function. */
struct script_library_reader {
    struct fields fields;
    uint32_t functions_left;
};
struct script_library_reader script_read_library(struct bytes data);
/* Reads the next function. Returns false if there are no more functions. */
bool script_read_next_function(struct script_library_reader *reader,
                               struct script_function *function);
/* Returns the complete code, with its first line. */
struct bytes script_read_library_code(struct bytes data);

/* Reads the name from the first line of the code, and writes it to the empty buffer `name`. Returns
 * false and writes the reason to `error` if the line is invalid. */
MUST_USE bool script_parse_library_name(struct bytes code, struct buf *name, struct buf *error);

/* Compiles the code, runs it once, and appends the library in its stored form to `data`. Returns
 * false and writes the reason to `error` if the code is invalid or `tick` has ended it. Only the
 * functions `tick` and `log` of the host are called, with run->context = context. The code must
 * have a valid first line. */
MUST_USE bool script_check_library(struct script_engine *engine, struct bytes code,
                                   const struct script_host *host, void *context, struct buf *data,
                                   struct buf *error);

/* Creates a library, which borrows the code until it is freed. The code is not compiled yet. */
struct script_library *script_library_new(struct script_engine *engine, struct bytes code);
/* Frees the library. A function of the library that is running continues. NULL is legal. */
void script_library_free(struct script_library *library);

/* Runs a function of the library to its end, and writes its reply or error to run->out. If the
 * library has no idle interpreter, the run first loads the code into a new interpreter. The local
 * variables of the library then have their initial values. */
void script_run_function(struct script_library *library, struct bytes name, struct script_run *run);
