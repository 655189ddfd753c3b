#include "exec/task/reports.h"

#include "base/codec/fields.h"
#include "exec/task/task.h"

/* In task->reports, the struct is followed by its error, and for a command of a script by its
 * arguments, each after its size. The arguments of other commands belong to the request. A
 * deferred command has room for the largest error. */
struct held_report {
    enum inner_report kind;
    bool is_dropped;
    struct exec_inner inner;
};

enum { ERROR_KEPT_MAX = 256 }; /* Only the code of an error is counted. */

static void send_report(const struct exec_sessions *sessions, enum inner_report kind,
                        const struct exec_inner *inner)
{
    if (kind == INNER_DENIAL)
        (void)sessions->permissions->check_script_command(
            inner->session, inner->command, inner->container, inner->argv, inner->argc, false);
    else
        sessions->report(kind == INNER_SCRIPT ? EXEC_BEFORE_SCRIPT : EXEC_AFTER_COMMAND, inner);
}

/* A script can pass one long string thousands of times. */
static bool is_too_large_to_hold(const struct exec_inner *inner)
{
    size_t size = 0;
    for (int i = 0; inner->in_script && i < inner->argc; i++)
        size += inner->argv[i].size;
    return size > HELD_REPORTS_MAX;
}

void reports_add(struct task *task, enum inner_report kind, const struct exec_inner *inner)
{
    if (!task->undo.may_start_again || is_too_large_to_hold(inner)) {
        if (task->reports.size > 0)
            reports_send_held(task);
        send_report(&task->exec->sessions, kind, inner);
        return;
    }
    struct held_report held = {.kind = kind, .inner = *inner};
    if (held.inner.error.size > ERROR_KEPT_MAX)
        held.inner.error.size = ERROR_KEPT_MAX;
    buf_append(&task->reports, bytes_of(&held, sizeof(held)));
    if (kind == INNER_DEFERRED)
        (void)buf_extend(&task->reports, ERROR_KEPT_MAX);
    else
        buf_append(&task->reports, held.inner.error);
    for (int i = 0; inner->in_script && i < inner->argc; i++) {
        put_u64(&task->reports, inner->argv[i].size);
        buf_append(&task->reports, inner->argv[i]);
    }
    if (task->reports.size > HELD_REPORTS_MAX)
        reports_send_held(task);
}

/* The arguments of a script's command are stored in *arguments. */
static struct held_report read_report(struct fields *fields, struct buf *arguments)
{
    struct held_report held;
    memcpy(&held, read_bytes(fields, sizeof(held)).data, sizeof(held));
    size_t room = held.kind == INNER_DEFERRED ? ERROR_KEPT_MAX : held.inner.error.size;
    held.inner.error.data = read_bytes(fields, room).data;
    if (held.inner.in_script) {
        struct bytes *argv =
            (void *)buf_reserve(arguments, (size_t)held.inner.argc * sizeof(*argv));
        for (int i = 0; i < held.inner.argc; i++)
            argv[i] = read_bytes(fields, read_u64(fields));
        held.inner.argv = argv;
    }
    return held;
}

/* Moves *cursor to the next report of a deferred command. Returns false if there is none. */
static bool find_deferred_report(const struct task *task, size_t *cursor, struct held_report *held)
{
    struct buf arguments = {0};
    while (*cursor < task->reports.size) {
        struct fields fields =
            fields_of(bytes_of(task->reports.data + *cursor, task->reports.size - *cursor));
        *held = read_report(&fields, &arguments);
        if (held->kind == INNER_DEFERRED)
            break;
        *cursor = task->reports.size - fields.rest.size;
    }
    buf_free(&arguments);
    return *cursor < task->reports.size;
}

void reports_complete(struct task *task, size_t *cursor, const struct bytes *argv,
                      const struct exec_inner *outcome)
{
    struct held_report held;
    if (!find_deferred_report(task, cursor, &held) || held.inner.argv != argv)
        return;
    uint8_t *at = task->reports.data + *cursor;
    *cursor += sizeof(held) + ERROR_KEPT_MAX;
    held.is_dropped = outcome == NULL;
    if (outcome != NULL) {
        size_t size = outcome->error.size < ERROR_KEPT_MAX ? outcome->error.size : ERROR_KEPT_MAX;
        held.inner.busy_us = outcome->busy_us;
        held.inner.has_failed = outcome->has_failed;
        held.inner.error.size = size;
        if (size > 0)
            memcpy(at + sizeof(held), outcome->error.data, size);
    }
    memcpy(at, &held, sizeof(held));
}

void reports_send_held(struct task *task)
{
    struct buf arguments = {0};
    for (struct fields fields = fields_of(buf_bytes(&task->reports)); fields.rest.size > 0;) {
        struct held_report held = read_report(&fields, &arguments);
        if (held.is_dropped)
            continue;
        if (task->has_decision)
            held.inner.gate = held.inner.seen = (struct exec_gate){
                task->shard->id, task->shard->leadership.term, task->call.shard.gate, false};
        send_report(&task->exec->sessions, held.kind, &held.inner);
    }
    buf_free(&arguments);
    reports_drop_held(task);
}

void reports_drop_held(struct task *task)
{
    buf_free(&task->reports);
}
