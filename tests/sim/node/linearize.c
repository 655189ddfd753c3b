#include "linearize.h"

#include <stdlib.h>

#include "base/util/hash.h"
#include "base/util/mem.h"

enum { SEEN_MIN = 1024 };

/* ---- states that were searched ---- */

struct seen_key {
    /* Hashes of the completed operations and of the state; both 0: the place is free. */
    uint64_t done, state;
};

struct seen {
    struct seen_key *slots;
    size_t mask, count;
};

static bool seen_put(struct seen *seen, struct seen_key key)
{
    size_t at = (size_t)(key.done ^ key.state * 31) & seen->mask;
    for (; seen->slots[at].done != 0 || seen->slots[at].state != 0; at = (at + 1) & seen->mask) {
        if (seen->slots[at].done == key.done && seen->slots[at].state == key.state)
            return false;
    }
    seen->slots[at] = key;
    seen->count++;
    return true;
}

static void seen_make(struct seen *seen, size_t size)
{
    *seen = (struct seen){.slots = mem_zero(size * sizeof(*seen->slots)), .mask = size - 1};
}

static bool seen_add(struct seen *seen, struct seen_key key)
{
    if (seen->count * 2 > seen->mask) {
        struct seen grown;
        seen_make(&grown, (seen->mask + 1) * 4);
        for (size_t i = 0; i <= seen->mask; i++) {
            if (seen->slots[i].done != 0 || seen->slots[i].state != 0)
                (void)seen_put(&grown, seen->slots[i]);
        }
        mem_free(seen->slots);
        *seen = grown;
    }
    return seen_put(seen, key);
}

/* ---- the search ---- */

/* All calls and returns, in the order of time. Completed operations are removed from this list. */
struct event {
    uint64_t moment;
    size_t op;
    bool is_return;
    size_t prev, next; /* positions in `events`; 0 is the head of the list */
};

struct done {
    size_t call; /* position of the call event */
    int choice;
    bool is_known;
};

struct search {
    const struct linearize_problem *problem;
    struct event *events; /* events[0] is the head of the list */
    size_t event_count;
    size_t *return_of; /* position of the return event of each operation */
    bool *is_done;
    struct done *stack;
    size_t depth;
    size_t known_left; /* number of operations with a known outcome that are not completed */
    size_t unknown_done;
    uint64_t done_hash;
    uint8_t *states; /* the state at each depth */
    size_t furthest; /* position of the latest return event that has stopped the search */
    struct seen seen;
    uint64_t steps;
};

static int by_moment(const void *a, const void *b)
{
    uint64_t x = ((const struct event *)a)->moment, y = ((const struct event *)b)->moment;
    return (x > y) - (x < y);
}

static bool is_known(const struct linearize_op *op)
{
    return op->returned != UINT64_MAX;
}

static void search_begin(struct search *search, const struct linearize_problem *problem)
{
    *search = (struct search){.problem = problem};
    search->events = mem_zero((2 * problem->count + 1) * sizeof(*search->events));
    search->return_of = mem_zero((problem->count + 1) * sizeof(*search->return_of));
    search->is_done = mem_zero((problem->count + 1) * sizeof(*search->is_done));
    search->stack = mem_alloc((problem->count + 1) * sizeof(*search->stack));
    search->states = mem_zero((problem->count + 2) * problem->state_size);
    seen_make(&search->seen, SEEN_MIN);
    for (size_t i = 0; i < problem->count; i++) {
        const struct linearize_op *op = &problem->ops[i];
        if (op->choices == 0)
            continue;
        search->events[++search->event_count] = (struct event){.moment = op->called, .op = i};
        search->events[++search->event_count] =
            (struct event){.moment = op->returned, .op = i, .is_return = true};
        search->known_left += is_known(op);
    }
    qsort(search->events + 1, search->event_count, sizeof(*search->events), by_moment);
    for (size_t i = 0; i <= search->event_count; i++) {
        search->events[i].prev = i == 0 ? search->event_count : i - 1;
        search->events[i].next = i == search->event_count ? 0 : i + 1;
        if (search->events[i].is_return)
            search->return_of[search->events[i].op] = i;
    }
}

static void search_end(struct search *search)
{
    mem_free(search->events);
    mem_free(search->return_of);
    mem_free(search->states);
    mem_free(search->is_done);
    mem_free(search->stack);
    mem_free(search->seen.slots);
}

static uint64_t hash_of_op(size_t op)
{
    return (op + 1) * 0x9e3779b97f4a7c15U ^ (op + 1) * (op + 1) * 0xbf58476d1ce4e5b9U;
}

static void take_event(struct search *search, size_t at)
{
    struct event *event = &search->events[at];
    search->events[event->prev].next = event->next;
    search->events[event->next].prev = event->prev;
}

static void put_event(struct search *search, size_t at)
{
    struct event *event = &search->events[at];
    search->events[event->prev].next = at;
    search->events[event->next].prev = at;
}

static bool try_op(struct search *search, size_t call, int choice)
{
    const struct linearize_problem *problem = search->problem;
    size_t at = search->events[call].op;
    const struct linearize_op *op = &problem->ops[at];
    if (op->after != SIZE_MAX && !search->is_done[op->after])
        return false;
    if (!is_known(op) && search->unknown_done == problem->unknown_max)
        return false;
    uint8_t *next = search->states + (search->depth + 1) * problem->state_size;
    memcpy(next, next - problem->state_size, problem->state_size);
    search->steps++;
    if (!problem->step(problem->ctx, at, choice, next))
        return false;
    /* An operation without a result that changes nothing explains nothing. */
    if (!is_known(op) && memcmp(next, next - problem->state_size, problem->state_size) == 0)
        return false;
    struct seen_key key = {.done = search->done_hash + hash_of_op(at),
                           .state = hash_bytes(bytes_of(next, problem->state_size), 1)};
    if (!seen_add(&search->seen, key))
        return false;
    search->stack[search->depth++] =
        (struct done){.call = call, .choice = choice, .is_known = is_known(op)};
    search->done_hash = key.done;
    search->known_left -= is_known(op);
    search->unknown_done += !is_known(op);
    search->is_done[at] = true;
    take_event(search, call);
    take_event(search, search->return_of[at]);
    return true;
}

/* Undoes the operation that was completed last. */
static struct done undo(struct search *search)
{
    struct done *done = &search->stack[--search->depth];
    size_t at = search->events[done->call].op;
    put_event(search, search->return_of[at]);
    put_event(search, done->call);
    search->done_hash -= hash_of_op(at);
    search->is_done[at] = false;
    search->known_left += done->is_known;
    search->unknown_done -= !done->is_known;
    return *done;
}

/* Searches an order of the operations that explains all replies. Operations with a known outcome
 * are tried first. Most operations with an unknown outcome have not happened, so they are tried
 * only if no other order explains a reply. */
static enum linearize_verdict search_run(struct search *search)
{
    size_t at = search->events[0].next;
    bool tries_known = true;
    int choice = 0;
    while (search->known_left > 0) {
        if (search->steps > search->problem->steps_max)
            return LINEARIZE_UNDECIDED;
        if (search->events[at].is_return && tries_known) {
            search->furthest = at > search->furthest ? at : search->furthest;
            tries_known = false;
            at = search->events[0].next;
            continue;
        }
        if (search->events[at].is_return) {
            if (search->depth == 0)
                return LINEARIZE_IMPOSSIBLE;
            struct done done = undo(search);
            at = done.call;
            choice = done.choice + 1;
            tries_known = done.is_known;
        }
        const struct linearize_op *op = &search->problem->ops[search->events[at].op];
        int choices = is_known(op) == tries_known ? op->choices : 0;
        while (choice < choices && !try_op(search, at, choice))
            choice++;
        bool is_done = choice < choices;
        at = search->events[is_done ? 0 : at].next;
        tries_known |= is_done;
        choice = 0;
    }
    return LINEARIZE_FOUND;
}

enum linearize_verdict linearize(const struct linearize_problem *problem, size_t *stuck)
{
    struct search search;
    search_begin(&search, problem);
    enum linearize_verdict verdict = search_run(&search);
    *stuck = search.events[search.furthest].op;
    search_end(&search);
    return verdict;
}
