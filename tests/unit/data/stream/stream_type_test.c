/* Streams compared with plain arrays: entries, groups with pending entries, and messages of
 * producers. Random edits, and conversion to rows and back, in memory and in the paged form. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "paged_box.h"
#include "type_box.h"
#include "data/registry/types.h"
#include "data/stream/stream.h"

enum { ENTRIES_MAX = 4000, GROUPS = 2, CONSUMERS = 3, PRODUCERS = 3, MESSAGES = 12, STEPS = 1500 };

struct entry {
    struct stream_id id;
    uint32_t pair_count, seed;
};

struct pending {
    struct stream_id id;
    int consumer; /* -1: none */
    uint64_t times;
    int64_t delivered_ms;
};

struct group {
    bool is_there, has_consumer[CONSUMERS];
    struct stream_id last;
    struct pending pending[ENTRIES_MAX];
    uint32_t count;
};

struct message {
    int producer, name;
    struct stream_id id;
    int64_t added_ms;
};

struct world {
    struct prng prng;
    struct type_box box;
    struct paged_box paged; /* has the stream in place of `box` if its value is not NULL */
    struct entry entries[ENTRIES_MAX]; /* sorted by id */
    uint32_t count;
    struct stream_id last;
    uint64_t added;
    struct group groups[GROUPS];
    struct message messages[PRODUCERS * MESSAGES]; /* oldest first */
    uint32_t message_count, size_max, duration_s;
    uint64_t messages_added;
    int64_t now_ms;
};

static struct value *value_of(const struct world *world)
{
    return world->paged.value != NULL ? world->paged.value : world->box.value;
}

static struct edit begin(struct world *world)
{
    return world->paged.value != NULL ? paged_box_begin(&world->paged)
                                      : type_box_begin(&world->box);
}

static void end(struct world *world, const struct edit *edit)
{
    if (world->paged.value != NULL)
        assert_true(paged_box_end(&world->paged, edit));
    else
        type_box_end(&world->box, edit);
}

static struct bytes name_of(const char *kind, int number, char text[32])
{
    return bytes_of(text, (size_t)snprintf(text, 32, "%s%d", kind, number));
}

static bool is_same(struct stream_id a, struct stream_id b)
{
    return stream_id_compare(a, b) == 0;
}

/* ---- entries ---- */

/* Text number i of an entry: mostly the same fields, and values of all kinds. */
static struct bytes pair_text(const struct entry *entry, uint32_t i, char text[32])
{
    bool is_field = i % 2 == 0;
    if (is_field && entry->seed % 4 != 0)
        return name_of("field", (int)i, text);
    if (is_field)
        return name_of("other", (int)(entry->seed % 50), text);
    if (entry->seed % 7 == 0)
        return bytes_of(text, 0);
    return name_of(entry->seed % 3 == 0 ? "value:" : "", (int)(entry->seed * 31 + i), text);
}

static void append(struct world *world)
{
    char texts[16][32];
    struct bytes pairs[16];
    struct entry entry = {.seed = (uint32_t)prng_below(&world->prng, 1000)};
    entry.pair_count = entry.seed % 5 == 0 ? 1 + entry.seed % 8 : 2;
    entry.id = world->last;
    if (prng_chance(&world->prng, 300000))
        entry.id.ms += 1 + prng_below(&world->prng, 3);
    if (is_same(entry.id, world->last) || prng_chance(&world->prng, 500000))
        entry.id.seq += 1;
    for (uint32_t i = 0; i < 2 * entry.pair_count; i++)
        pairs[i] = pair_text(&entry, i, texts[i]);
    struct edit edit = begin(world);
    stream_append(&edit, entry.id, pairs, entry.pair_count);
    end(world, &edit);
    world->entries[world->count++] = entry;
    world->last = entry.id;
    world->added++;
}

static void drop_entry(struct world *world, uint32_t at)
{
    world->count--;
    memmove(world->entries + at, world->entries + at + 1,
            (world->count - at) * sizeof(world->entries[0]));
}

static struct stream_id draw_id(struct world *world)
{
    if (world->count > 0 && prng_chance(&world->prng, 800000))
        return world->entries[prng_below(&world->prng, world->count)].id;
    return (struct stream_id){prng_below(&world->prng, world->last.ms + 2),
                              prng_below(&world->prng, 4)};
}

static bool find_entry(const struct world *world, struct stream_id id, uint32_t *at)
{
    for (*at = 0; *at < world->count; ++*at) {
        if (is_same(world->entries[*at].id, id))
            return true;
    }
    return false;
}

static void remove_entry(struct world *world)
{
    uint32_t at;
    struct stream_id id = draw_id(world);
    bool is_there = find_entry(world, id, &at);
    struct edit edit = begin(world);
    assert_int_equal(stream_remove(&edit, id), is_there);
    end(world, &edit);
    if (is_there)
        drop_entry(world, at);
}

/* ---- groups ---- */

static struct stream_group *group_of(const struct world *world, int number)
{
    char text[32];
    return stream_group_find(value_of(world), name_of("group", number, text));
}

static bool find_pending(const struct group *group, struct stream_id id, uint32_t *at)
{
    for (*at = 0; *at < group->count; ++*at) {
        if (is_same(group->pending[*at].id, id))
            return true;
    }
    return false;
}

static void drop_pending(struct group *group, uint32_t at)
{
    group->pending[at] = group->pending[--group->count];
}

static void make_or_remove_group(struct world *world, int number)
{
    char text[32];
    struct group *group = &world->groups[number];
    struct edit edit = begin(world);
    if (!group->is_there) {
        *group = (struct group){.is_there = true, .last = draw_id(world)};
        (void)stream_group_add(&edit, name_of("group", number, text), group->last, 3);
    } else if (prng_chance(&world->prng, 100000)) {
        stream_group_remove(&edit, group_of(world, number));
        group->is_there = false;
    } else {
        struct stream_group *its = group_of(world, number);
        its->last_id = group->last = draw_id(world);
        stream_group_write_row(&edit, its);
    }
    end(world, &edit);
}

/* Finds a consumer or adds it. */
static struct stream_consumer *consumer_of(struct world *world, struct edit *edit, int number,
                                           int consumer)
{
    char text[32];
    struct bytes name = name_of("consumer", consumer, text);
    struct stream_group *group = group_of(world, number);
    struct stream_consumer *its = stream_consumer_find(group, name);
    assert_int_equal(its != NULL, world->groups[number].has_consumer[consumer]);
    world->groups[number].has_consumer[consumer] = true;
    return its != NULL ? its : stream_consumer_add(edit, group, name, world->now_ms);
}

/* Gives an entry to a consumer, or releases it. */
static void give(struct world *world, int number)
{
    struct group *group = &world->groups[number];
    int consumer = (int)prng_below(&world->prng, CONSUMERS + 1) - 1;
    struct stream_id id = draw_id(world);
    uint32_t at;
    if (!group->is_there)
        return;
    struct edit edit = begin(world);
    struct stream_consumer *its = consumer < 0 ? NULL : consumer_of(world, &edit, number, consumer);
    bool was_pending = find_pending(group, id, &at);
    uint64_t times = was_pending ? group->pending[at].times + 1 : 1;
    stream_pending_put(&edit, group_of(world, number), its, id, world->now_ms, times);
    end(world, &edit);
    if (!was_pending)
        at = group->count++;
    group->pending[at] = (struct pending){
        .id = id, .consumer = consumer, .times = times, .delivered_ms = world->now_ms};
}

/* Returns the pending entry that was delivered first, or NULL. Deleted entries do not count. */
static struct pending *find_longest_idle(const struct world *world, struct group *group)
{
    struct pending *longest = NULL;
    for (uint32_t i = 0; i < group->count; i++) {
        struct pending *pending = &group->pending[i];
        uint32_t at;
        if (!find_entry(world, pending->id, &at))
            continue;
        if (longest == NULL || pending->delivered_ms < longest->delivered_ms ||
            (pending->delivered_ms == longest->delivered_ms &&
             stream_id_compare(pending->id, longest->id) < 0))
            longest = pending;
    }
    return longest;
}

/* Delivers the entry again that was idle for longest. */
static void claim(struct world *world, int number)
{
    struct group *group = &world->groups[number];
    if (!group->is_there)
        return;
    struct edit edit = begin(world);
    struct pending *expected = find_longest_idle(world, group);
    struct stream_pending found;
    assert_int_equal(stream_find_longest_idle(&edit, group_of(world, number), &found),
                     expected != NULL);
    if (expected != NULL) {
        assert_true(is_same(found.id, expected->id));
        stream_skip_longest_idle(group_of(world, number), &found);
        stream_pending_put(&edit, group_of(world, number), NULL, expected->id, world->now_ms, 1);
        expected->consumer = -1;
        expected->times = 1;
        expected->delivered_ms = world->now_ms;
    }
    end(world, &edit);
}

static void acknowledge(struct world *world, int number)
{
    struct group *group = &world->groups[number];
    uint32_t at;
    if (!group->is_there)
        return;
    struct stream_id id = group->count > 0 && prng_chance(&world->prng, 800000)
                              ? group->pending[prng_below(&world->prng, group->count)].id
                              : draw_id(world);
    bool is_there = find_pending(group, id, &at);
    struct edit edit = begin(world);
    assert_int_equal(stream_pending_remove(&edit, group_of(world, number), id), is_there);
    end(world, &edit);
    if (is_there)
        drop_pending(group, at);
}

static void remove_consumer(struct world *world, int number)
{
    struct group *group = &world->groups[number];
    int consumer = (int)prng_below(&world->prng, CONSUMERS);
    if (!group->is_there || !group->has_consumer[consumer])
        return;
    struct edit edit = begin(world);
    stream_consumer_remove(&edit, group_of(world, number),
                           consumer_of(world, &edit, number, consumer));
    end(world, &edit);
    group->has_consumer[consumer] = false;
    for (uint32_t i = group->count; i-- > 0;) {
        if (group->pending[i].consumer == consumer)
            drop_pending(group, i);
    }
}

static bool is_acked(const struct world *world, struct stream_id id)
{
    uint32_t at;
    for (int g = 0; g < GROUPS; g++) {
        const struct group *group = &world->groups[g];
        if (group->is_there &&
            (stream_id_compare(group->last, id) < 0 || find_pending(group, id, &at)))
            return false;
    }
    return true;
}

static void drop_references(struct world *world, struct stream_id id)
{
    uint32_t at;
    for (int g = 0; g < GROUPS; g++) {
        if (world->groups[g].is_there && find_pending(&world->groups[g], id, &at))
            drop_pending(&world->groups[g], at);
    }
}

/* ---- trimming ---- */

static uint64_t model_trim(struct world *world, const struct stream_trim *trim)
{
    uint64_t removed = 0;
    for (uint32_t at = 0; at < world->count;) {
        struct stream_id id = world->entries[at].id;
        bool goes =
            trim->by_id ? stream_id_compare(id, trim->min_id) < 0 : world->count > trim->max_count;
        if (!goes)
            break;
        if (trim->references == STREAM_ONLY_ACKED && !is_acked(world, id)) {
            at++;
            continue;
        }
        if (trim->references == STREAM_DROP_REFERENCES)
            drop_references(world, id);
        drop_entry(world, at);
        removed++;
    }
    return removed;
}

static void trim(struct world *world)
{
    struct stream_trim trim = {.by_id = prng_chance(&world->prng, 500000)};
    trim.references = (enum stream_references)prng_below(&world->prng, 3);
    trim.max_count = world->count - prng_below(&world->prng, world->count / 8 + 1);
    if (world->count > 0)
        trim.min_id = world->entries[prng_below(&world->prng, world->count / 8 + 1)].id;
    struct edit edit = begin(world);
    assert_int_equal(stream_trim(&edit, &trim), model_trim(world, &trim));
    end(world, &edit);
}

/* ---- producers ---- */

static void forget_message(struct world *world, uint32_t at)
{
    world->message_count--;
    memmove(world->messages + at, world->messages + at + 1,
            (world->message_count - at) * sizeof(world->messages[0]));
}

static void forget_old(struct world *world)
{
    while (world->message_count > 0 &&
           world->now_ms - world->messages[0].added_ms >= (int64_t)world->duration_s * 1000)
        forget_message(world, 0);
}

static void forget_too_many(struct world *world, int producer)
{
    uint32_t count = 0, oldest = 0;
    for (uint32_t i = world->message_count; i-- > 0;) {
        if (world->messages[i].producer != producer)
            continue;
        oldest = i;
        count++;
    }
    if (count > world->size_max)
        forget_message(world, oldest);
}

static void produce(struct world *world)
{
    char producer_text[32], name_text[32];
    struct message message = {.producer = (int)prng_below(&world->prng, PRODUCERS),
                              .name = (int)prng_below(&world->prng, MESSAGES),
                              .id = world->last};
    struct bytes producer = name_of("producer", message.producer, producer_text);
    struct bytes name = name_of("message", message.name, name_text);
    struct stream_id id = {0};
    bool is_known = false;
    world->now_ms += (int64_t)prng_below(&world->prng, 300);
    forget_old(world);
    for (uint32_t i = 0; i < world->message_count; i++) {
        const struct message *each = &world->messages[i];
        if (each->producer != message.producer || each->name != message.name)
            continue;
        is_known = true;
        message.id = each->id;
    }
    struct edit edit = begin(world);
    assert_int_equal(stream_message_find(&edit, producer, name, world->now_ms, &id), is_known);
    assert_true(!is_known || is_same(id, message.id));
    if (!is_known) {
        stream_message_add(&edit, producer, name, message.id, world->now_ms);
        message.added_ms = world->now_ms;
        world->messages[world->message_count++] = message;
        world->messages_added++;
        forget_too_many(world, message.producer);
    }
    end(world, &edit);
}

static void configure(struct world *world)
{
    uint32_t duration_s = 1 + (uint32_t)prng_below(&world->prng, 4);
    uint32_t size_max = 1 + (uint32_t)prng_below(&world->prng, MESSAGES);
    bool has_changed = duration_s != world->duration_s || size_max != world->size_max;
    struct edit edit = begin(world);
    assert_int_equal(stream_configure_message_history(&edit, duration_s, size_max), has_changed);
    end(world, &edit);
    world->duration_s = duration_s;
    world->size_max = size_max;
    if (has_changed)
        world->message_count = 0;
}

/* ---- invariants ---- */

static void check_entry(struct stream_entry *found, const struct entry *entry)
{
    char text[32];
    assert_true(is_same(found->id, entry->id));
    assert_int_equal(found->pair_count, entry->pair_count);
    for (uint32_t i = 0; i < entry->pair_count; i++) {
        struct stream_text field, value;
        stream_entry_next_pair(found, &field, &value);
        assert_true(bytes_equal(field.bytes, pair_text(entry, 2 * i, text)));
        assert_true(bytes_equal(value.bytes, pair_text(entry, 2 * i + 1, text)));
    }
}

static void check_walk(const struct world *world, struct stream_id from, struct stream_id to,
                       bool is_reverse)
{
    struct stream_walk walk = stream_walk_begin(value_of(world), from, to, is_reverse);
    struct stream_entry found;
    for (uint32_t i = 0; i < world->count; i++) {
        const struct entry *entry = &world->entries[is_reverse ? world->count - 1 - i : i];
        if (stream_id_compare(entry->id, from) < 0 || stream_id_compare(entry->id, to) > 0)
            continue;
        assert_true(stream_next(&walk, &found));
        check_entry(&found, entry);
    }
    assert_false(stream_next(&walk, &found));
}

/* Checks the iterator and the count of one consumer; -1: of the whole group. */
static void check_pending_walk(struct world *world, int number, int consumer)
{
    char text[32];
    const struct group *group = &world->groups[number];
    const struct stream_group *its = group_of(world, number);
    const struct stream_consumer *owner =
        consumer < 0 ? NULL : stream_consumer_find(its, name_of("consumer", consumer, text));
    struct stream_id from = draw_id(world), last = from;
    uint32_t all = 0, left = 0, at;
    for (uint32_t i = 0; i < group->count; i++) {
        bool is_counted = consumer < 0 || group->pending[i].consumer == consumer;
        all += is_counted;
        left += is_counted && stream_id_compare(group->pending[i].id, from) >= 0;
    }
    assert_int_equal(stream_pending_count(its, owner), all);
    struct stream_pending_walk walk = stream_pending_walk_begin(its, owner, from);
    for (struct stream_pending pending; stream_pending_next(&walk, &pending); left--) {
        assert_true(stream_id_compare(pending.id, last) >= 0);
        assert_true(find_pending(group, pending.id, &at));
        assert_true(consumer < 0 || group->pending[at].consumer == consumer);
        assert_int_equal(pending.times, group->pending[at].times);
        assert_int_equal(pending.delivered_ms, group->pending[at].delivered_ms);
        last = pending.id;
        assert_true(stream_id_increment(&last));
    }
    assert_int_equal(left, 0);
}

static void check_pending_bounds(const struct group *group, const struct stream_group *its)
{
    struct stream_id first, last;
    uint32_t at;
    assert_int_equal(stream_pending_bounds(its, &first, &last), group->count > 0);
    assert_true(group->count == 0 ||
                (find_pending(group, first, &at) && find_pending(group, last, &at)));
    for (uint32_t i = 0; i < group->count; i++) {
        assert_true(stream_id_compare(first, group->pending[i].id) <= 0);
        assert_true(stream_id_compare(last, group->pending[i].id) >= 0);
    }
}

static void check_group(struct world *world, int number)
{
    char text[32];
    const struct group *group = &world->groups[number];
    const struct stream_group *its = group_of(world, number);
    assert_int_equal(its != NULL, group->is_there);
    if (its == NULL)
        return;
    assert_true(is_same(its->last_id, group->last));
    assert_int_equal(stream_pending_count(its, NULL), group->count);
    uint64_t released = 0;
    for (uint32_t i = 0; i < group->count; i++) {
        struct stream_pending pending;
        assert_true(stream_pending_find(its, group->pending[i].id, &pending));
        assert_int_equal(pending.times, group->pending[i].times);
        const struct stream_consumer *consumer = stream_consumer_by_number(its, pending.consumer);
        assert_int_equal(consumer == NULL, group->pending[i].consumer < 0);
        released += consumer == NULL;
        if (consumer != NULL)
            assert_true(bytes_equal(buf_bytes(&consumer->name),
                                    name_of("consumer", group->pending[i].consumer, text)));
    }
    assert_int_equal(stream_count_released(its), released);
    check_pending_bounds(group, its);
    for (int consumer = -1; consumer < CONSUMERS; consumer++) {
        if (consumer < 0 || group->has_consumer[consumer])
            check_pending_walk(world, number, consumer);
    }
}

static void check_production(const struct world *world)
{
    struct stream_message_history_info info =
        stream_message_history_info(value_of(world), world->now_ms);
    bool is_seen[PRODUCERS] = {false};
    uint64_t producers = 0, messages = 0;
    for (uint32_t i = 0; i < world->message_count; i++) {
        const struct message *message = &world->messages[i];
        if (world->now_ms - message->added_ms >= (int64_t)world->duration_s * 1000)
            continue;
        messages++;
        producers += !is_seen[message->producer];
        is_seen[message->producer] = true;
    }
    assert_int_equal(info.messages, messages);
    assert_int_equal(info.producers, producers);
    assert_int_equal(info.added, world->messages_added);
}

/* The element rows of a paged stream, and its copy, must give an equal stream in memory. */
static void check_paged(struct world *world, const struct type_env *other)
{
    struct edit edit = begin(world);
    stream_type.check(edit.value);
    uint64_t digest = stream_type.digest(edit.value, DIGEST_EVERYTHING);
    struct value *copy = stream_type.copy(edit.value);
    struct buf head = {0};
    put_le32(buf_extend(&head, 4), edit.value->count);
    stream_type.encode_head(edit.value, &head);
    end(world, &edit);
    struct row_map rows = {0};
    paged_box_element_rows(&world->paged, &rows);
    struct value *loaded = type_box_load(TYPE_STREAM, buf_bytes(&head), &rows, other);
    assert_non_null(loaded);
    assert_int_equal(stream_type.digest(loaded, DIGEST_EVERYTHING), digest);
    assert_int_equal(stream_type.digest(copy, DIGEST_EVERYTHING), digest);
    stream_type.check(copy);
    value_free(loaded);
    value_free(copy);
    row_map_free(&rows);
    buf_free(&head);
}

static void check_all(struct world *world, const struct type_env *other)
{
    struct edit edit = begin(world);
    struct stream_id a = draw_id(world), b = draw_id(world);
    check_walk(world, (struct stream_id){0}, STREAM_ID_MAX, false);
    check_walk(world, (struct stream_id){0}, STREAM_ID_MAX, true);
    check_walk(world, a, b, prng_chance(&world->prng, 500000));
    for (int g = 0; g < GROUPS; g++)
        check_group(world, g);
    check_production(world);
    struct stream_info info = stream_info(value_of(world));
    assert_true(is_same(info.last_id, world->last));
    assert_int_equal(info.entries_added, world->added);
    assert_int_equal(stream_has_entry(value_of(world), a), find_entry(world, a, &(uint32_t){0}));
    assert_int_equal(stream_entry_is_acked(value_of(world), a), is_acked(world, a));
    end(world, &edit);
    if (world->paged.value != NULL)
        check_paged(world, other);
    else
        type_box_check(&world->box, other);
}

static void step(struct world *world)
{
    int group = (int)prng_below(&world->prng, GROUPS);
    uint64_t what = prng_below(&world->prng, 100);
    if (what < 40)
        append(world);
    else if (what < 52)
        remove_entry(world);
    else if (what < 56)
        trim(world);
    else if (what < 62)
        make_or_remove_group(world, group);
    else if (what < 73)
        give(world, group);
    else if (what < 76)
        claim(world, group);
    else if (what < 84)
        acknowledge(world, group);
    else if (what < 85)
        remove_consumer(world, group);
    else if (what < 99)
        produce(world);
    else
        configure(world);
}

static struct world *world_new(uint64_t seed)
{
    static const int64_t NODES[] = {1, 5, 100};
    struct world *world = mem_zero(sizeof(*world));
    struct type_env env = type_env_default(seed);
    env.stream_node_max_entries = NODES[seed % 3];
    world->prng = prng_init(seed);
    world->now_ms = 1000;
    world->duration_s = STREAM_IDMP_DURATION_DEFAULT;
    world->size_max = STREAM_IDMP_SIZE_DEFAULT;
    type_box_init(&world->box, TYPE_STREAM, &env);
    paged_box_init(&world->paged, &stream_type, &env, seed);
    return world;
}

static void world_free(struct world *world)
{
    paged_box_fini(&world->paged);
    type_box_fini(&world->box);
    mem_free(world);
}

/* The stream becomes paged before the step paged_from. */
static void run_random_edits(uint64_t seed, int paged_from)
{
    struct world *world = world_new(seed);
    struct type_env other = type_env_default(1);
    other.stream_node_max_entries = 2;
    for (int i = 0; i < STEPS; i++) {
        if (i == paged_from)
            paged_box_convert(&world->paged, world->box.value);
        if (i > paged_from && prng_below(&world->prng, 20) == 0)
            paged_box_reload(&world->paged);
        step(world);
        if (i % 60 == 0)
            check_all(world, &other);
    }
    check_all(world, &other);
    world_free(world);
}

static void random_edits_agree_with_arrays(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 16; seed++)
        run_random_edits(seed, STEPS);
}

static void random_edits_of_a_paged_stream_agree_with_arrays(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++)
        run_random_edits(seed, (int)(seed - 1) * 100);
}

/* ---- special cases ---- */

static void a_digest_is_the_same_in_any_order_and_for_no_other_content(void **state)
{
    (void)state;
    static const char *const SAME[][4] = {{"a", "1", "b", "2"}, {"b", "2", "a", "1"}};
    static const char *const OTHERS[][4] = {{"a", "2", "b", "1"}, {"a", "1", "b", "3"},
                                            {"a1", "", "b", "2"}, {"1", "a", "2", "b"},
                                            {"a", "1b", "", "2"}, {"a", "1", "a", "1"}};
    uint8_t first[STREAM_MESSAGE_DIGEST], digest[STREAM_MESSAGE_DIGEST];
    struct bytes pairs[4];
    for (size_t i = 0; i < 2; i++) {
        for (size_t at = 0; at < 4; at++)
            pairs[at] = bytes_of_string(SAME[i][at]);
        stream_message_digest(pairs, 2, i == 0 ? first : digest);
    }
    assert_memory_equal(first, digest, sizeof(digest));
    for (size_t i = 0; i < COUNT_OF(OTHERS); i++) {
        for (size_t at = 0; at < 4; at++)
            pairs[at] = bytes_of_string(OTHERS[i][at]);
        stream_message_digest(pairs, 2, digest);
        assert_memory_not_equal(first, digest, sizeof(digest));
    }
    stream_message_digest(pairs, 1, first);
    stream_message_digest(pairs, 2, digest); /* a repeated pair makes another message */
    assert_memory_not_equal(first, digest, sizeof(digest));
}

static struct type_box small_stream(const struct type_env *env)
{
    struct type_box box;
    struct bytes pairs[2] = {BYTES_LITERAL("f"), BYTES_LITERAL("v")};
    type_box_init(&box, TYPE_STREAM, env);
    struct edit edit = type_box_begin(&box);
    stream_append(&edit, (struct stream_id){5, 1}, pairs, 1);
    type_box_end(&box, &edit);
    edit = type_box_begin(&box);
    struct stream_group *group =
        stream_group_add(&edit, BYTES_LITERAL("g"), (struct stream_id){5, 1}, 1);
    struct stream_consumer *consumer = stream_consumer_add(&edit, group, BYTES_LITERAL("c"), 3);
    stream_pending_put(&edit, group, consumer, (struct stream_id){5, 1}, 4, 1);
    stream_message_add(&edit, BYTES_LITERAL("p"), BYTES_LITERAL("m"), (struct stream_id){5, 1}, 4);
    type_box_end(&box, &edit);
    return box;
}

/* Loading fails if any row is missing or doubled, or if the head has other counts. */
static void inconsistent_rows_are_refused(void **state)
{
    (void)state;
    struct type_env env = type_env_default(1);
    struct type_box box = small_stream(&env);
    struct buf k_row = {0};
    value_encode(box.value, &k_row);
    struct bytes head = bytes_of(k_row.data + 8, k_row.size - 8);
    assert_int_equal(box.rows.count, 6);
    struct value *good = type_box_load(TYPE_STREAM, head, &box.rows, &env);
    assert_non_null(good);
    value_free(good);
    for (size_t i = 0; i < box.rows.count; i++) {
        struct row_map_item all = box.rows.items[i];
        size_t rest = (box.rows.count - 1 - i) * sizeof(all);
        memmove(&box.rows.items[i], &box.rows.items[i + 1], rest);
        box.rows.count--;
        assert_null(type_box_load(TYPE_STREAM, head, &box.rows, &env));
        memmove(&box.rows.items[i + 1], &box.rows.items[i], rest);
        box.rows.items[i] = all;
        box.rows.count++;
    }
    for (size_t size = 0; size < head.size; size++) {
        struct value *cut = type_box_load(TYPE_STREAM, bytes_of(head.data, size), &box.rows, &env);
        assert_null(cut);
    }
    value_free(type_box_load(TYPE_STREAM, head, &box.rows, &env));
    buf_free(&k_row);
    type_box_fini(&box);
}

/* A stream that no producer has used has the same bytes as before producers existed. */
static void a_head_without_producers_is_short(void **state)
{
    (void)state;
    struct type_env env = type_env_default(1);
    struct value *value = stream_type.create(&env);
    struct buf head = {0};
    stream_type.encode_head(value, &head);
    assert_int_equal(head.size, 60);
    struct edit edit = {.value = value, .env = &env};
    assert_false(stream_configure_message_history(&edit, STREAM_IDMP_DURATION_DEFAULT,
                                                  STREAM_IDMP_SIZE_DEFAULT));
    buf_clear(&head);
    stream_type.encode_head(value, &head);
    assert_int_equal(head.size, 60);
    assert_true(stream_configure_message_history(&edit, 1, 1));
    buf_clear(&head);
    stream_type.encode_head(value, &head);
    assert_int_equal(head.size, 92);
    value_free(value);
    buf_free(&head);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_edits_agree_with_arrays),
        cmocka_unit_test(random_edits_of_a_paged_stream_agree_with_arrays),
        cmocka_unit_test(a_digest_is_the_same_in_any_order_and_for_no_other_content),
        cmocka_unit_test(inconsistent_rows_are_refused),
        cmocka_unit_test(a_head_without_producers_is_short),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
