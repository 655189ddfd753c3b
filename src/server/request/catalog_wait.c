/* Three waits. A catalog write waits twice: until this node has applied it, and then until the
 * other nodes have. Only the first of these waits can fail. */
#include "server/request/catalog_wait.h"

#include "base/util/mem.h"
#include "exec/catalog/owner.h"
#include "exec/exec.h"
#include "exec/state/gate.h"
#include "server/request/finish.h"
#include "server/request/requests.h"

enum {
    /* A write waits this much longer than forward-timeout, because the origin node can then tell
     * whether the write has had no effect. */
    ANSWER_MARGIN_US = 500 * 1000,
};

/* The errors for a client that does not wait any longer (L8). */
#define NOT_SENT    "CLUSTERDOWN Shard 0 has no leader, or its leader is busy; nothing was changed"
#define UNCONFIRMED "INDETERMINATE The leader of shard 0 did not confirm the command in time"

static struct catalog_owner *owner_of(const struct session *session)
{
    return exec_catalog_owner(session->sessions->exec);
}

static struct catalog_confirmation *confirmation_of(const struct session *session)
{
    return catalog_owner_confirmation(owner_of(session));
}

static uint64_t time_after(const struct session *session, uint64_t duration_us)
{
    return session->sessions->now.boot_us + duration_us;
}

static bool free_state(struct session *session, void *state)
{
    (void)session;
    mem_free(state);
    return true;
}

/* ---- requests that exec has executed ---- */

/* The nodes confirm only entries that change the catalog. If the command that changes the catalog
 * has failed, the entry has only the other changes of its transaction. */
static bool is_entry_confirmed(struct session *session, void *state)
{
    const struct exec_gate *gate = state;
    return gate_is_open(session->sessions->exec, *gate) &&
           (catalog_owner_is_unchanged_since(owner_of(session), gate->index) ||
            catalog_confirmation_is_applied(confirmation_of(session), gate->index, false));
}

void catalog_wait_note_save(struct session *session)
{
    pipeline_of(session)->save_reply_at = output_get_unfinished_reply(&session->output).size;
}

static void report_failed_save(struct session *session, struct exec_gate gate)
{
    const struct sessions *sessions = session->sessions;
    const struct bytes ok = BYTES_LITERAL("+OK\r\n");
    size_t at = pipeline_of(session)->save_reply_at;
    bool is_applied = gate_is_open(sessions->exec, gate);
    if (at == 0 || (is_applied && sessions->users.save_error == 0))
        return;
    struct bytes old = output_get_unfinished_reply(&session->output);
    if (at > old.size || !bytes_start_with(bytes_of(old.data + at, old.size - at), ok))
        return; /* The transaction was undone. */
    struct reply *reply = &session->request->reply;
    struct buf rest = {0};
    buf_append(&rest, bytes_of(old.data + at + ok.size, old.size - at - ok.size));
    reply->out->size -= old.size - at;
    reply_error(reply, "ERR There was an error trying to save the ACLs. %s: %s",
                sessions->config->aclfile,
                is_applied ? strerror(sessions->users.save_error)
                           : "the commit took too long; repeat ACL SAVE");
    buf_append(reply->out, buf_bytes(&rest));
    buf_free(&rest);
}

static void complete_entry(struct session *session, void *state)
{
    report_failed_save(session, *(struct exec_gate *)state);
    session_complete_confirmed_request(session, *(struct exec_gate *)state);
    mem_free(state);
}

static const struct wait_kind entry_kind = {.name = "record-entry",
                                            .is_over = is_entry_confirmed,
                                            .resume = complete_entry,
                                            .cancel = free_state,
                                            .outlives_user = true};

void catalog_wait_for_entry(struct session *session, struct exec_gate gate)
{
    struct exec_gate *copy = mem_alloc(sizeof(*copy));
    *copy = gate;
    session_wait(session, &entry_kind, copy, time_after(session, CATALOG_CONFIRM_MAX_US));
}

/* ---- catalog writes ---- */

struct write_wait {
    struct catalog_write *write;
    struct write_wait_options options;
};

bool catalog_wait_may_change_cluster(struct call *c, const char *what)
{
    bool is_stale = requests_of(c->session)->logins->stale_users.are_stale;
    if (c->in_transaction)
        call_error(c, "ERR %s is not allowed inside MULTI, because it waits for all nodes", what);
    else if (is_stale)
        call_error(
            c, "CLUSTERDOWN %s needs a node that is up to date with shard 0; nothing was changed",
            what);
    return !c->in_transaction && !is_stale;
}

struct catalog_author catalog_wait_get_author(const struct call *c, const char *command)
{
    const struct login *login = &c->session->login;
    return (struct catalog_author){.user = buf_bytes(&login->user->name),
                                   .has_no_login = !login->is_authenticated,
                                   .command = command,
                                   .subcommand = c->command->name};
}

static bool free_write_wait(struct session *session, void *state)
{
    catalog_write_release(((struct write_wait *)state)->write);
    return free_state(session, state);
}

static void reply_success(struct reply *reply, const struct catalog_write *write)
{
    if (write->name.size > 0)
        reply_bulk(reply, buf_bytes(&write->name));
    else
        reply_ok(reply);
}

static void reply_failure(struct reply *reply, const char *error, const char *note)
{
    reply_error(reply, "%s%s", error, note == NULL ? "" : note);
}

static bool is_write_confirmed(struct session *session, void *state)
{
    const struct write_wait *wait = state;
    return catalog_confirmation_is_applied(confirmation_of(session), wait->write->index,
                                           wait->options.skips_late_nodes);
}

static void complete_write(struct session *session, void *state)
{
    const struct write_wait *wait = state;
    const struct catalog_write *write = wait->write;
    struct reply reply = session_begin_reply(session);
    if (write->state == CATALOG_WRITE_APPLIED)
        reply_success(&reply, write);
    else
        reply_failure(&reply,
                      write->state == CATALOG_WRITE_FAILED ? (const char *)write->error.data
                                                           : UNCONFIRMED,
                      wait->options.note);
    if (write->state == CATALOG_WRITE_APPLIED && !is_write_confirmed(session, state))
        catalog_confirmation_mark_late_nodes(confirmation_of(session), write->index, 0);
    (void)free_write_wait(session, state);
    session_finish_delayed_reply(session);
}

static bool has_write_ended(struct session *session, void *state)
{
    (void)session;
    const struct catalog_write *write = ((const struct write_wait *)state)->write;
    return write->state == CATALOG_WRITE_APPLIED || write->state == CATALOG_WRITE_FAILED;
}

static void continue_after_write(struct session *session, void *state)
{
    static const struct wait_kind kind = {.name = "record-confirmation",
                                          .is_over = is_write_confirmed,
                                          .resume = complete_write,
                                          .cancel = free_write_wait,
                                          .outlives_user = true};
    struct catalog_write *write = ((struct write_wait *)state)->write;
    if (write->state == CATALOG_WRITE_QUEUED)
        catalog_writer_cancel(catalog_owner_writer(owner_of(session)), write, NOT_SENT);
    if (write->state == CATALOG_WRITE_APPLIED && !is_write_confirmed(session, state))
        session_wait(session, &kind, state, time_after(session, CATALOG_CONFIRM_MAX_US));
    else
        complete_write(session, state);
}

void catalog_wait_for_write(struct call *c, struct catalog_write *write,
                            struct write_wait_options options)
{
    static const struct wait_kind kind = {.name = "record-write",
                                          .is_over = has_write_ended,
                                          .resume = continue_after_write,
                                          .cancel = free_write_wait,
                                          .outlives_user = true};
    if (write == NULL) {
        call_error(c, "ERR the %s that wait to be stored are too large%s",
                   c->command->group == GROUP_SCRIPTING ? "scripts" : "changes",
                   options.note == NULL ? "" : options.note);
        return;
    }
    if (c->in_transaction) {
        reply_success(&c->reply, write);
        catalog_write_release(write);
        return;
    }
    struct write_wait *wait = mem_alloc(sizeof(*wait));
    *wait = (struct write_wait){write, options};
    uint64_t timeout_us = (uint64_t)c->session->sessions->config->forward_timeout_ms * 1000;
    session_wait(c->session, &kind, wait, time_after(c->session, timeout_us + ANSWER_MARGIN_US));
}

/* ---- the writes of all nodes ---- */

struct round_wait {
    const struct round_wait_kind *kind;
    uint64_t round;
    uint64_t last_write; /* of this node, when the round began */
    bool is_answered;
    uint64_t index; /* if is_answered: the log entry that this node must apply */
};

static bool is_round_over(struct session *session, void *state)
{
    struct round_wait *wait = state;
    const struct catalog_owner *owner = owner_of(session);
    if (!wait->is_answered)
        wait->is_answered =
            catalog_confirmation_is_answered(confirmation_of(session), wait->round, &wait->index);
    return wait->kind->is_known(session, session->request->argv, session->request->argc) ||
           (wait->is_answered && catalog_owner_applied_index(owner) >= wait->index &&
            catalog_writer_ended_number(catalog_owner_writer(owner)) >= wait->last_write);
}

static void complete_round(struct session *session, void *state)
{
    const struct round_wait *wait = state;
    if (!is_round_over(session, state))
        catalog_confirmation_mark_late_nodes(confirmation_of(session), 0, wait->round);
    struct reply reply = session_begin_reply(session);
    wait->kind->reply(session, session->request->argv, session->request->argc, &reply);
    mem_free(state);
    session_finish_delayed_reply(session);
}

void catalog_wait_for_round(struct call *c, const struct round_wait_kind *kind)
{
    static const struct wait_kind round_kind = {.name = "record-round",
                                                .is_over = is_round_over,
                                                .resume = complete_round,
                                                .cancel = free_state};
    struct session *session = c->session;
    if (c->in_transaction || kind->is_known(session, c->argv, c->argc)) {
        kind->reply(session, c->argv, c->argc, &c->reply);
        return;
    }
    struct round_wait *wait = mem_alloc(sizeof(*wait));
    *wait = (struct round_wait){
        .kind = kind,
        .round = catalog_confirmation_begin_round(confirmation_of(session)),
        .last_write = catalog_writer_last_number(catalog_owner_writer(owner_of(session))),
    };
    session_wait(session, &round_kind, wait, time_after(session, CATALOG_CONFIRM_MAX_US));
}
