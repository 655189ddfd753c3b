/* The rules of wait-die, one by one, and under random transactions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/util/prng.h"
#include "exec/txn/locks.h"

/* In `keys`, each letter is a key: a capital for an exclusive lock. "*" is the whole shard, and "?"
 * reads it. The caller frees the buffer. */
static struct lock_request request_of(const char *keys, bool may_wait, struct buf *encoded)
{
    static const char names[] = "abcdefgh";
    struct lock_request request = {.may_wait = may_wait};
    if (keys[0] == '*' || keys[0] == '?')
        request.scope = *keys++ == '*' ? LOCK_WHOLE_SHARD : LOCK_READ_SHARD;
    for (; *keys != 0; keys++) {
        const uint8_t *name = (const uint8_t *)&names[(*keys | 0x20) - 'a'];
        txn_lock_append(encoded, (struct txn_lock){0, *keys < 'a', bytes_of(name, 1)});
    }
    request.keys = buf_bytes(encoded);
    return request;
}

static enum lock_verdict acquire(struct locks *locks, struct lock_owner *owner, const char *keys,
                                 bool may_wait)
{
    struct buf encoded = {0};
    struct lock_request request = request_of(keys, may_wait, &encoded);
    struct txn_lock conflict;
    enum lock_verdict verdict = locks_acquire(locks, owner, &request, &conflict);
    buf_free(&encoded);
    return verdict;
}

static bool pass(struct locks *locks, struct lock_owner *owner, const char *keys)
{
    struct buf encoded = {0};
    struct lock_request request = request_of(keys, true, &encoded);
    bool may_run = locks_pass(locks, owner, &request);
    buf_free(&encoded);
    return may_run;
}

struct fixture {
    struct locks *locks;
    struct lock_owner old, middle, young;
};

static void begin(struct fixture *f)
{
    f->locks = locks_new(1);
    lock_owner_init(&f->old, (struct txn_age){1, 0});
    lock_owner_init(&f->middle, (struct txn_age){1, 1});
    lock_owner_init(&f->young, (struct txn_age){2, 0});
}

static void end(struct fixture *f)
{
    locks_release(f->locks, &f->old);
    locks_release(f->locks, &f->middle);
    locks_release(f->locks, &f->young);
    assert_true(locks_are_idle(f->locks));
    assert_int_equal(locks_count(f->locks), 0);
    assert_null(locks_next_ready(f->locks));
    locks_free(f->locks);
}

static void the_older_waits_and_the_younger_dies(void **state)
{
    (void)state;
    struct fixture f;
    begin(&f);
    assert_int_equal(acquire(f.locks, &f.middle, "Ab", false), LOCK_GRANTED);
    assert_int_equal(acquire(f.locks, &f.young, "b", false), LOCK_GRANTED);
    assert_int_equal(acquire(f.locks, &f.young, "Ca", false), LOCK_DIES);
    assert_int_equal(locks_count(f.locks), 3);
    assert_int_equal(acquire(f.locks, &f.old, "a", false), LOCK_WAITS);
    assert_null(locks_next_ready(f.locks));
    locks_release(f.locks, &f.middle);
    assert_ptr_equal(locks_next_ready(f.locks), &f.old);
    assert_int_equal(acquire(f.locks, &f.old, "a", false), LOCK_GRANTED);
    end(&f);
}

static void everybody_may_wait_for_a_prepared_participant(void **state)
{
    (void)state;
    struct fixture f;
    begin(&f);
    assert_int_equal(acquire(f.locks, &f.old, "A", false), LOCK_GRANTED);
    locks_set_prepared(&f.old);
    assert_int_equal(acquire(f.locks, &f.young, "A", false), LOCK_WAITS);
    /* An older waiter gets in front, and may wait for another lock of the younger one. */
    assert_int_equal(acquire(f.locks, &f.middle, "A", false), LOCK_WAITS);
    assert_ptr_equal(locks_next_ready(f.locks), &f.young);
    assert_int_equal(acquire(f.locks, &f.young, "A", false), LOCK_DIES);
    end(&f);
}

static void readers_do_not_overtake_a_waiting_command(void **state)
{
    (void)state;
    struct fixture f;
    begin(&f);
    assert_int_equal(acquire(f.locks, &f.old, "a", false), LOCK_GRANTED);
    assert_true(pass(f.locks, &f.middle, "a"));
    assert_false(pass(f.locks, &f.middle, "A"));
    assert_int_equal(acquire(f.locks, &f.young, "a", true), LOCK_WAITS);
    locks_release(f.locks, &f.old);
    assert_ptr_equal(locks_next_ready(f.locks), &f.middle);
    assert_null(locks_next_ready(f.locks));
    assert_true(pass(f.locks, &f.middle, "A"));
    assert_ptr_equal(locks_next_ready(f.locks), &f.young);
    end(&f);
}

static void no_later_request_overtakes_one_that_waits_for_the_whole_shard(void **state)
{
    (void)state;
    struct fixture f;
    begin(&f);
    assert_int_equal(acquire(f.locks, &f.old, "A", false), LOCK_GRANTED);
    assert_int_equal(acquire(f.locks, &f.middle, "*", true), LOCK_WAITS);
    assert_false(pass(f.locks, &f.young, "b"));
    locks_release(f.locks, &f.old);
    assert_int_equal(acquire(f.locks, &f.middle, "*", true), LOCK_GRANTED);
    locks_release(f.locks, &f.middle);
    assert_true(pass(f.locks, &f.young, "b"));
    end(&f);
}

static void locks_of_the_shard_conflict_with_those_of_keys(void **state)
{
    (void)state;
    struct fixture f;
    begin(&f);
    assert_int_equal(acquire(f.locks, &f.young, "a", false), LOCK_GRANTED);
    assert_true(pass(f.locks, &f.old, "?"));
    assert_int_equal(acquire(f.locks, &f.young, "aA", false), LOCK_GRANTED);
    struct buf held = {0};
    locks_append_held(&f.young, &held);
    assert_int_equal(held.size, 8);
    assert_memory_equal(held.data, "\0\0\1\1\0\0\0a", 8);
    buf_free(&held);
    assert_false(pass(f.locks, &f.old, "?"));
    locks_release(f.locks, &f.old);
    assert_int_equal(acquire(f.locks, &f.middle, "*", false), LOCK_WAITS);
    locks_release(f.locks, &f.young);
    assert_int_equal(acquire(f.locks, &f.middle, "*", false), LOCK_GRANTED);
    assert_ptr_equal(locks_whole_holder(f.locks), &f.middle);
    assert_true(locks_conflict(f.locks, NULL, (struct txn_lock){3, false, BYTES_LITERAL("z")}));
    assert_int_equal(acquire(f.locks, &f.young, "", false), LOCK_DIES);
    end(&f);
}

/* ---- random transactions in two shards ---- */

enum { CLIENTS = 12, SHARDS = 2, KEYS = 4, STEPS = 3, REQUESTS = 20000, DEATHS_MAX = 200 };

struct client {
    struct lock_owner participants[SHARDS];
    char keys[STEPS][3];
    int shards[STEPS];
    int done; /* number of granted steps */
    int deaths;
    bool is_waiting;
};

static void draw_request(struct client *client, struct prng *prng, uint64_t number)
{
    *client = (struct client){0};
    for (int shard = 0; shard < SHARDS; shard++)
        lock_owner_init(&client->participants[shard], (struct txn_age){number, 0});
    for (int step = 0; step < STEPS; step++) {
        client->shards[step] = (int)prng_below(prng, SHARDS);
        for (int i = 0; i < 2; i++)
            client->keys[step][i] = (char)("aA"[prng_below(prng, 2)] + (int)prng_below(prng, KEYS));
        if (prng_below(prng, 30) == 0)
            memcpy(client->keys[step], "*", 2);
    }
}

static bool steps_conflict(const char *a, const char *b)
{
    if (a[0] == '*' || b[0] == '*')
        return true;
    for (int i = 0; i < 4; i++) {
        char x = a[i / 2], y = b[i % 2];
        if ((x | 0x20) == (y | 0x20) && (x < 'a' || y < 'a'))
            return true;
    }
    return false;
}

static void check_granted_step(const struct client *clients, const struct client *own)
{
    for (const struct client *other = clients; other < clients + CLIENTS; other++) {
        for (int step = 0; other != own && step < other->done; step++)
            assert_false(other->shards[step] == own->shards[own->done] &&
                         steps_conflict(other->keys[step], own->keys[own->done]));
    }
}

static void release_participants(struct locks **locks, struct client *client)
{
    for (int shard = 0; shard < SHARDS; shard++)
        locks_release(locks[shard], &client->participants[shard]);
    client->done = 0;
}

static void take_step(struct locks **locks, struct client *clients, struct client *client)
{
    int shard = client->shards[client->done];
    enum lock_verdict verdict = acquire(locks[shard], &client->participants[shard],
                                        client->keys[client->done], client->done == 0);
    client->is_waiting = verdict == LOCK_WAITS;
    if (verdict == LOCK_GRANTED) {
        check_granted_step(clients, client);
        client->done++;
    } else if (verdict == LOCK_DIES) {
        release_participants(locks, client);
        assert_true(++client->deaths < DEATHS_MAX);
    }
}

/* Wakes the ready clients, and returns one that can continue. Fails at a deadlock. */
static struct client *choose_client(struct locks **locks, struct client *clients, struct prng *prng)
{
    struct lock_owner *ready;
    for (int shard = 0; shard < SHARDS; shard++) {
        while ((ready = locks_next_ready(locks[shard])) != NULL)
            CONTAINER_OF(ready - shard, struct client, participants)->is_waiting = false;
    }
    uint64_t first = prng_below(prng, CLIENTS);
    for (uint64_t i = 0; i < CLIENTS; i++) {
        if (!clients[(first + i) % CLIENTS].is_waiting)
            return &clients[(first + i) % CLIENTS];
    }
    fail_msg("all clients wait");
    return NULL;
}

static void random_transactions_exclude_each_other_and_all_end(void **state)
{
    (void)state;
    struct prng prng = prng_init(1);
    struct locks *locks[SHARDS] = {locks_new(1), locks_new(2)};
    struct client clients[CLIENTS];
    uint64_t number = 0;
    for (int i = 0; i < CLIENTS; i++)
        draw_request(&clients[i], &prng, ++number);
    while (number < REQUESTS) {
        struct client *client = choose_client(locks, clients, &prng);
        /* No starvation. */
        assert_true(number - client->participants[0].age.time_us < 100 * CLIENTS);
        if (client->done < STEPS) {
            take_step(locks, clients, client);
            continue;
        }
        release_participants(locks, client);
        draw_request(client, &prng, ++number);
    }
    for (int i = 0; i < CLIENTS; i++) {
        assert_true(number - clients[i].participants[0].age.time_us < 100 * CLIENTS);
        release_participants(locks, &clients[i]);
    }
    locks_free(locks[0]);
    locks_free(locks[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_older_waits_and_the_younger_dies),
        cmocka_unit_test(everybody_may_wait_for_a_prepared_participant),
        cmocka_unit_test(readers_do_not_overtake_a_waiting_command),
        cmocka_unit_test(no_later_request_overtakes_one_that_waits_for_the_whole_shard),
        cmocka_unit_test(locks_of_the_shard_conflict_with_those_of_keys),
        cmocka_unit_test(random_transactions_exclude_each_other_and_all_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
