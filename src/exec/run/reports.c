#include "exec/run/reports.h"

#include "codec/fields.h"
#include "exec/run/run.h"

/* In run->reports, the struct is followed by its error, and for a command of a script by its
 * arguments, each after its size. The arguments of other commands belong to the request. */
struct held_report {
    enum inner_report kind;
    struct exec_inner inner;
};

enum { ERROR_KEPT_MAX = 256 }; /* Only the code of an error is counted. */

static void send_report(const struct exec_callbacks *callbacks, enum inner_report kind,
                        const struct exec_inner *inner)
{
    if (kind == INNER_COMMAND && callbacks->inner != NULL)
        callbacks->inner(callbacks->context, inner);
    else if (kind == INNER_SCRIPT && callbacks->script != NULL)
        callbacks->script(callbacks->context, inner);
    else if (kind == INNER_DENIAL)
        (void)callbacks->denial(callbacks->context, inner->session, inner->command,
                                inner->container, inner->argv, inner->argc, false);
}

void exec_report_inner(struct run *run, enum inner_report kind, const struct exec_inner *inner)
{
    if (!run->undo.may_start_again) {
        send_report(&run->exec->callbacks, kind, inner);
        return;
    }
    struct held_report held = {kind, *inner};
    if (held.inner.error.size > ERROR_KEPT_MAX)
        held.inner.error.size = ERROR_KEPT_MAX;
    buf_append(&run->reports, bytes_of(&held, sizeof(held)));
    buf_append(&run->reports, held.inner.error);
    for (int i = 0; inner->in_script && i < inner->argc; i++) {
        put_u64(&run->reports, inner->argv[i].size);
        buf_append(&run->reports, inner->argv[i]);
    }
    if (run->reports.size > HELD_REPORTS_MAX)
        exec_send_held_reports(run);
}

void exec_send_held_reports(struct run *run)
{
    struct buf arguments = {0};
    for (struct fields fields = fields_of(buf_bytes(&run->reports)); fields.rest.size > 0;) {
        struct held_report held;
        memcpy(&held, read_bytes(&fields, sizeof(held)).data, sizeof(held));
        held.inner.error = read_bytes(&fields, held.inner.error.size);
        if (held.inner.in_script) {
            struct bytes *argv =
                (void *)buf_reserve(&arguments, (size_t)held.inner.argc * sizeof(*argv));
            for (int i = 0; i < held.inner.argc; i++)
                argv[i] = read_bytes(&fields, read_u64(&fields));
            held.inner.argv = argv;
        }
        if (run->has_decision)
            held.inner.gate = held.inner.seen = (struct exec_gate){
                run->shard->id, run->shard->leadership.term, run->call.shard.gate, false};
        send_report(&run->exec->callbacks, held.kind, &held.inner);
    }
    buf_free(&arguments);
    exec_drop_held_reports(run);
}

void exec_drop_held_reports(struct run *run)
{
    buf_free(&run->reports);
}
