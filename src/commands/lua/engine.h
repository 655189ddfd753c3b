/* Runs the Lua scripts of clients (EVAL) with Lua 5.1 in a sandbox. Scripts have the same global
 * variables and libraries as in Redis.
 *
 * A run can be suspended inside a function of struct script_host while other scripts run, because
 * exec/ runs scripts on fibers. Each run has an interpreter to itself (interpreter.h). Scripts are
 * untrusted. A script cannot change global variables of other scripts or exceed the limits of stack
 * and memory. exec/ limits the run time with the function `tick`.
 *
 * A run needs a C stack of SCRIPT_STACK_SIZE bytes. */
#pragma once

#include "base/resp/resp_reply.h"
#include "base/util/bytes.h"

struct script;
struct script_engine;
struct script_run;
struct library_load;

enum {
    SCRIPT_SHA_SIZE = 40, /* hexadecimal digits */
    SCRIPT_TITLE_SIZE = 65,
    /* In bytes. It is large, because Lua's parser and calls from C functions are recursive. */
    SCRIPT_STACK_SIZE = 16 << 20,
    SCRIPT_MEMORY_MAX = 256 << 20, /* A run that needs more fails with "not enough memory". */
    /* While all interpreters together have more memory, a run gets only an equal share of this. */
    SCRIPT_SHARED_MEMORY = 512 << 20,
    /* An interpreter that keeps more between two runs may be closed, and loses its values. */
    SCRIPT_KEPT_MAX = 32 << 20,
    /* of all interpreters that have no run; at most script_run.memory_max of the last run */
    SCRIPT_IDLE_MEMORY_MAX = 256 << 20,
    SCRIPT_COMPILE_US_MAX = 1000000,   /* processor time of script_find_or_compile */
    SCRIPT_REPLY_MAX = 256 << 20,      /* maximum size of a script's reply */
    SCRIPT_ARGUMENTS_MAX = 1 << 30,    /* total size of the arguments of one redis.call */
    SCRIPT_CACHED_MAX = 5000,          /* maximum number of scripts in the cache */
    SCRIPT_CACHED_SIZE_MAX = 16 << 20, /* maximum total size of their texts */
};

#define SCRIPT_REPLY_TOO_BIG "ERR The command was executed, but its reply is too big for a script"

/* The flags that the first line of a script, or redis.register_function, can set. Only
 * SCRIPT_NO_WRITES and SCRIPT_NO_CLUSTER have an effect. */
enum script_flag {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_ALLOW_CROSS_SLOT_KEYS = 1 << 4,
};
extern const char *const script_flag_names[]; /* in the order of the bits; ends with NULL */

/* Functions that exec/ provides to scripts. They may use run->context, which the engine does not
 * use. */
struct script_host {
    /* Executes a command and appends its reply to run->reply, in the format run->protocol. Returns
     * false if the script must end; end_error then contains the error. May suspend the run. */
    bool (*call)(struct script_run *run, const struct bytes *argv, int argc);

    /* Called while a script runs, after every few thousand instructions or as much other work
     * (ticks.h), but never during a command. It may suspend the run, so that long scripts do not
     * block the server. Returns false if the script must end; end_error then contains the error,
     * and the function is not called again. */
    bool (*tick)(struct script_run *run);

    /* Logs a message of redis.log. level is 0 (debug) to 3 (warning). */
    void (*log)(struct script_run *run, int level, struct bytes text);

    /* For redis.acl_check_cmd: returns 1 if the user may run the command, 0 if not, and -1 if there
     * is no such command. */
    int (*may_run)(struct script_run *run, const struct bytes *argv, int argc);

    /* Counts an error nested in the reply of the script. The text is empty if the error was
     * counted for the command that has caused it. May be NULL. */
    void (*count_error)(struct script_run *run, struct bytes text);
};

/* One run of a script. The caller sets the first group of fields. The struct must exist until
 * script_run returns. */
struct script_run {
    const struct script_host *host;
    void *context;
    const struct bytes *keys;
    int key_count;
    const struct bytes *args;
    int arg_count;
    size_t memory_max;     /* a lower limit than SCRIPT_MEMORY_MAX; 0: none */
    uint32_t seed;         /* initial seed of math.random */
    struct reply out;      /* receives the script's reply */
    bool is_error_counted; /* set by script_run: INFO has already counted the error */

    /* These fields are for the functions of struct script_host. */
    struct buf reply; /* reply of the current command; freed by script_run */
    size_t memory;    /* bytes that the run has taken, with the allocation that causes a tick */
    uint8_t protocol; /* format of command replies: 2, or 3 after redis.setresp(3) */
    const char *end_error; /* the error, without "ERR", if a host function has ended the script */

    /* The fields below are private to the engine. */
    char title[SCRIPT_TITLE_SIZE]; /* the SHA-1 of the script, or the name of the function */
    struct library_load *load;     /* not NULL while the code of a library is loaded */
    uint16_t random[3];
    uintptr_t stack_begin; /* address of the C stack when the run began */
    size_t reply_begin;    /* offset at which the reply begins in `out` */
    bool is_ended;         /* a host function has ended the script */
};

/* For the functions of a host: ends the script with this error, unless it is NULL. Returns
 * whether the script continues. */
static inline bool script_end_if_error(struct script_run *run, const char *error)
{
    run->end_error = error;
    return error == NULL;
}

/* Creates an engine without an interpreter. The first script starts Lua, so an unused engine needs
 * almost no memory. */
struct script_engine *script_engine_new(void);

/* Frees the engine and its interpreters. Suspended runs must not be resumed after that. NULL is
 * legal. */
void script_engine_free(struct script_engine *engine);

/* Returns the size of the memory that the interpreters have allocated. */
uint64_t script_engine_memory(const struct script_engine *engine);
uint64_t
script_engine_script_count(const struct script_engine *engine); /* number of cached scripts */

/* Finds a cached script by its SHA-1 in hexadecimal, ignoring case. Returns NULL if there is none.
 * The result is valid until the next call of script_find_or_compile or script_remove_all. A run
 * that has begun does not need it any more. */
const struct script *script_find(struct script_engine *engine, struct bytes sha);

/* Returns the script with this text. Compiles it if it is not in the cache. If the text cannot be
 * compiled, writes the reason to `error` and returns NULL. When the cache is full, the least
 * recently used scripts are removed. */
const struct script *script_find_or_compile(struct script_engine *engine, struct bytes text,
                                            struct buf *error);
/* Removes all scripts from the cache. */
void script_remove_all(struct script_engine *engine);

/* Returns the SHA-1 of the script: SCRIPT_SHA_SIZE digits and a terminating 0. */
const char *script_sha(const struct script *script);
struct bytes script_text(const struct script *script);

/* The first line of a script can contain settings, such as "#!lua flags=no-writes".
 * script_has_shebang returns whether there is such a line. */
bool script_has_shebang(const struct script *script);
uint32_t script_flags(const struct script *script);

/* Runs the script to its end, and writes its reply or error to run->out. */
void script_run(const struct script *script, struct script_run *run);

/* Appends the SHA-1 of the text in SCRIPT_SHA_SIZE hexadecimal digits. */
void script_append_sha(struct buf *out, struct bytes text);
/* Copies a SHA-1 and converts its letters to lower case. Returns false if the size is wrong. */
bool script_copy_sha(struct bytes sha, char out[static SCRIPT_SHA_SIZE]);
