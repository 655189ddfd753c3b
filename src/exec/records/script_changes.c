#include "exec/records/script_changes.h"

#include "base/mem.h"
#include "codec/fields.h"
#include "exec/state/entry.h"
#include "exec/records/script_queue.h"
#include "exec/records/stored_scripts.h"

enum {
    /* If the leader has not applied a change after this time, the change is sent again. */
    REPEAT_US = 1000 * 1000,
    /* A change of EVAL or of another node is dropped after this time. The next EVAL of the script
     * creates another one, and the other node sends its change again. */
    KEPT_MAX_US = 5 * 1000 * 1000,
    /* Limits of the queue. At a limit, EVAL creates no more changes, and SCRIPT LOAD fails. */
    EVAL_CHANGES_MAX = 500,
    EVAL_CHANGES_SIZE_MAX = 8 << 20,
    CHANGES_MAX = 100 * 1000,
    CHANGES_SIZE_MAX = 64 << 20,
};

#define QUEUE_FULL "ERR the scripts that wait to be stored are too large"

/* The errors for clients that do not wait any longer (L8). */
#define NO_LEADER   "CLUSTERDOWN Shard 0 has no leader, or its leader is busy; nothing was changed"
#define UNCONFIRMED "INDETERMINATE The leader of shard 0 did not confirm the command in time"

/* Value of script_change.flushes while a SCRIPT FLUSH of this node waits in the queue before the
 * change. The number of SCRIPT FLUSH commands is known when that one is applied. */
#define FLUSHES_UNKNOWN UINT64_MAX

struct script_change {
    struct list link;        /* in the queue, while the change is pending */
    struct hash_node by_sha; /* in queue->by_sha, except for SCRIPT FLUSH */
    struct script_queue *queue;
    uint64_t number;
    enum script_change_kind kind;
    uint64_t flushes; /* number of SCRIPT FLUSH commands before this change */
    char sha[SCRIPT_SHA_SIZE];
    struct buf text;
    uint64_t began_us;
    bool is_awaited; /* A command waits for the change, and will free it. */
    bool is_foreign; /* another node has sent the change */
    enum script_change_state state;
    struct buf error; /* with a terminating 0 */
    /* On the leader: the entry with the change; term 0: the change is not written. */
    uint64_t written_term, written_index;
    uint64_t sent_to, sent_us; /* the last leader to which the change was sent; 0: none */
    bool may_be_written;       /* by this leader or another one */
};

/* ---- the queue ---- */

struct script_queue *script_queue_new(void)
{
    struct script_queue *queue = mem_zero(sizeof(*queue));
    list_init(&queue->changes);
    return queue;
}

static struct script_change *change_of_link(struct list *at)
{
    return CONTAINER_OF(at, struct script_change, link);
}

static void remove_from_queue(struct script_change *change)
{
    if (list_is_empty(&change->link))
        return;
    ASSERT(change->queue->count > 0 && change->queue->size >= change->text.size);
    ASSERT(change->kind != SCRIPT_CHANGE_FLUSH || change->queue->flush_count > 0);
    change->queue->count--;
    change->queue->size -= change->text.size;
    if (change->kind == SCRIPT_CHANGE_FLUSH)
        change->queue->flush_count--;
    else
        hash_index_remove(&change->queue->by_sha, &change->by_sha);
    list_remove(&change->link);
    ASSERT((change->queue->count == 0) == list_is_empty(&change->queue->changes));
}

static void change_free(struct script_change *change)
{
    remove_from_queue(change);
    ASSERT(list_is_empty(&change->link)); /* Nobody can find the change any more. */
    buf_free(&change->text);
    buf_free(&change->error);
    mem_free(change);
}

/* Ends a pending change. If a command waits for it, the command frees it. */
static void end_change(struct script_change *change, enum script_change_state state,
                       struct bytes error)
{
    ASSERT(change->state == SCRIPT_CHANGE_PENDING && state != SCRIPT_CHANGE_PENDING);
    ASSERT(!list_is_empty(&change->link) && (state == SCRIPT_CHANGE_FAILED) == (error.size > 0));
    if (!change->is_awaited) {
        change_free(change);
        return;
    }
    remove_from_queue(change);
    change->state = state;
    buf_append(&change->error, error);
    buf_append_u8(&change->error, 0);
}

void script_queue_free(struct script_queue *queue)
{
    if (queue == NULL)
        return;
    while (!list_is_empty(&queue->changes)) {
        ASSERT(!change_of_link(queue->changes.next)->is_awaited);
        change_free(change_of_link(queue->changes.next));
    }
    ASSERT(queue->count == 0 && queue->flush_count == 0 && queue->size == 0);
    hash_index_fini(&queue->by_sha);
    mem_free(queue);
}

static bool is_queue_full(const struct script_queue *queue, enum script_change_kind kind,
                          size_t size)
{
    ASSERT(queue->flush_count <= queue->count);
    if (kind == SCRIPT_CHANGE_EVAL)
        return queue->count >= EVAL_CHANGES_MAX || queue->size + size > EVAL_CHANGES_SIZE_MAX;
    return queue->count >= CHANGES_MAX || queue->size + size > CHANGES_SIZE_MAX;
}

static void compute_sha(struct bytes text, char out[static SCRIPT_SHA_SIZE])
{
    struct buf sha = {0};
    script_append_sha(&sha, text);
    ASSERT(sha.size == SCRIPT_SHA_SIZE);
    memcpy(out, sha.data, SCRIPT_SHA_SIZE);
    buf_free(&sha);
}

static struct script_change *add_change(struct exec *exec, enum script_change_kind kind,
                                        struct bytes text, uint64_t flushes)
{
    ASSERT(text.size <= CHANGES_SIZE_MAX); /* The callers check is_queue_full. */
    struct script_queue *queue = exec->script_queue;
    struct script_change *change = mem_zero(sizeof(*change));
    compute_sha(text, change->sha);
    buf_append(&change->text, text);
    change->queue = queue;
    change->number = ++queue->last_number;
    change->kind = kind;
    change->flushes = flushes;
    change->began_us = exec->now.boot_us;
    list_init(&change->link);
    list_push_back(&queue->changes, &change->link);
    queue->count++;
    queue->size += text.size;
    if (kind == SCRIPT_CHANGE_FLUSH)
        queue->flush_count++;
    else
        hash_index_add(&queue->by_sha, &change->by_sha, stored_scripts_hash_sha(change->sha));
    ASSERT(queue->by_sha.count + queue->flush_count == queue->count);
    return change;
}

/* ---- finding scripts ---- */

/* Returns a change that will store the script; NULL: there is none. */
static struct script_change *find_change(const struct exec *exec, const char *sha)
{
    const struct hash_index *by_sha = &exec->script_queue->by_sha;
    struct hash_node *node = hash_index_find(by_sha, stored_scripts_hash_sha(sha));
    for (; node != NULL; node = hash_index_find_next(by_sha, node)) {
        struct script_change *change = CONTAINER_OF(node, struct script_change, by_sha);
        ASSERT(change->kind != SCRIPT_CHANGE_FLUSH && change->state == SCRIPT_CHANGE_PENDING);
        if (memcmp(change->sha, sha, SCRIPT_SHA_SIZE) == 0)
            return change;
    }
    return NULL;
}

const struct script *exec_find_script(struct exec *exec, struct bytes sha)
{
    char lower[SCRIPT_SHA_SIZE];
    struct bytes text;
    struct buf error = {0};
    const struct script *script = script_find(exec->scripts, sha);
    if (script != NULL || !script_copy_sha(sha, lower))
        return script;
    if (!exec_find_applied_script(exec, lower, false, &text)) {
        const struct script_change *change = find_change(exec, lower);
        if (change == NULL)
            return NULL;
        text = buf_bytes(&change->text);
    }
    script = script_find_or_compile(exec->scripts, text, &error);
    buf_free(&error);
    /* The record may be damaged. */
    bool is_right = script != NULL && memcmp(script_sha(script), lower, sizeof(lower)) == 0;
    return is_right ? script : NULL;
}

bool exec_is_script_stored(const struct exec *exec, struct bytes sha)
{
    char lower[SCRIPT_SHA_SIZE];
    struct bytes ignored;
    return script_copy_sha(sha, lower) && exec_find_applied_script(exec, lower, false, &ignored);
}

bool exec_has_script(const struct exec *exec, struct bytes sha)
{
    char lower[SCRIPT_SHA_SIZE];
    return exec_is_script_stored(exec, sha) ||
           (script_copy_sha(sha, lower) && find_change(exec, lower) != NULL);
}

/* ---- creating changes ---- */

static void store_new_script(struct exec *exec, const struct script *script)
{
    struct bytes text = script_text(script);
    if (text.size <= STORED_EVAL_TEXT_MAX && find_change(exec, script_sha(script)) == NULL)
        (void)exec_add_script_change(exec, SCRIPT_CHANGE_EVAL, text);
}

void exec_store_evaluated_script(struct exec *exec, const struct script *script)
{
    if (!exec_newest_records_have_script(exec, script_sha(script), false))
        store_new_script(exec, script);
}

/* Adds a change that this node has created, not one that another node has sent. */
static struct script_change *add_own_change(struct exec *exec, enum script_change_kind kind,
                                            struct bytes text)
{
    ASSERT(kind != SCRIPT_CHANGE_FLUSH || text.size == 0);
    bool is_behind_flush = exec->script_queue->flush_count > 0;
    return add_change(exec, kind, text,
                      is_behind_flush ? FLUSHES_UNKNOWN : exec_applied_script_flush_count(exec));
}

static bool is_script_loaded(const struct exec *exec, struct bytes text)
{
    char sha[SCRIPT_SHA_SIZE];
    struct bytes ignored;
    compute_sha(text, sha);
    return exec->script_queue->flush_count == 0 &&
           exec_find_applied_script(exec, sha, true, &ignored);
}

const char *exec_add_script_change(struct exec *exec, enum script_change_kind kind,
                                   struct bytes text)
{
    if (kind == SCRIPT_CHANGE_LOAD && is_script_loaded(exec, text))
        return NULL;
    if (is_queue_full(exec->script_queue, kind, text.size))
        return QUEUE_FULL;
    if (kind != SCRIPT_CHANGE_EVAL && exec_leads(&exec->shards[0]) && exec->refusal != NULL)
        return exec->refusal;
    (void)add_own_change(exec, kind, text);
    return NULL;
}

struct script_change *exec_create_script_change(struct exec *exec, enum script_change_kind kind,
                                                struct bytes text)
{
    ASSERT(kind != SCRIPT_CHANGE_EVAL); /* EVAL does not wait for its change. */
    if (kind == SCRIPT_CHANGE_LOAD && is_script_loaded(exec, text))
        return NULL;
    bool is_full = is_queue_full(exec->script_queue, kind, text.size);
    struct script_change *change = add_own_change(exec, kind, is_full ? bytes_of(NULL, 0) : text);
    change->is_awaited = true;
    if (is_full)
        end_change(change, SCRIPT_CHANGE_FAILED, bytes_of_string(QUEUE_FULL));
    return change;
}

enum script_change_state exec_check_script_change(const struct script_change *change,
                                                  const char **error)
{
    ASSERT(change->is_awaited);
    /* A change outside of the queue never ends, so the command would wait for ever. */
    ASSERT(change->state != SCRIPT_CHANGE_PENDING || !list_is_empty(&change->link));
    if (change->state == SCRIPT_CHANGE_FAILED)
        *error = (const char *)change->error.data;
    else if (change->state == SCRIPT_CHANGE_PENDING)
        *error = change->may_be_written ? UNCONFIRMED : NO_LEADER;
    return change->state;
}

void exec_free_script_change(struct script_change *change)
{
    ASSERT(change->is_awaited);
    change_free(change);
}

/* ---- the leader of the first shard ---- */

static bool is_in_newest_records(const struct exec *exec, enum script_change_kind kind,
                                 const char *sha)
{
    ASSERT(exec_leads(&exec->shards[0])); /* Other nodes do not know the newest records. */
    return kind != SCRIPT_CHANGE_FLUSH &&
           exec_newest_records_have_script(exec, sha, kind == SCRIPT_CHANGE_LOAD);
}

/* Returns the error if this leader cannot write the change, or NULL. */
static const char *find_write_error(const struct exec *exec, enum script_change_kind kind,
                                    const char *sha, size_t size)
{
    if (is_in_newest_records(exec, kind, sha))
        return NULL;
    if (exec->refusal != NULL)
        return exec->refusal;
    if (kind != SCRIPT_CHANGE_LOAD)
        return NULL;
    if (size + STORED_SCRIPT_OVERHEAD > exec->limits.entry_size_max)
        return "ERR the script is larger than entry-max";
    if (size + STORED_SCRIPT_OVERHEAD + exec_newest_loaded_scripts_size(exec) >
        STORED_LOAD_SIZE_MAX)
        return "ERR the scripts of SCRIPT LOAD are too large; delete them with SCRIPT FLUSH";
    return NULL;
}

static void write_change(struct exec_shard *es, struct script_change *change)
{
    ASSERT(change->written_term != es->lead_term);
    exec_open_entry(es);
    ASSERT(es->hot->is_open && es->holder == NULL); /* A run has its own entry. */
    if (change->kind == SCRIPT_CHANGE_FLUSH)
        exec_write_script_flush(es);
    else
        exec_write_script(es, change->sha, buf_bytes(&change->text),
                          change->kind == SCRIPT_CHANGE_LOAD);
    change->written_term = es->lead_term;
    change->written_index = es->hot->open_index;
    change->may_be_written = true;
    exec_close_full_entry(es);
}

/* Writes a change unless the newest records contain it already. If a SCRIPT FLUSH was executed
 * after the change was created, the change has no effect, and ends when that SCRIPT FLUSH is
 * applied. */
static void write_change_if_current(struct exec_shard *es, struct script_change *change)
{
    ASSERT(change->state == SCRIPT_CHANGE_PENDING && !list_is_empty(&change->link));
    struct exec *exec = es->exec;
    if (change->written_term == es->lead_term ||
        change->flushes != exec_newest_script_flush_count(exec) ||
        is_in_newest_records(exec, change->kind, change->sha))
        return;
    const char *refusal = find_write_error(exec, change->kind, change->sha, change->text.size);
    if (refusal == NULL)
        write_change(es, change);
    else if (change->kind != SCRIPT_CHANGE_EVAL)
        end_change(change, SCRIPT_CHANGE_FAILED, bytes_of_string(refusal));
}

/* Returns the change that follows `change` in the queue; if `change` is NULL, the first one.
 * Returns NULL at the end of the queue and after a SCRIPT FLUSH, because the changes behind it must
 * wait until it is applied. */
static struct script_change *next_effective_change(const struct exec *exec,
                                                   struct script_change *change)
{
    ASSERT(change == NULL || !list_is_empty(&change->link));
    struct list *changes = &exec->script_queue->changes;
    struct list *at = change == NULL ? changes->next : change->link.next;
    if (at == changes || (change != NULL && change->kind == SCRIPT_CHANGE_FLUSH))
        return NULL;
    if (change_of_link(at)->flushes == FLUSHES_UNKNOWN)
        change_of_link(at)->flushes = exec_applied_script_flush_count(exec);
    return change_of_link(at);
}

void exec_write_script_changes(struct exec *exec)
{
    struct exec_shard *es = &exec->shards[0];
    ASSERT(exec_leads(es) && es->holder == NULL);
    if (shard_backlog_bytes(es->shard) >= exec->limits.backlog_max)
        return;
    struct script_change *change, *next = next_effective_change(exec, NULL);
    while ((change = next) != NULL) {
        next = next_effective_change(exec, change);
        write_change_if_current(es, change);
    }
}

/* ---- the end of a change ---- */

static bool is_applied(const struct exec *exec, const struct script_change *change)
{
    ASSERT(change->state == SCRIPT_CHANGE_PENDING);
    const struct exec_shard *es = &exec->shards[0];
    struct bytes ignored;
    if (change->flushes == FLUSHES_UNKNOWN)
        return false;
    if (change->kind != SCRIPT_CHANGE_FLUSH &&
        exec_find_applied_script(exec, change->sha, change->kind == SCRIPT_CHANGE_LOAD, &ignored))
        return true;
    /* A script of EVAL may have been deleted again, because newer ones needed its place. */
    return exec_leads(es) && change->written_term == es->lead_term &&
           shard_applied_index(es->shard) >= change->written_index;
}

/* A SCRIPT FLUSH was executed after the change was created, so leaders ignore the change. If a
 * client still waits for its SCRIPT LOAD, the change gets the new number. Other changes have ended.
 */
static void update_outdated_change(struct exec *exec, struct script_change *change)
{
    if (change->kind != SCRIPT_CHANGE_LOAD || !change->is_awaited) {
        end_change(change, SCRIPT_CHANGE_APPLIED, bytes_of(NULL, 0));
        return;
    }
    change->flushes = exec_applied_script_flush_count(exec);
    change->sent_to = 0;
}

void exec_update_script_changes(struct exec *exec)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &exec->script_queue->changes)
    {
        struct script_change *change = change_of_link(at);
        ASSERT(exec->now.boot_us >= change->began_us);
        bool is_repeated = change->kind == SCRIPT_CHANGE_EVAL || change->is_foreign;
        bool is_late = exec->now.boot_us - change->began_us > KEPT_MAX_US;
        if ((is_repeated && is_late) || is_applied(exec, change))
            end_change(change, SCRIPT_CHANGE_APPLIED, bytes_of(NULL, 0));
        else if (exec_applied_script_flush_count(exec) > change->flushes)
            update_outdated_change(exec, change);
    }
}

/* ---- messages between nodes ----
 *
 *   message := number:le64 kind:u8 flushes:le64 text      kind: enum script_change_kind
 *   answer  := number:le64 error                          no error: the change was received */

static void append_message(const struct script_change *change, struct buf *message)
{
    ASSERT(change->number > 0 && change->state == SCRIPT_CHANGE_PENDING);
    put_u64(message, change->number);
    put_u8(message, (uint8_t)change->kind);
    put_u64(message, change->flushes);
    buf_append(message, buf_bytes(&change->text));
}

void exec_send_script_changes(struct exec *exec, uint64_t leader, exec_send_fn *send, void *context)
{
    uint64_t now_us = exec->now.boot_us;
    struct script_change *change = next_effective_change(exec, NULL);
    ASSERT(leader != 0);
    for (; change != NULL; change = next_effective_change(exec, change)) {
        struct buf message = {0};
        ASSERT(now_us >= change->sent_us);
        if (change->sent_to == leader && now_us - change->sent_us < REPEAT_US)
            continue;
        change->sent_to = leader;
        change->sent_us = now_us;
        append_message(change, &message);
        change->may_be_written |= send(context, leader, buf_bytes(&message));
        buf_free(&message);
    }
}

void exec_receive_script_message(struct exec *exec, struct bytes message, struct buf *answer)
{
    struct fields fields = fields_of(message);
    uint64_t number = read_u64(&fields);
    uint8_t kind = read_u8(&fields);
    uint64_t flushes = read_u64(&fields);
    struct bytes text = fields.rest;
    put_u64(answer, number);
    /* If another node leads the shard now, the sender will send the change to that node. Only a
     * damaged message can have a number of SCRIPT FLUSH commands that this leader does not know. */
    if (fields.is_short || kind > SCRIPT_CHANGE_FLUSH || !exec_leads(&exec->shards[0]) ||
        flushes > exec_newest_script_flush_count(exec))
        return;
    char sha[SCRIPT_SHA_SIZE];
    compute_sha(text, sha);
    const char *refusal = find_write_error(exec, (enum script_change_kind)kind, sha, text.size);
    if (refusal != NULL)
        buf_append_string(answer, refusal);
    else if (!is_queue_full(exec->script_queue, (enum script_change_kind)kind, text.size))
        add_change(exec, (enum script_change_kind)kind, text, flushes)->is_foreign = true;
}

void exec_receive_script_answer(struct exec *exec, struct bytes answer)
{
    struct fields fields = fields_of(answer);
    uint64_t number = read_u64(&fields);
    struct list *at, *after;
    if (fields.is_short || fields.rest.size == 0)
        return;
    LIST_FOR_EACH(at, after, &exec->script_queue->changes)
    {
        if (change_of_link(at)->number != number)
            continue;
        end_change(change_of_link(at), SCRIPT_CHANGE_FAILED, fields.rest);
        return;
    }
}
