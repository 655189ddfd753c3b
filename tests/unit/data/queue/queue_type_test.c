/* Compares queues with an array of messages, while pages leave memory and faults fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "paged_box.h"
#include "data/queue/queue.h"

enum { MODEL_MAX = 120, GROUP_COUNT = 5, ID_COUNT = 12, START_MS = 1000000000, STEPS = 2500 };
enum kind { STANDARD, FAIR, FIFO };

struct model {
    struct queue_attributes attributes;
    int count;
    struct queue_message messages[MODEL_MAX]; /* in the order of their sequence numbers */
    struct {
        int64_t expire_ms;
        uint64_t sequence;
    } originals[ID_COUNT];
};

struct world {
    struct paged_box box;
    struct prng prng;
    enum kind kind;
    int64_t now_ms;
    struct model model;
};

static const char LETTERS[] = "abcdefghijklmnopqrstuvwxyz";

static struct bytes letter(uint64_t index)
{
    return bytes_of(LETTERS + index, 1);
}

static struct bytes body_of(uint64_t sequence)
{
    return bytes_of(LETTERS, 1 + sequence % 26);
}

static void world_init(struct world *w, enum kind kind, uint64_t seed)
{
    struct type_env env = type_env_default(1);
    *w = (struct world){.prng = prng_init(seed), .kind = kind, .now_ms = START_MS};
    w->model.attributes = queue_default_attributes(START_MS);
    w->model.attributes.is_fifo = kind == FIFO;
    w->model.attributes.retention_seconds = 200;
    w->model.attributes.delay_seconds = kind == FIFO ? (uint32_t)(seed % 2 * 3) : 0;
    paged_box_init(&w->box, &queue_type, &env, seed);
    paged_box_create(&w->box);
    struct edit edit = paged_box_begin(&w->box);
    queue_init(&edit, &w->model.attributes, seed);
    queue_put_setting(&edit, QUEUE_TAG, BYTES_LITERAL("team"), BYTES_LITERAL("blue"));
    assert_true(paged_box_end(&w->box, &edit));
}

/* ---- the model ---- */

static bool is_expired(const struct world *w, const struct queue_message *message)
{
    return message->position.sent_ms + w->model.attributes.retention_seconds * 1000LL <= w->now_ms;
}

static int64_t visible_ms(const struct world *w, const struct queue_message *message)
{
    if (w->kind == FIFO && message->receipts == 0)
        return message->position.sent_ms + w->model.attributes.delay_seconds * 1000LL;
    return message->visible_ms;
}

static bool is_same_group(const struct queue_message *a, const struct queue_message *b)
{
    return bytes_equal(queue_group_of(a), queue_group_of(b));
}

/* Returns from when a new receive may take the message, or INT64_MAX. */
static int64_t available_ms(const struct world *w, int index)
{
    const struct queue_message *message = &w->model.messages[index];
    for (int i = 0; w->kind == FIFO && i < index; i++) {
        if (is_same_group(message, &w->model.messages[i]))
            return INT64_MAX;
    }
    return visible_ms(w, message);
}

static int64_t first_available_ms(const struct world *w)
{
    int64_t first_ms = INT64_MAX;
    for (int i = 0; i < w->model.count; i++)
        first_ms = available_ms(w, i) < first_ms ? available_ms(w, i) : first_ms;
    return first_ms;
}

static int index_of(const struct world *w, const struct queue_message *message)
{
    for (int i = 0; i < w->model.count; i++) {
        if (w->model.messages[i].position.sequence == message->position.sequence)
            return i;
    }
    fail();
    return -1;
}

/* Returns the index of the next message in the group of this one, or -1. */
static int successor_of(const struct world *w, const struct queue_message *message)
{
    for (int i = index_of(w, message) + 1; i < w->model.count; i++) {
        if (is_same_group(message, &w->model.messages[i]))
            return i;
    }
    return -1;
}

static void forget(struct world *w, int index)
{
    struct queue_message *at = &w->model.messages[index];
    memmove(at, at + 1, (size_t)(--w->model.count - index) * sizeof(*at));
}

static void assert_same_message(const struct queue_message *a, const struct queue_message *b)
{
    assert_true(a->position.sent_ms == b->position.sent_ms && a->visible_ms == b->visible_ms);
    assert_true(a->position.sequence == b->position.sequence && is_same_group(a, b));
    assert_true(a->receipts == b->receipts && a->earlier_receipts == b->earlier_receipts);
    assert_true(a->first_received_ms == b->first_received_ms && a->attempt == b->attempt);
}

/* ---- random changes. After a failed fault, their results mean nothing. ---- */

static bool has_failed(const struct world *w)
{
    return w->box.pager.has_failed;
}

static void add(struct world *w, struct edit *edit)
{
    if (w->model.count == MODEL_MAX)
        return;
    bool has_group = w->kind == FIFO || (w->kind == FAIR && prng_below(&w->prng, 4) > 0);
    struct bytes group = has_group ? letter(prng_below(&w->prng, GROUP_COUNT)) : bytes_of(NULL, 0);
    struct queue_message message = queue_new_message(group, w->now_ms);
    if (prng_below(&w->prng, 3) == 0)
        message.visible_ms += (int64_t)prng_below(&w->prng, 9000);
    if (w->kind != FIFO && prng_below(&w->prng, 8) == 0) { /* a dead letter */
        message.position.sent_ms -= (int64_t)prng_below(&w->prng, 50000);
        message.first_received_ms = message.position.sent_ms;
        message.earlier_receipts = 3;
    }
    struct queue_content content = {.body = body_of(queue_next_sequence(edit->value))};
    queue_add(edit, &message, &content);
    w->model.messages[w->model.count++] = message;
}

static void check_next(const struct world *w, const struct queue_message *previous, bool exists,
                       const struct queue_message *next)
{
    int successor = w->kind == FIFO && previous != NULL ? successor_of(w, previous) : -1;
    if (successor >= 0 && visible_ms(w, &w->model.messages[successor]) <= w->now_ms) {
        assert_true(exists);
        assert_same_message(next, &w->model.messages[successor]);
        return;
    }
    assert_int_equal(exists, first_available_ms(w) <= w->now_ms);
    if (!exists)
        return;
    assert_same_message(next, &w->model.messages[index_of(w, next)]);
    assert_true(available_ms(w, index_of(w, next)) <= w->now_ms);
    if (w->kind == STANDARD)
        assert_true(next->visible_ms == first_available_ms(w));
}

static void receive(struct world *w, struct edit *edit)
{
    struct queue_message taken[QUEUE_RECEIVE_MAX], repeated[QUEUE_RECEIVE_MAX];
    int count = 0, count_max = (int)prng_between(&w->prng, 1, QUEUE_RECEIVE_MAX);
    int64_t until_ms = w->now_ms + (int64_t)prng_between(&w->prng, 1, 20000);
    uint64_t attempt = prng_next(&w->prng) | 1;
    for (; count < count_max; count++) {
        const struct queue_message *previous = count == 0 ? NULL : &taken[count - 1];
        bool exists = queue_next(edit->value, previous, w->now_ms, &taken[count]);
        if (has_failed(w))
            return;
        check_next(w, previous, exists, &taken[count]);
        if (!exists)
            break;
        taken[count].attempt = attempt;
        taken[count].attempt_index = (uint8_t)count;
        queue_receive(edit, &taken[count], w->now_ms, until_ms);
        w->model.messages[index_of(w, &taken[count])] = taken[count];
    }
    assert_int_equal(queue_find_attempt(edit->value, attempt, until_ms, repeated), 0);
    int found = queue_find_attempt(edit->value, attempt, w->now_ms, repeated);
    assert_true(found == count || has_failed(w));
    for (int i = 0; i < count && !has_failed(w); i++)
        assert_same_message(&repeated[i], &taken[i]);
}

static void remove_or_hide(struct world *w, struct edit *edit, bool removes)
{
    int index = (int)prng_below(&w->prng, MODEL_MAX / 4);
    for (; index < w->model.count && w->model.messages[index].receipts == 0; index++)
        continue;
    if (index >= w->model.count)
        return;
    struct queue_message *message = &w->model.messages[index];
    if (removes) {
        queue_remove(edit, message);
        forget(w, index);
    } else {
        queue_hide(edit, message, w->now_ms + (int64_t)prng_below(&w->prng, 3) * 4000);
    }
}

static void deduplicate(struct world *w, struct edit *edit)
{
    uint64_t id = prng_below(&w->prng, ID_COUNT);
    struct queue_original original = {0};
    bool exists =
        queue_find_original(edit->value, letter(id % 2), letter(id), w->now_ms, &original);
    if (has_failed(w))
        return;
    assert_int_equal(exists, w->model.originals[id].expire_ms > w->now_ms);
    if (exists) {
        assert_int_equal(original.sequence, w->model.originals[id].sequence);
        return;
    }
    original.sequence = w->model.originals[id].sequence = prng_next(&w->prng);
    w->model.originals[id].expire_ms = w->now_ms + QUEUE_DEDUPLICATION_MS;
    queue_put_original(edit, bytes_of(NULL, 0), letter(id), w->now_ms, &original);
}

/* Like the lookup of a command, this removes expired messages only if due_ms says so. */
static void expire(struct world *w, struct edit *edit)
{
    int64_t due_ms = queue_type.due_ms(edit->value);
    uint32_t expected = 0;
    for (int i = w->model.count - 1; i >= 0; i--) {
        if (is_expired(w, &w->model.messages[i])) {
            forget(w, i);
            expected++;
        }
    }
    uint32_t removed = due_ms != 0 && due_ms <= w->now_ms ? queue_type.expire(edit, w->now_ms) : 0;
    assert_true(removed == expected || has_failed(w));
}

static void change(struct world *w, struct edit *edit)
{
    uint64_t choice = prng_below(&w->prng, 100);
    if (choice < 40) {
        add(w, edit);
    } else if (choice < 55) {
        receive(w, edit);
    } else if (choice < 92) {
        remove_or_hide(w, edit, choice < 82);
    } else if (choice < 99) {
        deduplicate(w, edit);
    } else {
        w->model.attributes.retention_seconds = (uint32_t)prng_between(&w->prng, 60, 300);
        queue_set_attributes(edit, &w->model.attributes);
    }
}

/* ---- comparing ---- */

static void compare_depth(const struct world *w, const struct value *queue)
{
    struct queue_depth expected = {0}, depth = queue_depth(queue, w->now_ms);
    for (int i = 0; i < w->model.count; i++) {
        const struct queue_message *message = &w->model.messages[i];
        if (is_expired(w, message))
            return;
        bool is_visible = visible_ms(w, message) <= w->now_ms;
        expected.visible += is_visible;
        expected.in_flight += !is_visible && message->receipts > 0;
        expected.delayed += !is_visible && message->receipts == 0;
        if (i == 0 || message->position.sent_ms < expected.oldest_sent_ms)
            expected.oldest_sent_ms = message->position.sent_ms;
    }
    assert_memory_equal(&depth, &expected, sizeof(depth));
    assert_int_equal(queue_room_in_flight(queue, expected.in_flight + 3, w->now_ms), 3);
    int64_t first_ms = first_available_ms(w), change_ms = queue_next_change_ms(queue, w->now_ms);
    if (first_ms > w->now_ms && first_ms != INT64_MAX)
        assert_in_range(change_ms, w->now_ms + 1, first_ms);
}

static void compare_messages(const struct world *w, const struct value *queue)
{
    struct queue_message message;
    struct queue_content content;
    uint64_t live_count = 0;
    for (int i = 0; i < w->model.count; i++) {
        const struct queue_message *expected = &w->model.messages[i];
        bool exists = queue_find(queue, expected->position, w->now_ms, &message);
        assert_int_equal(exists, !is_expired(w, expected));
        if (!exists)
            continue;
        assert_same_message(&message, expected);
        assert_true(queue_read_content(queue, message.position, &content));
        assert_true(bytes_equal(content.body, body_of(message.position.sequence)));
        assert_true(queue_message_at(queue, live_count++, w->now_ms, &message));
    }
    assert_false(queue_message_at(queue, live_count, w->now_ms, &message));
    assert_int_equal(queue_length(queue), w->model.count);
    queue_type.check(queue);
}

static void step(struct world *w, int number)
{
    struct model before = w->model;
    if (prng_below(&w->prng, 3) == 0)
        w->now_ms += (int64_t)prng_below(&w->prng, prng_below(&w->prng, 150) == 0 ? 150000 : 2000);
    if (prng_below(&w->prng, 10) == 0)
        w->box.failing_fault = w->box.fault_count + prng_between(&w->prng, 1, 12);
    struct edit edit = paged_box_begin(&w->box);
    expire(w, &edit);
    change(w, &edit);
    if (!paged_box_end(&w->box, &edit))
        w->model = before;
    w->box.failing_fault = 0;
    if (number % 97 == 0)
        paged_box_reload(&w->box);
    edit = paged_box_begin(&w->box);
    compare_depth(w, edit.value);
    if (number % 50 == 0)
        compare_messages(w, edit.value);
    assert_true(paged_box_end(&w->box, &edit));
}

static void compare_with_model(enum kind kind)
{
    struct world *w = mem_alloc(sizeof(*w));
    for (uint64_t seed = 1; seed <= 2; seed++) {
        world_init(w, kind, seed);
        for (int i = 0; i < STEPS; i++)
            step(w, i);
        assert_int_equal(w->box.damage_count, 0);
        paged_box_fini(&w->box);
    }
    mem_free(w);
}

static void a_standard_queue_behaves_like_the_model(void **state)
{
    (void)state;
    compare_with_model(STANDARD);
}

static void a_fair_queue_behaves_like_the_model(void **state)
{
    (void)state;
    compare_with_model(FAIR);
}

static void a_fifo_queue_behaves_like_the_model(void **state)
{
    (void)state;
    compare_with_model(FIFO);
}

/* ---- single properties ---- */

static void add_many(struct world *w, struct bytes group, int count)
{
    struct edit edit = paged_box_begin(&w->box);
    for (int i = 0; i < count; i++) {
        struct queue_message message = queue_new_message(group, w->now_ms);
        queue_add(&edit, &message, &(struct queue_content){.body = body_of(0)});
    }
    assert_true(paged_box_end(&w->box, &edit));
}

static void a_noisy_group_does_not_delay_the_others(void **state)
{
    (void)state;
    struct world w;
    int counts[3] = {0};
    world_init(&w, FAIR, 1);
    add_many(&w, bytes_of(NULL, 0), 50);
    add_many(&w, letter(0), 50);
    add_many(&w, letter(1), 3);
    struct edit edit = paged_box_begin(&w.box);
    for (int i = 0; i < 12; i++) {
        struct queue_message message;
        assert_true(queue_next(edit.value, NULL, w.now_ms, &message));
        queue_receive(&edit, &message, w.now_ms, w.now_ms + 1000);
        counts[message.group_size == 0 ? 2 : message.group[0] - 'a']++;
    }
    assert_true(counts[0] == 3 && counts[1] == 3 && counts[2] == 6);
    assert_true(paged_box_end(&w.box, &edit));
    paged_box_fini(&w.box);
}

static void many_expired_messages_are_hidden_at_once_and_removed_in_slices(void **state)
{
    (void)state;
    struct world w;
    struct queue_message message;
    world_init(&w, STANDARD, 1);
    add_many(&w, bytes_of(NULL, 0), 300);
    w.now_ms += w.model.attributes.retention_seconds * 1000LL;
    add_many(&w, bytes_of(NULL, 0), 1);
    struct edit edit = paged_box_begin(&w.box);
    assert_int_equal(queue_depth(edit.value, w.now_ms - 1).oldest_sent_ms, START_MS);
    for (int slice = 0; slice < 3; slice++, w.now_ms++) {
        assert_int_equal(queue_depth(edit.value, w.now_ms).visible, 1);
        assert_true(queue_next(edit.value, NULL, w.now_ms, &message));
        assert_false(queue_has_expired(edit.value, &message, w.now_ms));
        assert_int_equal(queue_type.due_ms(edit.value), w.now_ms);
        assert_int_equal(queue_type.expire(&edit, w.now_ms), slice < 2 ? 128 : 44);
    }
    assert_int_equal(queue_length(edit.value), 1);
    assert_true(paged_box_end(&w.box, &edit));
    paged_box_fini(&w.box);
}

static void a_purged_queue_keeps_its_settings_and_its_sequence(void **state)
{
    (void)state;
    struct world w;
    struct buf saved = {0};
    struct bytes name, text;
    world_init(&w, FIFO, 7);
    add_many(&w, letter(0), 20);
    struct edit edit = paged_box_begin(&w.box), purged = {.value = queue_type.create(&w.box.env)};
    queue_put_setting(&edit, QUEUE_TEXT, BYTES_LITERAL("Policy"), BYTES_LITERAL("{}"));
    queue_put_setting(&edit, QUEUE_TAG, BYTES_LITERAL("old"), BYTES_LITERAL(""));
    assert_true(queue_delete_setting(&edit, QUEUE_TAG, BYTES_LITERAL("old")));
    queue_save_settings(edit.value, &saved);
    queue_restore_settings(&purged, buf_bytes(&saved));
    queue_type.check(purged.value);
    assert_true(queue_length(purged.value) == 0 && queue_next_sequence(purged.value) == 21);
    assert_true(queue_secret(purged.value) == 7 && queue_attributes(purged.value)->is_fifo);
    assert_true(queue_get_setting(purged.value, QUEUE_TEXT, BYTES_LITERAL("Policy"), &text));
    assert_int_equal(queue_count_settings(purged.value, QUEUE_TAG), 1);
    assert_true(queue_setting_at(purged.value, QUEUE_TAG, 0, &name, &text));
    assert_true(bytes_equal(name, BYTES_LITERAL("team")) &&
                bytes_equal(text, BYTES_LITERAL("blue")));
    assert_false(queue_setting_at(purged.value, QUEUE_TEXT, 1, &name, &text));
    struct value *twin = queue_type.copy(edit.value);
    assert_true(queue_type.digest(twin, DIGEST_EVERYTHING) ==
                queue_type.digest(edit.value, DIGEST_EVERYTHING));
    assert_true(paged_box_end(&w.box, &edit));
    queue_type.free(twin);
    queue_type.free(purged.value);
    buf_free(&saved);
    paged_box_fini(&w.box);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_standard_queue_behaves_like_the_model),
        cmocka_unit_test(a_fair_queue_behaves_like_the_model),
        cmocka_unit_test(a_fifo_queue_behaves_like_the_model),
        cmocka_unit_test(a_noisy_group_does_not_delay_the_others),
        cmocka_unit_test(many_expired_messages_are_hidden_at_once_and_removed_in_slices),
        cmocka_unit_test(a_purged_queue_keeps_its_settings_and_its_sequence),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
