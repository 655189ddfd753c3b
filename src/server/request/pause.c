/* CLIENT PAUSE. With the mode WRITE, a transaction is delayed if any of its commands may change
 * data. */
#include "server/request/pause.h"

#include "exec/exec.h"
#include "exec/request/route.h"
#include "exec/state/leader.h"
#include "server/request/catalog_wait.h"
#include "server/session/session.h"

enum { SHARE_RETRY_US = 1000 * 1000 };

static bool may_change_data(struct exec *exec, const struct command *command,
                            const struct bytes *argv)
{
    if ((command->flags & (CMD_WRITE | CMD_MAY_REPLICATE)) == 0)
        return false;
    return (command->runs & RUN_SCRIPT) == 0 || !route_script_is_readonly(exec, command, argv);
}

static bool transaction_may_change_data(struct exec *exec, struct transaction *transaction)
{
    if ((transaction->flags & (CMD_WRITE | CMD_MAY_REPLICATE)) == 0)
        return false;
    const struct queued *queue = transaction_finish_queue(transaction);
    for (int i = 0; i < transaction->count; i++) {
        if (may_change_data(exec, queue[i].command, queue[i].argv))
            return true;
    }
    return false;
}

static const struct wait_kind paused = {.name = "pause", .is_blocked = wait_is_always_blocked};

bool pause_delay_if_needed(const struct pause *pause, struct session *session,
                           const struct command *command)
{
    ASSERT(pause_is_active(pause));
    bool runs_transaction =
        (command->runs & RUN_QUEUE) != 0 && session_can_run_transaction(session);
    const struct request *request = session->request;
    if ((command->runs & RUN_INTERNAL) != 0)
        return false;
    if (!pause->is_all && request->token == NULL &&
        !may_change_data(pause->exec, command, request->argv) &&
        !(runs_transaction && transaction_may_change_data(pause->exec, session->transaction)))
        return false;
    session_delay(session, &paused, WAIT_NO_DEADLINE);
    return true;
}

/* ---- beginning and end ---- */

static void keep_keys(struct pause *pause, bool is_on)
{
    if (pause->keeps_keys != is_on) /* Helper threads read the value, so it is written rarely. */
        exec_keep_expired_keys(pause->exec, is_on);
    pause->keeps_keys = is_on;
}

static void end_pause(struct pause *pause)
{
    pause->until_us = 0;
    pause->is_all = pause->is_of_cluster = false;
    waits_end_all(pause->waits, &paused);
}

static void apply_catalog_entry(void *context, const struct catalog_entry *entry)
{
    struct pause *pause = context;
    pause->entry = pause_entry_parse(buf_bytes(&entry->data));
    pause->has_new_entry = true;
}

void pause_init(struct pause *pause, struct exec *exec, struct waits *waits)
{
    *pause = (struct pause){.exec = exec, .waits = waits};
    catalog_owner_set_handler(
        exec_catalog_owner(exec), CATALOG_PAUSE,
        (struct catalog_handler){.apply = apply_catalog_entry, .context = pause});
}

/* A clock that is slow does not make the pause longer than its duration. The mode ALL also delays
 * CLIENT UNPAUSE. So a node that was started later delays only writes: otherwise not even a restart
 * could end a pause that is far too long. The delayed requests are checked again. */
static void use_catalog_entry(struct pause *pause, struct turn_time now)
{
    const struct pause_entry *entry = &pause->entry;
    uint64_t age_us = now.wall_us > entry->written_us ? now.wall_us - entry->written_us : 0;
    uint64_t duration_us = entry->until_us - entry->written_us;
    pause->has_new_entry = false;
    end_pause(pause);
    if (age_us >= duration_us)
        return;
    pause->until_us = now.boot_us + duration_us - age_us;
    pause->is_all = entry->is_all && age_us <= now.boot_us - pause->started_us;
    pause->is_of_cluster = true;
}

static struct catalog_writer *writer_of(const struct pause *pause)
{
    return catalog_owner_writer(exec_catalog_owner(pause->exec));
}

static struct catalog_write *submit_pause(const struct pause *pause, const struct buf *argument,
                                          const struct catalog_author *author)
{
    return catalog_writer_submit(writer_of(pause), CATALOG_CHANGE_PAUSE, bytes_of(NULL, 0),
                                 buf_bytes(argument), author);
}

/* A single node that has become a cluster writes the catalog entry for the rest of its pause.
 * Otherwise the next leader would execute writes. A pending write may be that of CLIENT UNPAUSE,
 * which the pause must not follow. A write that has failed is repeated. */
static void share_pause(struct pause *pause, uint64_t now_us)
{
    if (now_us < pause->share_us ||
        catalog_writer_count(writer_of(pause), CATALOG_CHANGE_PAUSE) > 0)
        return;
    struct buf argument = {0};
    catalog_change_append_pause(&argument, pause->until_us - now_us, pause->is_all, false);
    catalog_write_release(submit_pause(pause, &argument, NULL));
    buf_free(&argument);
    pause->share_us = now_us + SHARE_RETRY_US;
}

void pause_update(struct pause *pause, struct turn_time now, bool is_catalog_stale)
{
    if (pause->started_us == 0)
        pause->started_us = now.boot_us;
    if (pause->has_new_entry)
        use_catalog_entry(pause, now);
    if (pause_is_active(pause) && now.boot_us >= pause->until_us)
        end_pause(pause);
    if (pause_is_active(pause) && !pause->is_of_cluster && !leader_is_single_node(pause->exec))
        share_pause(pause, now.boot_us);
    keep_keys(pause, pause_is_active(pause) || is_catalog_stale);
}

/* ---- the commands ---- */

/* The other members may have been removed during a pause. */
static bool needs_catalog_entry(const struct pause *pause)
{
    return pause->is_of_cluster || !leader_is_single_node(pause->exec);
}

/* Frees the argument. */
static void write_catalog_entry(const struct pause *pause, struct call *c, const char *command,
                                struct buf *argument)
{
    struct catalog_author author = catalog_wait_get_author(c, "client");
    if (catalog_wait_may_change_cluster(c, command))
        catalog_wait_for_write(c, submit_pause(pause, argument, &author),
                               (struct write_wait_options){0});
    buf_free(argument);
}

void pause_execute_begin(struct pause *pause, struct call *c, uint64_t now_us, uint64_t duration_us,
                         bool is_all)
{
    if (needs_catalog_entry(pause)) {
        struct buf argument = {0};
        catalog_change_append_pause(&argument, duration_us, is_all, false);
        write_catalog_entry(pause, c, "CLIENT PAUSE in a cluster", &argument);
        return;
    }
    if (now_us + duration_us > pause->until_us)
        pause->until_us = now_us + duration_us;
    pause->is_all |= is_all;
    keep_keys(pause, true);
    reply_ok(&c->reply);
}

void pause_execute_end(struct pause *pause, struct call *c)
{
    if (needs_catalog_entry(pause)) {
        struct buf argument = {0};
        catalog_change_append_pause(&argument, 0, false, true);
        write_catalog_entry(pause, c, "CLIENT UNPAUSE in a cluster", &argument);
        return;
    }
    end_pause(pause);
    keep_keys(pause, false);
    reply_ok(&c->reply);
}
