/* The part of eval.c that the check of a new library uses, too. */
#pragma once

#include "base/util/bytes.h"
#include "exec/state/request.h"

struct exec;

/* Returns the engine that stores and runs Lua scripts. */
struct script_engine *eval_script_engine(struct exec *exec);

/* SCRIPT KILL and FUNCTION KILL: end all scripts of EVAL, or all functions of FCALL, that run on
 * this node. If the results for them differ, returns the largest one. base/net/PEER.md has these
 * numbers. */
enum exec_kill {
    EXEC_KILL_NONE = 0,
    EXEC_KILL_OTHER = 1, /* SCRIPT KILL found a function, or FUNCTION KILL found a script. */
    EXEC_KILL_DONE = 2,
};
enum exec_kill eval_kill(struct exec *exec, bool is_function);

/* eval_get_running_function describes the function of FCALL that has run for the longest time. It
 * returns false if no function runs. */
struct exec_running_function {
    const struct bytes *argv; /* the arguments of FCALL */
    int argc;
    uint64_t busy_us;
};
bool eval_get_running_function(const struct exec *exec, struct exec_running_function *running);

/* ---- for exec/ ---- */

/* Writes a message of redis.log to the log of the server. level: 0 to 3. */
void eval_write_log(const struct exec *exec, int level, struct bytes text);
