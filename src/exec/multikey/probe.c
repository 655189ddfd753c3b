/* The rule "probe", for intersections and differences. Their result has only members of one source,
 * the *driver*: the smallest source of an intersection, and the first one of a difference. So of a
 * much larger source, the command needs only the members that the driver has, too.
 *
 *   small sources, and the counts of the others -> the driver, if it is large -> common members
 *
 * Usually all sources are small, and the first round is the only one.
 *
 * A command that counts up to a LIMIT first tries growing parts of the driver. The count of a part
 * is at most that of the whole, so it is the result if it reaches the limit. */
#include <stdlib.h>

#include "base/resp/resp_reader.h"
#include "base/util/number.h"
#include "exec/multikey/rules.h"
#include "exec/multikey/scratch.h"

enum {
    ROUND_SIZE_MAX = 1 << 20, /* of the copies of the driver, one for each probe */
    PART_GROWTH = 8,          /* So all parts together have less than a seventh of the driver. */
};

/* In the memory of the transaction. */
struct sources {
    struct scratch_key **keys; /* A key may occur twice. */
    size_t count;
    struct scratch_key *driver; /* NULL: the result is empty, or an error */
};

static struct sources add_keys(struct scratch *scratch)
{
    const struct multikey *multikey = scratch->multikey;
    struct sources sources = {.keys =
                                  txn_allocate(multikey->txn, (size_t)multikey->key_count *
                                                                  sizeof(struct scratch_key *))};
    for (int i = 0; i < multikey->key_count; i++) {
        bool is_source = (multikey->keys[i].flags & KEY_ACCESS) != 0;
        struct scratch_key *key = scratch_add_key(
            scratch, scratch_need_of(multikey, i, is_source ? EXCERPT_SMALL : EXCERPT_HEAD));
        if (is_source)
            sources.keys[sources.count++] = key;
    }
    return sources;
}

static int compare_counts(const void *a, const void *b)
{
    uint32_t first = (*(struct scratch_key *const *)a)->excerpt.count;
    uint32_t second = (*(struct scratch_key *const *)b)->excerpt.count;
    return (first > second) - (first < second);
}

static bool has_members(const struct scratch_key *key)
{
    return key->excerpt.type == TYPE_SET || key->excerpt.type == TYPE_ZSET;
}

/* Also sorts the sources by their counts. A missing key and a string have the count 0. */
static void choose_driver(struct sources *sources, bool is_intersection)
{
    if (sources->count == 0)
        return;
    struct scratch_key *first = sources->keys[0];
    qsort(sources->keys, sources->count, sizeof(struct scratch_key *), compare_counts);
    struct scratch_key *driver = is_intersection ? sources->keys[0] : first;
    sources->driver = has_members(driver) ? driver : NULL;
}

static bool is_incomplete(const struct scratch_key *key)
{
    return key->is_fetched && has_members(key) && !key->excerpt.is_whole;
}

/* Requests the sources for which a probe would save little. Returns the largest count of a source
 * that is whole then; all others have higher counts. */
static uint64_t request_whole_sources(const struct sources *sources)
{
    uint64_t count_max = sources->driver == NULL ? 0 : 2 * (uint64_t)sources->driver->excerpt.count;
    for (size_t i = 0; i < sources->count; i++) {
        const struct excerpt *excerpt = &sources->keys[i]->excerpt;
        if (excerpt->is_whole && excerpt->count > count_max)
            count_max = excerpt->count;
    }
    uint64_t largest = 0;
    for (size_t i = 0; i < sources->count && sources->keys[i]->excerpt.count <= count_max; i++) {
        largest = sources->keys[i]->excerpt.count;
        if (is_incomplete(sources->keys[i]))
            scratch_request_again(sources->keys[i], EXCERPT_WHOLE, NULL, 0);
    }
    return largest;
}

/* A command visits its sources in the order of their counts, which affects sums of scores. So the
 * excerpts are filled up to counts with the same order, above `count`. */
static bool fetch_common_members(struct scratch *scratch, const struct sources *sources,
                                 uint64_t count)
{
    const struct multikey *multikey = scratch->multikey;
    uint32_t previous = 0;
    size_t round_size = 0;
    for (size_t i = 0; i < sources->count; i++) {
        struct scratch_key *key = sources->keys[i];
        if (!is_incomplete(key) || key == sources->driver)
            continue;
        count += key->excerpt.count != previous;
        previous = key->excerpt.count;
        struct bytes *arguments = txn_allocate(multikey->txn, 2 * sizeof(*arguments));
        arguments[0] =
            sources->driver == NULL ? bytes_of(NULL, 0) : sources->driver->excerpt.payload;
        arguments[1] = multikey_format_number(multikey, (int64_t)count);
        scratch_request_again(key, EXCERPT_COMMON, arguments, 2);
        round_size += arguments[0].size;
        if (round_size < ROUND_SIZE_MAX)
            continue;
        if (!scratch_fetch(scratch))
            return false;
        round_size = 0;
    }
    return scratch_fetch(scratch);
}

/* Returns the value of LIMIT if that is the only option, and otherwise 0. */
static uint64_t find_limit(const struct multikey *multikey)
{
    const struct call *c = multikey->c;
    int at = multikey->keys[multikey->key_count - 1].position + 1;
    int64_t limit;
    bool has_limit = at + 2 == c->argc && call_is_word(c, at, "limit") &&
                     number_parse_i64(c->argv[at + 1], &limit) && limit > 0;
    return has_limit ? (uint64_t)limit : 0;
}

static bool has_counted(const struct scratch *scratch, uint64_t count)
{
    struct bytes reply = buf_bytes(&scratch->reply);
    struct resp_item item;
    return resp_read(&reply, &item) && item.type == RESP_INTEGER && item.number == (int64_t)count;
}

static bool count_in_parts(struct scratch *scratch, const struct sources *sources, bool *has_result)
{
    uint64_t limit = find_limit(scratch->multikey);
    struct scratch_key *driver = sources->driver;
    if (limit == 0 || driver == NULL || !is_incomplete(driver))
        return true;
    for (uint64_t count = limit; !*has_result && count <= driver->excerpt.count / PART_GROWTH;
         count *= PART_GROWTH) {
        scratch_request_part(scratch, driver, EXCERPT_FIRST, count);
        if (!scratch_fetch(scratch) || !fetch_common_members(scratch, sources, 0) ||
            !scratch_run(scratch))
            return false;
        *has_result = scratch->call.has_failed || has_counted(scratch, limit);
    }
    return true;
}

static bool fetch_and_run(struct scratch *scratch, bool is_intersection)
{
    struct sources sources = add_keys(scratch);
    bool has_result = false;
    if (!scratch_fetch(scratch))
        return false;
    choose_driver(&sources, is_intersection);
    if (!count_in_parts(scratch, &sources, &has_result))
        return false;
    if (has_result)
        return true;
    uint64_t largest = request_whole_sources(&sources);
    return scratch_fetch(scratch) && fetch_common_members(scratch, &sources, largest) &&
           scratch_run(scratch);
}

static bool run_with_probes(struct multikey *multikey, bool is_intersection)
{
    struct scratch scratch;
    scratch_init(&scratch, multikey);
    scratch.keeps_changes = true;
    bool continues = fetch_and_run(&scratch, is_intersection) && scratch_report(&scratch) &&
                     scratch_write_back(&scratch);
    scratch_fini(&scratch);
    return continues;
}

bool multikey_intersect(struct multikey *multikey)
{
    return run_with_probes(multikey, true);
}

bool multikey_subtract(struct multikey *multikey)
{
    return run_with_probes(multikey, false);
}

/* A source with at least LIMIT members decides the result alone, and the others are complete. */
bool multikey_count_union(struct multikey *multikey)
{
    uint64_t limit = find_limit(multikey);
    if (limit == 0)
        return multikey_copy_sources(multikey);
    struct scratch scratch;
    scratch_init(&scratch, multikey);
    struct sources sources = add_keys(&scratch);
    for (size_t i = 0; i < sources.count; i++)
        scratch_request_part(&scratch, sources.keys[i], EXCERPT_FIRST, limit);
    bool continues = scratch_fetch(&scratch) && scratch_run(&scratch) && scratch_report(&scratch);
    scratch_fini(&scratch);
    return continues;
}
