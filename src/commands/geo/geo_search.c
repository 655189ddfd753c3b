/* GEOSEARCH, GEORADIUS and their variants: finding the members in a circle, a box or a
 * polygon. */
#include <stdlib.h>

#include "base/util/mem.h"
#include "base/util/number.h"
#include "commands/core/collection.h"
#include "commands/geo/geo.h"
#include "commands/geo/geo_commands.h"
#include "data/registry/types.h"

enum { VERTICES_PER_WORK = 200 }; /* see call_expect_work */

enum order { UNORDERED, ASCENDING, DESCENDING };

struct search {
    struct geo_shape shape;
    struct geo_point *vertices; /* owned; those of the shape */
    double metres;              /* length of the unit that the arguments use */
    bool has_from, has_shape, with_distance, with_hash, with_coord, is_any, stores_distance;
    bool is_missing; /* FROMMEMBER was given, but the key does not exist */
    enum order order;
    int64_t count; /* maximum number of results; 0 means all */
    int store_at;  /* argument of the destination key; 0 if there is none */
};

/* Describes the syntax of GEOSEARCH or one of its variants. */
struct form {
    bool is_search;       /* GEOSEARCH and GEOSEARCHSTORE: centre and shape are options */
    bool is_by_member;    /* GEORADIUSBYMEMBER */
    bool is_store;        /* GEOSEARCHSTORE */
    bool takes_store;     /* allows the options STORE and STOREDIST */
    int key_at, first_at; /* arguments of the key and of the first option */
};

/* A member that was found. Its name is copied to a common buffer, because the bytes of a member are
 * valid only during one step of the iteration. */
struct hit {
    size_t name_at, name_size;
    double score, distance_m;
    struct geo_point point;
};

struct hits {
    struct hit *items;
    size_t count, capacity;
};

/* ---- arguments ---- */

static bool parse_radius(struct call *c, int at, struct search *search)
{
    if (!number_parse_double(c->argv[at], &search->shape.width_m)) {
        call_error(c, "ERR need numeric radius");
        return false;
    }
    if (search->shape.width_m < 0) {
        call_error(c, "ERR radius cannot be negative");
        return false;
    }
    if (!geo_parse_unit(c, at + 1, &search->metres))
        return false;
    search->shape.width_m *= search->metres;
    return search->has_shape = true;
}

static bool parse_box(struct call *c, int at, struct search *search)
{
    bool is_width = number_parse_double(c->argv[at], &search->shape.width_m);
    if (!is_width || !number_parse_double(c->argv[at + 1], &search->shape.height_m)) {
        call_error(c, "ERR need numeric %s", is_width ? "height" : "width");
        return false;
    }
    if (search->shape.width_m < 0 || search->shape.height_m < 0) {
        call_error(c, "ERR height or width cannot be negative");
        return false;
    }
    if (!geo_parse_unit(c, at + 2, &search->metres))
        return false;
    search->shape.width_m *= search->metres;
    search->shape.height_m *= search->metres;
    search->shape.is_box = true;
    return search->has_shape = true;
}

/* Parses the arguments after BYPOLYGON, an option of Valkey 9, and moves *at to the last one. */
static bool parse_polygon(struct call *c, int *at, struct search *search)
{
    int64_t count;
    if (!call_parse_int_range(c, ++*at, INT64_MIN, INT64_MAX, &count,
                              "ERR invalid number of vertices"))
        return false;
    if (count < 3 || count > (c->argc - *at - 1) / 2) {
        call_error(c, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
        return false;
    }
    search->vertices = mem_alloc((size_t)count * sizeof(*search->vertices));
    for (int64_t i = 0; i < count; i++, *at += 2) {
        if (!geo_parse_point(c, *at + 1, &search->vertices[i]))
            return false;
    }
    search->shape = geo_polygon(search->vertices, (size_t)count);
    return search->has_from = search->has_shape = true;
}

static bool set_center_to_member(struct call *c, const struct value *zset, int at,
                                 struct search *search)
{
    double score;
    search->has_from = true;
    if (zset == NULL) {
        search->is_missing = true;
        return true;
    }
    if (!zset_score(zset, c->argv[at], &score)) {
        call_error(c, "ERR could not decode requested zset member");
        return false;
    }
    search->shape.center = geo_decode_score(score);
    return true;
}

static bool parse_count(struct call *c, int at, struct search *search)
{
    if (!call_parse_int(c, at, &search->count))
        return false;
    if (search->count > 0)
        return true;
    call_error(c, "ERR COUNT must be > 0");
    return false;
}

/* Parses one of the options that only GEOSEARCH and GEOSEARCHSTORE have, and moves *at to its last
 * argument. *is_option becomes false if the argument is another word. If the option is invalid,
 * replies an error and returns false. */
static bool parse_search_option(struct call *c, const struct value *zset, int *at,
                                struct search *search, bool *is_option)
{
    int left = c->argc - *at - 1;
    *is_option = true;
    if (call_is_word(c, *at, "frommember") && left >= 1 && !search->has_from)
        return set_center_to_member(c, zset, ++*at, search);
    if (call_is_word(c, *at, "fromlonlat") && left >= 2 && !search->has_from) {
        search->has_from = true;
        *at += 2;
        return geo_parse_point(c, *at - 1, &search->shape.center);
    }
    if (call_is_word(c, *at, "byradius") && left >= 2 && !search->has_shape) {
        *at += 2;
        return parse_radius(c, *at - 1, search);
    }
    if (call_is_word(c, *at, "bybox") && left >= 3 && !search->has_shape) {
        *at += 3;
        return parse_box(c, *at - 2, search);
    }
    if (call_is_word(c, *at, "bypolygon") && left >= 2 && !search->has_shape && !search->has_from)
        return parse_polygon(c, at, search);
    *is_option = false;
    return true;
}

static bool parse_flag(const struct call *c, int at, struct search *search)
{
    if (call_is_word(c, at, "withdist"))
        search->with_distance = true;
    else if (call_is_word(c, at, "withhash"))
        search->with_hash = true;
    else if (call_is_word(c, at, "withcoord"))
        search->with_coord = true;
    else if (call_is_word(c, at, "any"))
        search->is_any = true;
    else if (call_is_word(c, at, "asc"))
        search->order = ASCENDING;
    else if (call_is_word(c, at, "desc"))
        search->order = DESCENDING;
    else
        return false;
    return true;
}

static bool parse_option(struct call *c, const struct form *form, const struct value *zset, int *at,
                         struct search *search)
{
    bool has_more = *at + 1 < c->argc, is_option = false;
    if (parse_flag(c, *at, search))
        return true;
    if (call_is_word(c, *at, "count") && has_more)
        return parse_count(c, ++*at, search);
    if (form->takes_store && has_more &&
        (call_is_word(c, *at, "store") || call_is_word(c, *at, "storedist"))) {
        search->stores_distance = call_is_word(c, *at, "storedist");
        search->store_at = ++*at;
        return true;
    }
    if (form->is_store && call_is_word(c, *at, "storedist"))
        return search->stores_distance = true;
    if (form->is_search && !parse_search_option(c, zset, at, search, &is_option))
        return false;
    if (!is_option)
        call_error_syntax(c);
    return is_option;
}

/* Checks that the options are complete and compatible. If not, replies an error and returns
 * false. */
static bool check_options(struct call *c, const struct form *form, const struct search *search)
{
    bool shows = search->with_distance || search->with_hash || search->with_coord;
    struct bytes name = c->argv[0];
    if (search->store_at != 0 && shows)
        call_error(c, "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                   form->is_store ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
    else if (form->is_search && !search->has_from)
        call_error(c, "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for %.*s",
                   (int)name.size, (const char *)name.data);
    else if (form->is_search && !search->has_shape)
        call_error(c, "ERR exactly one of BYRADIUS and BYBOX can be specified for %.*s",
                   (int)name.size, (const char *)name.data);
    else if (search->is_any && search->count == 0)
        call_error(c, "ERR the ANY argument requires COUNT argument");
    else
        return true;
    return false;
}

/* Parses the arguments before the options of GEORADIUS and GEORADIUSBYMEMBER: the centre and the
 * radius. */
static bool parse_center(struct call *c, const struct form *form, const struct value *zset,
                         struct search *search)
{
    if (form->is_search)
        return true;
    if (form->is_by_member)
        return set_center_to_member(c, zset, 2, search) &&
               (search->is_missing || parse_radius(c, 3, search));
    search->has_from = true;
    return geo_parse_point(c, 2, &search->shape.center) && parse_radius(c, 4, search);
}

static bool parse_search(struct call *c, const struct form *form, const struct value *zset,
                         struct search *search)
{
    if (!parse_center(c, form, zset, search))
        return false;
    for (int at = form->first_at; at < c->argc; at++) {
        if (!parse_option(c, form, zset, &at, search))
            return false;
    }
    /* COUNT without ANY means the nearest members, so the results must be sorted by distance. */
    if (search->count > 0 && search->order == UNORDERED && !search->is_any)
        search->order = ASCENDING;
    return check_options(c, form, search);
}

/* ---- searching ---- */

/* A long list grows only once more, to the most that the search can find. The pages of an outgrown
 * list stay in the process for a while, but pages that are never used cost nothing. */
static void grow_hits(const struct call *c, const struct value *zset, struct hits *hits)
{
    enum { FIRST = 16, LONG = 16384 };
    uint64_t allowed = call_memory_left(c) / sizeof(struct hit);
    uint64_t most = zset->count < allowed ? zset->count : allowed;
    hits->capacity = hits->capacity == 0 ? FIRST : 2 * hits->capacity;
    if (hits->capacity > LONG && most > hits->capacity)
        hits->capacity = (size_t)most;
    hits->items = mem_realloc(hits->items, hits->capacity * sizeof(*hits->items));
}

static void search_hash_range(struct call *c, const struct value *zset, const struct search *search,
                              struct geo_range range, struct hits *hits, struct buf *names)
{
    struct zset_bound lower = {.score = (double)range.from, .which = ZSET_BEFORE_ALL};
    struct zset_bound upper = {.score = (double)range.to, .which = ZSET_BEFORE_ALL};
    uint64_t from = zset_count_before(zset, &lower), to = zset_count_before(zset, &upper);
    struct zset_walk walk =
        zset_walk_begin(zset, to > from ? from : 0, to > from ? to - from : 0, false);
    struct zset_item item;
    while (call_check_memory(c, 2 * (hits->count * sizeof(struct hit) + names->size)) &&
           zset_next(&walk, &item)) {
        struct hit hit = {.score = item.score, .point = geo_decode_score(item.score)};
        if (!geo_contains(&search->shape, hit.point, &hit.distance_m))
            continue;
        hit.name_at = names->size;
        hit.name_size = item.member.size;
        buf_append(names, item.member);
        if (hits->count == hits->capacity)
            grow_hits(c, zset, hits);
        hits->items[hits->count++] = hit;
        if (search->is_any && hits->count == (size_t)search->count)
            return;
    }
}

static int compare_distance(const void *a, const void *b)
{
    double first = ((const struct hit *)a)->distance_m,
           second = ((const struct hit *)b)->distance_m;
    return (first > second) - (first < second);
}

static int compare_distance_reversed(const void *a, const void *b)
{
    return compare_distance(b, a);
}

static void search_all_ranges(struct call *c, const struct value *zset, const struct search *search,
                              struct hits *hits, struct buf *names)
{
    struct geo_range ranges[GEO_RANGES_MAX];
    int count = geo_cover_shape(&search->shape, ranges);
    for (int i = 0; i < count; i++) {
        if (search->is_any && hits->count == (size_t)search->count)
            break;
        search_hash_range(c, zset, search, ranges[i], hits, names);
    }
    if (c->is_aborted)
        hits->count = 0; /* Sorting and copying them would need still more memory. */
    if (search->order != UNORDERED && hits->count > 0)
        qsort(hits->items, hits->count, sizeof(*hits->items),
              search->order == ASCENDING ? compare_distance : compare_distance_reversed);
    if (search->count > 0 && hits->count > (size_t)search->count)
        hits->count = (size_t)search->count;
}

/* Loads the first and the last page of each range that search_all_ranges will examine. */
static void load_range_ends(const struct value *zset, const struct search *search)
{
    struct geo_range ranges[GEO_RANGES_MAX];
    int count = geo_cover_shape(&search->shape, ranges);
    for (int i = 0; i < count; i++) {
        zset_expect_bound(zset, &(struct zset_bound){.score = (double)ranges[i].from});
        zset_expect_bound(zset, &(struct zset_bound){.score = (double)ranges[i].to});
    }
    collection_await_pages(zset);
}

/* Returns the number of members that search_all_ranges will examine. */
static uint64_t count_candidates(const struct value *zset, const struct search *search)
{
    struct geo_range ranges[GEO_RANGES_MAX];
    uint64_t sum = 0;
    int count = geo_cover_shape(&search->shape, ranges);
    for (int i = 0; i < count; i++) {
        struct zset_bound lower = {.score = (double)ranges[i].from, .which = ZSET_BEFORE_ALL};
        struct zset_bound upper = {.score = (double)ranges[i].to, .which = ZSET_BEFORE_ALL};
        uint64_t from = zset_count_before(zset, &lower), to = zset_count_before(zset, &upper);
        sum += to > from ? to - from : 0;
    }
    return sum;
}

/* ---- results ---- */

static struct bytes name_of_hit(const struct hit *hit, const struct buf *names)
{
    return bytes_of(names->data + hit->name_at, hit->name_size);
}

static void reply_hits(struct call *c, const struct search *search, const struct hits *hits,
                       const struct buf *names)
{
    size_t parts = 1u + search->with_distance + search->with_hash + search->with_coord;
    reply_array(&c->reply, hits->count);
    for (size_t i = 0; i < hits->count; i++) {
        const struct hit *hit = &hits->items[i];
        if (parts > 1)
            reply_array(&c->reply, parts);
        reply_bulk(&c->reply, name_of_hit(hit, names));
        if (search->with_distance)
            geo_reply_distance(c, hit->distance_m / search->metres);
        if (search->with_hash)
            reply_int(&c->reply, (int64_t)hit->score);
        if (search->with_coord)
            geo_reply_point(c, hit->point);
    }
}

static void store_hits(struct call *c, const struct search *search, const struct form *form,
                       const struct hits *hits, const struct buf *names)
{
    struct edit result = edit_begin_detached(TYPE_ZSET, c->types);
    for (size_t i = 0; i < hits->count && call_check_result(c, result.value); i++) {
        const struct hit *hit = &hits->items[i];
        double score = search->stores_distance ? hit->distance_m / search->metres : hit->score;
        (void)zset_put(&result, name_of_hit(hit, names), score);
    }
    collection_store_result(c, c->argv[search->store_at], result.value, 'z',
                            form->is_store ? "geosearchstore" : "georadiusstore");
}

/* Returns false if the command must start again, because its work is long (call_expect_work). */
static bool expect_search_work(struct call *c, const struct value *zset,
                               const struct search *search)
{
    uint64_t work_each = 1 + search->shape.vertex_count / VERTICES_PER_WORK;
    return zset->count * work_each < c->env->long_work_min ||
           call_expect_work(c, count_candidates(zset, search) * work_each);
}

static void run_parsed_search(struct call *c, const struct form *form, const struct value *zset,
                              const struct search *search)
{
    struct hits hits = {0};
    struct buf names = {0};
    if (zset != NULL && !search->is_missing) {
        if (value_is_paged(zset))
            load_range_ends(zset, search);
        if (!expect_search_work(c, zset, search))
            return;
        search_all_ranges(c, zset, search, &hits, &names);
    }
    if (search->store_at != 0)
        store_hits(c, search, form, &hits, &names);
    else
        reply_hits(c, search, &hits, &names);
    mem_free(hits.items);
    buf_free(&names);
}

static void run_search(struct call *c, struct form form)
{
    const struct value *zset;
    struct search search = {.metres = 1, .store_at = form.is_store ? 1 : 0};
    if (call_find_value(c, c->argv[form.key_at], TYPE_ZSET, &zset) &&
        parse_search(c, &form, zset, &search))
        run_parsed_search(c, &form, zset, &search);
    mem_free(search.vertices);
}

void geo_geosearch(struct call *c)
{
    run_search(c, (struct form){.is_search = true, .key_at = 1, .first_at = 2});
}

void geo_geosearchstore(struct call *c)
{
    run_search(c, (struct form){.is_search = true, .is_store = true, .key_at = 2, .first_at = 3});
}

void geo_georadius(struct call *c)
{
    run_search(c, (struct form){.takes_store = true, .key_at = 1, .first_at = 6});
}

void geo_georadius_ro(struct call *c)
{
    run_search(c, (struct form){.key_at = 1, .first_at = 6});
}

void geo_georadiusbymember(struct call *c)
{
    run_search(
        c, (struct form){.is_by_member = true, .takes_store = true, .key_at = 1, .first_at = 5});
}

void geo_georadiusbymember_ro(struct call *c)
{
    run_search(c, (struct form){.is_by_member = true, .key_at = 1, .first_at = 5});
}
