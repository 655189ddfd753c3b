/* Passes the commands of this node's clients to the capture of HOTKEYS and to the sampler of
 * OBSERVE. While neither is active, the path of a request only tests is_recording. */
#pragma once

#include "base/util/bytes.h"
#include "base/util/prng.h"
#include "base/util/turn_time.h"

struct capture_options;
struct command;
struct key_capture;
struct key_sampler;
struct slot_rules;

struct hot_keys {
    bool is_recording;                   /* is_capturing, or the sampler is active */
    bool is_capturing;                   /* the capture is active */
    struct key_capture *capture;         /* NULL: there is none; remains after its stop */
    struct key_sampler *sampler;         /* NULL until it is first needed */
    const struct slot_rules *slot_rules; /* borrowed; may be NULL */
    struct prng prng;
};

/* A command, and what it has cost. */
struct command_cost {
    const struct command *command;
    const struct bytes *argv;
    int argc; /* 0: the arguments are unknown */
    int database;
    uint64_t busy_us;
    uint64_t net_size; /* bytes of the request and the reply */
};

void hot_keys_init(struct hot_keys *hot_keys, const struct slot_rules *slot_rules, uint64_t seed);
void hot_keys_fini(struct hot_keys *hot_keys);

/* Replaces the capture, which must not be active. With options NULL, only deletes it. */
void hot_keys_replace_capture(struct hot_keys *hot_keys, const struct capture_options *options,
                              struct turn_time now);
void hot_keys_stop_capture(struct hot_keys *hot_keys, struct turn_time now);

/* Begins or extends the lease of the sampler, and returns the sampler. */
const struct key_sampler *hot_keys_keep_sampling(struct hot_keys *hot_keys, struct turn_time now);

/* The following functions require is_recording. */

void hot_keys_update(struct hot_keys *hot_keys, struct turn_time now); /* at the start of a turn */

/* Returns whether the next hot_keys_record uses the arguments of its command. */
bool hot_keys_need_arguments(const struct hot_keys *hot_keys);
void hot_keys_record(struct hot_keys *hot_keys, const struct command_cost *use);

/* Adds further costs of a command that was recorded. REQUIRES: is_capturing. */
void hot_keys_add_costs(struct hot_keys *hot_keys, const struct command_cost *use);
