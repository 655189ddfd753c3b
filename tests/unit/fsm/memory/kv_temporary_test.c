#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "base/util/prng.h"
#include "fsm/memory/kv_temporary.h"

enum { NAMES = 60 };

struct fixture {
    struct kv_env *env;
    struct kv *kv;
    struct buf error;
};

static int setup(void **state)
{
    static struct fixture fixture;
    fixture = (struct fixture){.env = kv_temporary_new()};
    struct kv_options create = {.create = true};
    *state = &fixture;
    return (int)fixture.env->ops->open(fixture.env, "a", &create, &fixture.kv, &fixture.error);
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    f->kv->ops->close(f->kv);
    kv_temporary_free(f->env);
    buf_free(&f->error);
    return 0;
}

static struct bytes name_of(int number, char text[static 8])
{
    int size = snprintf(text, 8, "k%02d", number);
    return bytes_of(text, (size_t)size);
}

/* Checks that the iterator returns exactly the rows of the model, in order. */
static void check_rows(struct fixture *f, const struct kv_snapshot *snapshot, const int *model)
{
    struct kv_iterator *iterator = f->kv->ops->iterator_new(f->kv, snapshot);
    struct bytes key, value;
    char text[8];
    f->kv->ops->seek(iterator, bytes_of("", 0));
    for (int i = 0; i < NAMES; i++) {
        struct buf found = {0};
        bool exists;
        assert_int_equal(f->kv->ops->get(f->kv, snapshot, name_of(i, text), &found, &exists, NULL),
                         KV_OK);
        assert_int_equal(exists, model[i] != 0);
        if (exists) {
            assert_true(f->kv->ops->row(iterator, &key, &value));
            assert_true(bytes_equal(key, name_of(i, text)));
            assert_true(bytes_equal(value, bytes_of(&model[i], sizeof(int))));
            assert_true(bytes_equal(buf_bytes(&found), value));
            f->kv->ops->next(iterator);
        }
        buf_free(&found);
    }
    assert_false(f->kv->ops->row(iterator, &key, &value));
    f->kv->ops->iterator_free(iterator);
}

static void write_random_changes(struct fixture *f, struct prng *prng, int *model, int number)
{
    char text[8];
    struct kv_batch *batch = f->kv->ops->batch_new(f->kv);
    for (int i = 0; i < 10; i++) {
        int at = (int)prng_below(prng, NAMES);
        model[at] = prng_below(prng, 3) == 0 ? 0 : number * 16 + i + 1;
        if (model[at] == 0)
            f->kv->ops->batch_delete(batch, name_of(at, text));
        else
            f->kv->ops->batch_put(batch, name_of(at, text), bytes_of(&model[at], sizeof(int)));
    }
    assert_int_equal(f->kv->ops->write(f->kv, batch, NULL), KV_OK);
    f->kv->ops->batch_free(batch);
}

static void rows_are_those_of_a_model_and_snapshots_keep_theirs(void **state)
{
    struct fixture *f = *state;
    struct prng prng = prng_init(5);
    int model[NAMES] = {0}, kept[NAMES] = {0};
    struct kv_snapshot *snapshot = f->kv->ops->snapshot_new(f->kv);
    for (int number = 1; number < 300; number++) {
        write_random_changes(f, &prng, model, number);
        check_rows(f, NULL, model);
        check_rows(f, snapshot, kept);
        if (number % 10 != 0)
            continue;
        f->kv->ops->snapshot_free(f->kv, snapshot);
        snapshot = f->kv->ops->snapshot_new(f->kv);
        memcpy(kept, model, sizeof(kept));
    }
    f->kv->ops->snapshot_free(f->kv, snapshot);
}

static void a_database_exists_until_it_is_destroyed(void **state)
{
    struct fixture *f = *state;
    const struct kv_options find = {0}, create = {.create = true};
    struct kv *other = NULL;
    assert_int_equal(f->env->ops->open(f->env, "b", &find, &other, &f->error), KV_ABSENT);
    assert_int_equal(f->env->ops->open(f->env, "b", &create, &other, &f->error), KV_OK);
    other->ops->close(other);
    assert_int_equal(f->env->ops->open(f->env, "b", &find, &other, &f->error), KV_OK);
    other->ops->close(other);
    assert_int_equal(f->env->ops->destroy(f->env, "b", &f->error), KV_OK);
    assert_int_equal(f->env->ops->open(f->env, "b", &find, &other, &f->error), KV_ABSENT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(rows_are_those_of_a_model_and_snapshots_keep_theirs, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_database_exists_until_it_is_destroyed, setup, teardown),
    };
    return cmocka_run_group_tests_name("kv_temporary", tests, NULL, NULL);
}
