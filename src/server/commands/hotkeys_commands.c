/* HOTKEYS, with the arguments, errors and replies that Redis 8.8 shows to its clients. */
#include "server/commands/register.h"

#include "commands/core/call.h"
#include "commands/core/help.h"
#include "server/access/key_names.h"
#include "server/request/requests.h"
#include "server/stats/key_capture.h"

enum { KEY_COUNT_DEFAULT = 10, KEY_COUNT_MAX = 64, DURATION_MAX_S = 1000000 };

static struct hot_keys *hot_keys_of(const struct call *c)
{
    return &requests_of(c->session)->hot_keys;
}

/* ---- HOTKEYS START ---- */

/* The parsers return the position of the next option. After an error reply, they return 0. */
static int refuse(struct call *c, const char *error)
{
    call_error(c, "ERR %s", error);
    return 0;
}

/* Like Redis, this ignores an unknown metric beside a known one. */
static int parse_metrics(struct call *c, struct capture_options *options)
{
    int64_t count;
    if (c->argc < 4 || !call_is_word(c, 2, "metrics"))
        return refuse(c, "METRICS parameter is required");
    if (!call_parse_int_range(c, 3, 1, CAPTURE_METRICS, &count,
                              "ERR METRICS count must be > 0 and <= 2"))
        return 0;
    int end = 4 + (int)count;
    if (end > c->argc)
        return refuse(c, "METRICS count does not match number of metric types provided");
    for (int at = 4; at < end; at++) {
        bool is_cpu = call_is_word(c, at, "cpu");
        if (!is_cpu && !call_is_word(c, at, "net"))
            continue;
        bool *is_chosen = &options->has_metric[is_cpu ? CAPTURE_CPU : CAPTURE_NET];
        if (*is_chosen)
            return refuse(c, is_cpu ? "METRICS CPU defined more than once!"
                                    : "METRICS NET defined more than once!");
        *is_chosen = true;
    }
    if (!options->has_metric[CAPTURE_CPU] && !options->has_metric[CAPTURE_NET])
        return refuse(c, "METRICS no valid metrics passed. Supported: CPU|NET");
    return end;
}

/* Each node has all slots, as their leader or as a replica, so no slot is refused as foreign. */
static int parse_slots(struct call *c, int at, struct capture_options *options)
{
    int64_t count, slot;
    if (!c->session->sessions->config->cluster_enabled)
        return refuse(c, "SLOTS parameter cannot be used in non-cluster mode");
    if (options->selects_slots)
        return refuse(c, "SLOTS parameter already specified");
    if (!call_parse_int_range(c, at++, 1, SLOT_COUNT, &count,
                              "ERR SLOTS count must be between 1 and 16384"))
        return 0;
    if (count > c->argc - at)
        return refuse(c, "not enough slot numbers provided");
    options->selects_slots = true;
    for (; count > 0; count--, at++) {
        if (!call_parse_int_range(c, at, 0, SLOT_COUNT - 1, &slot,
                                  "ERR Invalid or out of range slot"))
            return 0;
        if (capture_has_slot(options, (size_t)slot))
            return refuse(c, "duplicate slot number");
        options->slots[slot / 8] |= (uint8_t)(1 << slot % 8);
    }
    return at;
}

static int parse_option(struct call *c, int at, struct capture_options *options)
{
    int64_t value = 0;
    bool is_valid = false;
    if (at + 1 == c->argc)
        return refuse(c, "syntax error");
    if (call_is_word(c, at, "slots"))
        return parse_slots(c, at + 1, options);
    if (call_is_word(c, at, "count")) {
        is_valid = call_parse_int_range(c, at + 1, 1, KEY_COUNT_MAX, &value,
                                        "ERR COUNT must be between 1 and 64");
        options->key_count = (size_t)value;
    } else if (call_is_word(c, at, "duration")) {
        is_valid = call_parse_int_range(c, at + 1, 1, DURATION_MAX_S, &value,
                                        "ERR DURATION must be between 1 and 1000000");
        options->duration_us = (uint64_t)value * 1000000;
    } else if (call_is_word(c, at, "sample")) {
        is_valid = call_parse_int_range(c, at + 1, 1, INT32_MAX, &value,
                                        "ERR SAMPLE ratio must be positive");
        options->sample_ratio = (uint64_t)value;
    } else {
        call_error_syntax(c);
    }
    return is_valid ? at + 2 : 0;
}

static void hotkeys_start(struct call *c)
{
    if (hot_keys_of(c)->is_capturing) {
        call_error(c, "ERR hotkey tracking session already in progress");
        return;
    }
    struct capture_options options = {.key_count = KEY_COUNT_DEFAULT, .sample_ratio = 1};
    int at = parse_metrics(c, &options);
    while (at != 0 && at < c->argc)
        at = parse_option(c, at, &options);
    if (at == 0)
        return;
    hot_keys_replace_capture(hot_keys_of(c), &options, c->session->sessions->now);
    reply_ok(&c->reply);
}

/* ---- HOTKEYS GET ---- */

/* A map whose size is known only at its end. */
struct result {
    struct call *call;
    size_t pair_count;
};

static struct reply *add_name(struct result *result, const char *name)
{
    result->pair_count++;
    reply_bulk_string(&result->call->reply, name);
    return &result->call->reply;
}

static void add_number(struct result *result, const char *name, uint64_t value)
{
    reply_int(add_name(result, name), (int64_t)value);
}

/* A range has its first and its last slot, or its only one. */
static void add_slot_ranges(struct result *result, const struct capture_options *options)
{
    struct reply *reply = add_name(result, "selected-slots");
    size_t head_at = reply_defer(reply), count = 0;
    for (size_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (!capture_has_slot(options, slot))
            continue;
        size_t first = slot;
        while (slot + 1 < SLOT_COUNT && capture_has_slot(options, slot + 1))
            slot++;
        reply_array(reply, slot == first ? 1 : 2);
        reply_int(reply, (int64_t)first);
        if (slot != first)
            reply_int(reply, (int64_t)slot);
        count++;
    }
    reply_defer_array(reply, head_at, count);
}

static void add_totals(struct result *result, const struct key_capture *capture,
                       enum capture_metric metric)
{
    static const struct {
        const char *sampled, *selected, *all;
    } names[] = {
        [CAPTURE_CPU] = {"sampled-commands-selected-slots-us", "all-commands-selected-slots-us",
                         "all-commands-all-slots-us"},
        [CAPTURE_NET] = {"net-bytes-sampled-commands-selected-slots",
                         "net-bytes-all-commands-selected-slots",
                         "net-bytes-all-commands-all-slots"},
    };
    const struct capture_totals *totals = &capture->totals[metric];
    if (capture->options.selects_slots && capture->options.sample_ratio > 1)
        add_number(result, names[metric].sampled, totals->sampled);
    if (capture->options.selects_slots)
        add_number(result, names[metric].selected, totals->selected);
    add_number(result, names[metric].all, totals->all);
}

static void add_times(struct result *result, const struct key_capture *capture)
{
    struct capture_times times = key_capture_times(capture, result->call->session->sessions->now);
    add_number(result, "collection-start-time-unix-ms", capture->start_wall_us / 1000);
    add_number(result, "collection-duration-ms", times.elapsed_us / 1000);
    if (capture->options.has_metric[CAPTURE_CPU]) {
        add_number(result, "total-cpu-time-user-ms", times.user_us / 1000);
        add_number(result, "total-cpu-time-sys-ms", times.system_us / 1000);
    }
}

/* A name that is not stored completely is written as in SLOWLOG. */
static void reply_key_name(struct reply *reply, const struct top_key *key)
{
    struct buf text = {0};
    buf_append(&text, key->name);
    if (key->name_size > key->name.size)
        buf_printf(&text, "... (%zu more bytes)", key->name_size - key->name.size);
    reply_bulk(reply, buf_bytes(&text));
    buf_free(&text);
}

static void add_keys(struct result *result, const char *name, const struct top_keys *top,
                     size_t count_max)
{
    if (top == NULL)
        return;
    struct top_key keys[TOP_KEYS_MAX];
    size_t count = key_names_list_visible(result->call->session, top, keys);
    count = count < count_max ? count : count_max;
    struct reply *reply = add_name(result, name);
    reply_array(reply, 2 * count);
    for (size_t i = 0; i < count; i++) {
        reply_key_name(reply, &keys[i]);
        reply_int(reply, (int64_t)(keys[i].weight / CAPTURE_WEIGHT_UNIT));
    }
}

static void hotkeys_get(struct call *c)
{
    const struct key_capture *capture = hot_keys_of(c)->capture;
    if (capture == NULL) {
        reply_null(&c->reply);
        return;
    }
    const struct capture_options *options = &capture->options;
    struct result result = {.call = c};
    reply_array(&c->reply, 1);
    size_t head_at = reply_defer(&c->reply);
    add_number(&result, "tracking-active", capture->is_active);
    add_number(&result, "sample-ratio", options->sample_ratio);
    add_slot_ranges(&result, options);
    add_totals(&result, capture, CAPTURE_CPU);
    add_totals(&result, capture, CAPTURE_NET);
    add_times(&result, capture);
    if (options->has_metric[CAPTURE_NET])
        add_number(&result, "total-net-bytes", capture->totals[CAPTURE_NET].sampled);
    add_keys(&result, "by-cpu-time-us", capture->top[CAPTURE_CPU], options->key_count);
    add_keys(&result, "by-net-bytes", capture->top[CAPTURE_NET], options->key_count);
    reply_defer_map(&c->reply, head_at, result.pair_count);
}

/* ---- the other subcommands ---- */

static void hotkeys_stop(struct call *c)
{
    if (!hot_keys_of(c)->is_capturing) {
        reply_null(&c->reply);
        return;
    }
    hot_keys_stop_capture(hot_keys_of(c), c->session->sessions->now);
    reply_ok(&c->reply);
}

static void hotkeys_reset(struct call *c)
{
    if (hot_keys_of(c)->is_capturing) {
        call_error(c, "ERR hotkey tracking session in progress, stop tracking first");
        return;
    }
    hot_keys_replace_capture(hot_keys_of(c), NULL, c->session->sessions->now);
    reply_ok(&c->reply);
}

static void hotkeys_help(struct call *c)
{
    static const char *const lines[] = {
        "START METRICS <count> [CPU] [NET] [COUNT <k>] [DURATION <seconds>] [SAMPLE <ratio>]",
        "      [SLOTS <count> <slot> ...]",
        "    Begin to find the <k> keys (default 10) on which the clients of this node spend the",
        "    most time (CPU) or network bytes (NET). SAMPLE records only one of <ratio> commands.",
        "    SLOTS, in cluster mode, records only the commands of these slots.",
        "STOP",
        "    End the recording, and keep its results.",
        "GET",
        "    Return the results so far.",
        "RESET",
        "    Delete the results of a recording that has ended.",
        NULL,
    };
    help_reply(c, "HOTKEYS", lines);
}

static const char *const control_tips[] = {"request_policy:special", NULL};
static const char *const get_tips[] = {"nondeterministic_output", "request_policy:special",
                                       "response_policy:special", NULL};

#define ROW(name_, arity_, function_)                                                              \
    .name = (name_), .arity = (arity_), .function = (function_), .group = GROUP_SERVER,            \
    .runs = RUN_LOCAL
#define ADMIN_ROW(name_, arity_, function_)                                                        \
    ROW(name_, arity_, function_), .since = "8.6.0", .flags = CMD_ADMIN | CMD_NOSCRIPT

static const struct command hotkeys_subcommands[] = {
    {ADMIN_ROW("get", 2, hotkeys_get), .traits = TRAIT_REPORTS | TRAIT_REVEALS, .tips = get_tips,
     .complexity = "O(N) where N is the number of keys returned",
     .summary = "Returns the keys that have used the most time or network bytes."},
    {ADMIN_ROW("reset", 2, hotkeys_reset), .tips = control_tips, .complexity = "O(1)",
     .summary = "Deletes the recorded hot keys."},
    {ADMIN_ROW("start", -2, hotkeys_start), .tips = control_tips,
     .syntax = "METRICS <count [CPU] [NET]> [COUNT k:integer] [DURATION seconds] "
               "[SAMPLE ratio:integer] [SLOTS count slot:integer [slot ...]]",
     .complexity = "O(1)", .summary = "Begins to record hot keys."},
    {ADMIN_ROW("stop", 2, hotkeys_stop), .tips = control_tips, .complexity = "O(1)",
     .summary = "Ends the recording of hot keys."},
    {ROW("help", 2, hotkeys_help), .since = "8.6.1", .flags = CMD_LOADING | CMD_STALE,
     .complexity = "O(1)", .summary = "Explains the subcommands."},
    {0},
};

const struct command hotkeys_commands[] = {
    {ROW("hotkeys", -2, NULL), .since = "8.6.0", .subcommands = hotkeys_subcommands,
     .complexity = "Depends on subcommand.",
     .summary = "A container for commands that find hot keys."},
    {0},
};
