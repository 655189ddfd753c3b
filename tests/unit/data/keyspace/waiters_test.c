/* Compares the queues of clients that wait for keys with a model. Clients wait in several queues,
 * for several keys or repeatedly for the same one, in several databases. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "base/util/prng.h"
#include "data/keyspace/waiters.h"

enum { WAITERS = 24, KEYS = 6, DATABASES = 2, SHARED = 3, STEPS = 20000 };

static struct bytes name_of(int key)
{
    static const char *const NAMES[KEYS] = {"", "a", "b", "{a}b", "key", "a longer name of a key"};
    return bytes_of_string(NAMES[key]);
}

/* The waiting clients of a queue in the order of their arrival. */
struct queue {
    int waiters[WAITERS];
    int count;
    bool is_woken;
    int next;                 /* the client that is taken next; -1: the first one */
    bool is_reached[WAITERS]; /* by client: those before it have passed on a change */
};

struct world {
    struct waiters *table;
    struct waiter waiters[WAITERS];
    /* The queues that only one client uses come last. */
    struct queue queues[DATABASES][KEYS][SHARED + WAITERS];
    bool is_waiting[WAITERS];
    struct prng prng;
};

/* Adds a client to a queue. If `kind` is below SHARED, other clients use the same queue. */
static void add(struct world *world, int at, int database, int key, int kind)
{
    struct queue *queue = &world->queues[database][key][kind < SHARED ? kind : SHARED + at];
    struct awaited awaited = {.database = database,
                              .key = name_of(key),
                              .is_shared = kind < SHARED,
                              .group = kind == 0 ? bytes_of(NULL, 0) : BYTES_LITERAL("g"),
                              .is_claim = kind == 2};
    waiters_add(world->table, &world->waiters[at], &awaited);
    if (queue->count > 0 && queue->waiters[queue->count - 1] == at)
        return;
    queue->waiters[queue->count++] = at;
    queue->is_reached[at] = false;
}

static void begin(struct world *world, int at)
{
    int database = (int)prng_below(&world->prng, DATABASES);
    int kind = (int)prng_below(&world->prng, SHARED + 1);
    if (world->is_waiting[at])
        return;
    world->is_waiting[at] = true;
    for (uint64_t keys = 1 + prng_below(&world->prng, 4); keys > 0; keys--)
        add(world, at, database, (int)prng_below(&world->prng, KEYS), kind);
}

static void wake(struct queue *queue)
{
    queue->is_woken = queue->count > 0;
    queue->next = -1;
}

static void wake_behind(struct queue *queue, int place)
{
    bool was_woken = queue->is_woken;
    if (place + 1 >= queue->count)
        return;
    wake(queue);
    if (!was_woken)
        queue->next = queue->waiters[place + 1];
}

static int place_of(const struct queue *queue, int at)
{
    int place = 0;
    while (place < queue->count && queue->waiters[place] != at)
        place++;
    return place;
}

static void leave(struct queue *queue, int at)
{
    int place = place_of(queue, at);
    if (place == queue->count)
        return;
    if (place > 0 && queue->is_reached[at])
        wake_behind(queue, place);
    if (queue->next == at)
        queue->next = -1;
    for (int i = place; i + 1 < queue->count; i++)
        queue->waiters[i] = queue->waiters[i + 1];
    queue->count--;
    if (place == 0)
        wake(queue);
}

static void end(struct world *world, int at)
{
    world->is_waiting[at] = false;
    waiters_remove(world->table, &world->waiters[at]);
    for (int d = 0; d < DATABASES; d++) {
        for (int k = 0; k < KEYS; k++) {
            for (int q = 0; q < SHARED + WAITERS; q++)
                leave(&world->queues[d][k][q], at);
        }
    }
}

static void touch_key(struct world *world, int database, int key)
{
    for (int q = 0; q < SHARED + WAITERS; q++)
        wake(&world->queues[database][key][q]);
}

static void touch(struct world *world)
{
    int database = (int)prng_below(&world->prng, DATABASES);
    int key = (int)prng_below(&world->prng, KEYS);
    if (prng_below(&world->prng, 10) > 0) {
        waiters_wake_key(world->table, database, name_of(key));
        touch_key(world, database, key);
        return;
    }
    waiters_wake_database(world->table, database);
    for (key = 0; key < KEYS; key++)
        touch_key(world, database, key);
}

static int count_woken(const struct world *world)
{
    int count = 0;
    for (int d = 0; d < DATABASES; d++) {
        for (int k = 0; k < KEYS; k++) {
            for (int q = 0; q < SHARED + WAITERS; q++)
                count += world->queues[d][k][q].is_woken;
        }
    }
    return count;
}

/* The client has left some data, so the next client in each of its queues is woken. */
static void pass_on(struct world *world, int at)
{
    waiters_pass_on(world->table, &world->waiters[at]);
    for (int d = 0; d < DATABASES; d++) {
        for (int k = 0; k < KEYS; k++) {
            for (int q = 0; q < SHARED + WAITERS; q++)
                wake_behind(&world->queues[d][k][q], place_of(&world->queues[d][k][q], at));
        }
    }
}

/* Takes the next client. Its queue must have been woken. The client must be the first one in that
 * queue, unless the one before it has passed on a change. */
static void take(struct world *world)
{
    struct awaited awaited;
    int woken = count_woken(world), key = 0;
    assert_int_equal(waiters_has_woken(world->table), woken > 0);
    struct waiter *waiter = waiters_take_woken(world->table, &awaited);
    assert_int_equal(waiter != NULL, woken > 0);
    if (waiter == NULL)
        return;
    while (!bytes_equal(name_of(key), awaited.key))
        key++;
    int at = (int)(waiter - world->waiters);
    int kind = awaited.is_shared ? (awaited.group.size > 0) + awaited.is_claim : SHARED + at;
    struct queue *queue = &world->queues[awaited.database][key][kind];
    assert_true(queue->is_woken && at == (queue->next < 0 ? queue->waiters[0] : queue->next));
    queue->is_reached[at] = queue->waiters[0] != at;
    queue->is_woken = false; /* The client continues to wait. */
    queue->next = -1;
    if (prng_below(&world->prng, 3) == 0)
        pass_on(world, at);
}

static void a_touched_key_wakes_the_first_of_each_queue_and_who_leaves_the_next(void **state)
{
    (void)state;
    struct world *world = mem_zero(sizeof(*world));
    world->table = waiters_new(1);
    world->prng = prng_init(7);
    for (int i = 0; i < WAITERS; i++)
        waiter_init(&world->waiters[i]);
    for (int step = 0; step < STEPS; step++) {
        int at = (int)prng_below(&world->prng, WAITERS);
        uint64_t what = prng_below(&world->prng, 10);
        if (what < 3)
            begin(world, at);
        else if (what < 4)
            end(world, at);
        else if (what < 6)
            touch(world);
        else
            take(world);
    }
    for (int i = 0; i < WAITERS; i++)
        end(world, i);
    assert_true(waiters_is_empty(world->table));
    waiters_free(world->table);
    mem_free(world);
}

static void who_passes_on_a_change_keeps_the_place(void **state)
{
    (void)state;
    struct waiters *table = waiters_new(1);
    struct waiter waiters[3];
    struct awaited awaited = {.is_shared = true};
    for (int i = 0; i < 3; i++) {
        waiter_init(&waiters[i]);
        waiters_add(table, &waiters[i], &awaited);
    }
    waiters_wake_key(table, 0, awaited.key);
    assert_ptr_equal(waiters_take_woken(table, &awaited), &waiters[0]);
    assert_null(waiters_take_woken(table, &awaited));
    waiters_pass_on(table, &waiters[0]);
    assert_ptr_equal(waiters_take_woken(table, &awaited), &waiters[1]);
    waiters_remove(table, &waiters[1]); /* It has taken an element; there may be more. */
    assert_ptr_equal(waiters_take_woken(table, &awaited), &waiters[2]);
    waiters_pass_on(table, &waiters[2]);
    assert_false(waiters_has_woken(table));
    waiters_wake_key(table, 0, awaited.key);
    assert_ptr_equal(waiters_take_woken(table, &awaited), &waiters[0]);
    waiters_remove(table, &waiters[0]);
    waiters_remove(table, &waiters[2]);
    waiters_free(table);
}

static void keys_are_served_in_the_order_in_which_they_were_touched(void **state)
{
    (void)state;
    struct waiters *table = waiters_new(1);
    struct waiter waiters[KEYS];
    struct awaited awaited = {.is_shared = true};
    for (int i = 0; i < KEYS; i++) {
        waiter_init(&waiters[i]);
        awaited.key = name_of(i);
        waiters_add(table, &waiters[i], &awaited);
    }
    for (int i = KEYS - 1; i >= 0; i--)
        waiters_wake_key(table, 0, name_of(i));
    for (int i = KEYS - 1; i >= 0; i--)
        assert_ptr_equal(waiters_take_woken(table, &awaited), &waiters[i]);
    assert_false(waiters_has_woken(table));
    for (int i = 0; i < KEYS; i++)
        waiters_remove(table, &waiters[i]);
    waiters_free(table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_touched_key_wakes_the_first_of_each_queue_and_who_leaves_the_next),
        cmocka_unit_test(who_passes_on_a_change_keeps_the_place),
        cmocka_unit_test(keys_are_served_in_the_order_in_which_they_were_touched),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
