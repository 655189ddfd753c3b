#include "exec/participant/chains.h"

#include "base/util/mem.h"
#include "exec/state/state.h"
#include "exec/txn/wire.h"

/* A chain is *open* until the shard has taken all woken waiters from their queues, and has run
 * those of its own requests. All wake-ups of the shard belong to the chain meanwhile. */
struct chain {
    struct list link;      /* chains->all */
    struct list open_link; /* chains->open */
    struct exec_shard *es;
    uint64_t end_us;
    struct list requests;    /* the held ones */
    struct buf transactions; /* struct cause */
    struct list wakes;
};

struct cause {
    uint64_t node;
    struct txn_id id;
};

struct wake {
    struct hash_node by_id;
    struct list link;
    struct chain *chain;
    struct txn_id id;
};

struct chains {
    struct exec *exec;
    struct list all, open; /* the oldest first */
    struct hash_index wakes;
};

struct chains *chains_new(struct exec *exec)
{
    struct chains *chains = mem_zero(sizeof(*chains));
    chains->exec = exec;
    list_init(&chains->all);
    list_init(&chains->open);
    return chains;
}

static void free_wake(struct chains *chains, struct wake *wake)
{
    hash_index_remove(&chains->wakes, &wake->by_id);
    list_remove(&wake->link);
    mem_free(wake);
}

static void free_chain(struct chains *chains, struct chain *chain)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &chain->wakes) {
        free_wake(chains, CONTAINER_OF(at, struct wake, link));
    }
    list_remove(&chain->open_link);
    list_remove(&chain->link);
    buf_free(&chain->transactions);
    mem_free(chain);
}

void chains_free(struct chains *chains)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &chains->all) {
        free_chain(chains, CONTAINER_OF(at, struct chain, link));
    }
    hash_index_fini(&chains->wakes);
    mem_free(chains);
}

/* ---- causes ---- */

/* A cause must not join a chain that has woken it, because each would wait for the other. */
static struct chain *open_chain(struct exec_shard *es)
{
    struct chains *chains = es->exec->chains;
    for (struct list *at = chains->open.prev; at != &chains->open; at = at->prev) {
        struct chain *open = CONTAINER_OF(at, struct chain, open_link);
        if (open->es == es && list_is_empty(&open->wakes))
            return open;
    }
    struct chain *chain = mem_zero(sizeof(*chain));
    chain->es = es;
    chain->end_us = es->exec->now.boot_us + CHAIN_WAIT_MAX_US;
    list_init(&chain->requests);
    list_init(&chain->wakes);
    list_push_back(&chains->all, &chain->link);
    list_push_back(&chains->open, &chain->open_link);
    schedule_turn_now(es->exec); /* chains_continue may have been called in this turn already. */
    return chain;
}

enum exec_result chains_hold_request(struct exec_shard *es, struct request *request)
{
    return schedule_hold(es->exec, request, &open_chain(es)->requests);
}

void chains_report_to(struct exec_shard *es, uint64_t node, struct txn_id id)
{
    const struct cause cause = {node, id};
    buf_append(&open_chain(es)->transactions, bytes_of(&cause, sizeof(cause)));
}

static void end_chain(struct chains *chains, struct chain *chain)
{
    const struct cause *causes = (const void *)chain->transactions.data;
    for (size_t i = 0; i < chain->transactions.size / sizeof(*causes); i++)
        (void)txn_wire_send(
            chains->exec->txn_wire, causes[i].node,
            &(struct txn_message){.kind = TXN_SERVED, .id = causes[i].id, .shard = chain->es->id});
    schedule_release_all(chains->exec, &chain->requests);
    free_chain(chains, chain);
}

static void end_if_served(struct chains *chains, struct chain *chain)
{
    if (list_is_empty(&chain->wakes) && list_is_empty(&chain->open_link))
        end_chain(chains, chain);
}

/* ---- wake-ups ---- */

void chains_note_wake(struct exec_shard *es, struct txn_id id)
{
    struct chains *chains = es->exec->chains;
    for (struct list *at = chains->open.next; at != &chains->open; at = at->next) {
        struct chain *chain = CONTAINER_OF(at, struct chain, open_link);
        if (chain->es != es)
            continue;
        struct wake *wake = mem_alloc(sizeof(*wake));
        *wake = (struct wake){.chain = chain, .id = id};
        list_push_back(&chain->wakes, &wake->link);
        hash_index_add(&chains->wakes, &wake->by_id, txn_id_hash(id));
    }
}

static struct wake *find_wake(const struct exec_shard *es, struct txn_id id)
{
    const struct hash_index *index = &es->exec->chains->wakes;
    for (struct hash_node *at = hash_index_find(index, txn_id_hash(id)); at != NULL;
         at = hash_index_find_next(index, at)) {
        struct wake *wake = CONTAINER_OF(at, struct wake, by_id);
        if (wake->chain->es == es && txn_id_equal(wake->id, id))
            return wake;
    }
    return NULL;
}

void chains_note_served(struct exec_shard *es, struct txn_id id)
{
    for (struct wake *wake; (wake = find_wake(es, id)) != NULL;) {
        struct chain *chain = wake->chain;
        free_wake(es->exec->chains, wake);
        end_if_served(es->exec->chains, chain);
    }
}

void chains_continue(struct chains *chains)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &chains->open) {
        struct chain *chain = CONTAINER_OF(at, struct chain, open_link);
        if (waiters_has_woken(chain->es->waiters) || chain->es->blocking.woken_count > 0)
            continue;
        list_remove(&chain->open_link);
        end_if_served(chains, chain);
    }
}

void chains_end_all(struct exec_shard *es)
{
    struct chains *chains = es->exec->chains;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &chains->all) {
        if (CONTAINER_OF(at, struct chain, link)->es == es)
            end_chain(chains, CONTAINER_OF(at, struct chain, link));
    }
}

void chains_end_due(struct chains *chains, uint64_t until_us)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &chains->all) {
        struct chain *chain = CONTAINER_OF(at, struct chain, link);
        if (chain->end_us > until_us)
            return;
        end_chain(chains, chain);
    }
}
