#include "serial.h"

enum { ITEM_SIZE = 5 }; /* four digits and a comma */

#define WRONG_TYPE "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"

/* One command in execution. */
struct serial_call {
    struct serial_state *state;
    struct serial_value *keys; /* of the selected database */
    struct bytes argv[OP_ARGS_MAX];
    int argc, choice;
    struct bytes reply; /* what the server has replied; empty: unknown */
    struct buf expected;
    bool overflows;
};

static struct serial_value *value_at(const struct serial_call *c, int arg)
{
    return &c->keys[c->argv[arg].data[1] - '0'];
}

static uint16_t item_at(const struct serial_call *c, int arg)
{
    uint16_t item = 0;
    for (size_t i = 0; i < ITEM_SIZE - 1; i++)
        item = (uint16_t)(item * 10 + c->argv[arg].data[i] - '0');
    return item;
}

static void expect(struct serial_call *c, const char *text)
{
    buf_append_string(&c->expected, text);
}

static void expect_integer(struct serial_call *c, int number)
{
    buf_printf(&c->expected, ":%d\r\n", number);
}

/* Without items, the reply is nil. */
static void expect_bulk(struct serial_call *c, const uint16_t *items, int count)
{
    buf_printf(&c->expected, "$%d\r\n", count > 0 ? count * ITEM_SIZE : -1);
    for (int i = 0; i < count; i++)
        buf_printf(&c->expected, i + 1 < count ? "%04u," : "%04u,\r\n", items[i]);
}

static bool check_type(struct serial_call *c, const struct serial_value *value, bool is_list)
{
    bool fits = value->count == 0 || value->is_list == is_list;
    if (!fits)
        expect(c, WRONG_TYPE);
    return fits;
}

static void add_item(struct serial_call *c, struct serial_value *value, bool is_list, uint16_t item)
{
    c->overflows |= value->count == SERIAL_ITEMS_MAX;
    value->is_list = is_list;
    if (!c->overflows)
        value->items[value->count++] = item;
}

static uint16_t take_item(struct serial_value *list)
{
    uint16_t item = list->items[0];
    memmove(list->items, list->items + 1, --list->count * sizeof(item));
    list->items[list->count] = 0;
    list->is_list = list->count > 0;
    return item;
}

static int count_existing(const struct serial_call *c, int stride)
{
    int count = 0;
    for (int i = 1; i < c->argc; i += stride)
        count += value_at(c, i)->count > 0;
    return count;
}

/* ---- strings ---- */

static void run_get(struct serial_call *c)
{
    if (check_type(c, value_at(c, 1), false))
        expect_bulk(c, value_at(c, 1)->items, value_at(c, 1)->count);
}

static void run_mget(struct serial_call *c)
{
    buf_printf(&c->expected, "*%d\r\n", c->argc - 1);
    for (int i = 1; i < c->argc; i++)
        expect_bulk(c, value_at(c, i)->items, value_at(c, i)->is_list ? 0 : value_at(c, i)->count);
}

static void append_to(struct serial_call *c, struct serial_value *value, uint16_t item)
{
    if (!check_type(c, value, false))
        return;
    add_item(c, value, false, item);
    expect_integer(c, value->count * ITEM_SIZE);
}

static void run_append(struct serial_call *c)
{
    append_to(c, value_at(c, 1), item_at(c, 2));
}

static void run_follow(struct serial_call *c)
{
    int size = value_at(c, 3)->is_list ? 0 : value_at(c, 3)->count * ITEM_SIZE;
    append_to(c, &c->keys[size % SERIAL_STRINGS], item_at(c, 4));
}

static void set_all(struct serial_call *c)
{
    for (int i = 1; i < c->argc; i += 2)
        *value_at(c, i) = (struct serial_value){.count = 1, .items = {item_at(c, i + 1)}};
}

static void run_mset(struct serial_call *c)
{
    set_all(c);
    expect(c, "+OK\r\n");
}

static void run_msetnx(struct serial_call *c)
{
    bool are_new = count_existing(c, 2) == 0;
    if (are_new)
        set_all(c);
    expect_integer(c, are_new);
}

/* ---- lists ---- */

static void run_lrange(struct serial_call *c)
{
    const struct serial_value *list = value_at(c, 1);
    if (!check_type(c, list, true))
        return;
    buf_printf(&c->expected, "*%d\r\n", list->count);
    for (int i = 0; i < list->count; i++)
        expect_bulk(c, &list->items[i], 1);
}

static void run_rpush(struct serial_call *c)
{
    if (!check_type(c, value_at(c, 1), true))
        return;
    for (int i = 2; i < c->argc; i++)
        add_item(c, value_at(c, 1), true, item_at(c, i));
    expect_integer(c, value_at(c, 1)->count);
}

static void pop_from(struct serial_call *c, struct serial_value *list)
{
    int count = list->count > 0;
    uint16_t item = count > 0 ? take_item(list) : 0;
    expect_bulk(c, &item, count);
}

static void run_lpop(struct serial_call *c)
{
    if (check_type(c, value_at(c, 1), true))
        pop_from(c, value_at(c, 1));
}

static void run_lmove(struct serial_call *c)
{
    struct serial_value *from = value_at(c, 1), *to = value_at(c, 2);
    if (!check_type(c, from, true) || (from->count > 0 && !check_type(c, to, true)))
        return;
    if (from->count > 0)
        add_item(c, to, true, from->items[0]);
    pop_from(c, from);
}

static void run_blmove(struct serial_call *c)
{
    if (value_at(c, 1)->count == 0)
        expect(c, "*-1\r\n");
    else
        run_lmove(c);
}

static void run_blpop(struct serial_call *c)
{
    for (int i = 0; i < 2; i++) {
        int arg = 1 + (i + c->choice) % 2;
        if (!check_type(c, value_at(c, arg), true))
            return;
        if (value_at(c, arg)->count == 0)
            continue;
        buf_printf(&c->expected, "*2\r\n$2\r\n%.2s\r\n", (const char *)c->argv[arg].data);
        pop_from(c, value_at(c, arg));
        return;
    }
    expect(c, "*-1\r\n");
}

/* ---- keys and databases ---- */

static void run_exists(struct serial_call *c)
{
    expect_integer(c, count_existing(c, 1));
}

/* No key expires during a run. */
static void run_expire(struct serial_call *c)
{
    expect_integer(c, value_at(c, 1)->count > 0);
}

static void run_del(struct serial_call *c)
{
    run_exists(c);
    for (int i = 1; i < c->argc; i++)
        *value_at(c, i) = (struct serial_value){0};
}

static void run_copy(struct serial_call *c)
{
    if (value_at(c, 1)->count > 0)
        *value_at(c, 2) = *value_at(c, 1);
    expect_integer(c, value_at(c, 1)->count > 0);
}

static void run_rename(struct serial_call *c)
{
    expect(c, value_at(c, 1)->count > 0 ? "+OK\r\n" : "-ERR no such key\r\n");
    if (value_at(c, 1)->count > 0)
        *value_at(c, 2) = *value_at(c, 1);
    *value_at(c, 1) = (struct serial_value){0};
}

static uint32_t existing_keys(const struct serial_call *c)
{
    uint32_t keys = 0;
    for (int key = 0; key < SERIAL_KEYS; key++)
        keys |= (uint32_t)(c->keys[key].count > 0) << key;
    return keys;
}

static void run_dbsize(struct serial_call *c)
{
    expect_integer(c, __builtin_popcount(existing_keys(c)));
}

/* The keys may have any order. */
static void run_keys(struct serial_call *c)
{
    struct bytes rest = c->reply, name;
    int64_t count;
    uint32_t keys = 0;
    if (!reply_starts(rest, "*") || !reply_take_count(&rest, &count))
        return;
    for (int64_t i = 0; i < count && reply_take_bulk(&rest, &name) && name.size == 2; i++)
        keys |= 1U << (name.data[1] - '0');
    if (keys == existing_keys(c) && count == __builtin_popcount(keys))
        buf_append(&c->expected, c->reply);
}

static void run_select(struct serial_call *c)
{
    c->keys = c->state->databases[c->argv[1].data[0] - '1'];
    expect(c, "+OK\r\n");
}

static void run_swapdb(struct serial_call *c)
{
    struct serial_state before = *c->state;
    for (int i = 0; i < 2; i++)
        memcpy(c->state->databases[i], before.databases[1 - i], sizeof(before.databases[0]));
    expect(c, "+OK\r\n");
}

static void run_flushdb(struct serial_call *c)
{
    memset(c->keys, 0, sizeof(c->state->databases[0]));
    expect(c, "+OK\r\n");
}

static void run_flushall(struct serial_call *c)
{
    *c->state = (struct serial_state){0};
    expect(c, "+OK\r\n");
}

/* ---- requests ---- */

static const struct {
    const char *name;
    void (*run)(struct serial_call *c);
} commands[] = {
    {"GET", run_get},       {"MGET", run_mget},       {"APPEND", run_append},
    {"EVAL", run_follow},   {"SET", run_mset},        {"MSET", run_mset},
    {"MSETNX", run_msetnx}, {"LRANGE", run_lrange},   {"RPUSH", run_rpush},
    {"LPOP", run_lpop},     {"LMOVE", run_lmove},     {"BLMOVE", run_blmove},
    {"BLPOP", run_blpop},   {"EXISTS", run_exists},   {"EXPIRE", run_expire},
    {"DEL", run_del},       {"COPY", run_copy},       {"RENAME", run_rename},
    {"DBSIZE", run_dbsize}, {"KEYS", run_keys},       {"SELECT", run_select},
    {"SWAPDB", run_swapdb}, {"FLUSHDB", run_flushdb}, {"FLUSHALL", run_flushall},
};

static bool run_command(struct serial_call *c)
{
    if (reply_starts(c->reply, "-IOERR ") || reply_starts(c->reply, "-MISCONF "))
        return true;
    size_t at = 0;
    while (!bytes_equal(c->argv[0], bytes_of_string(commands[at].name)))
        at++;
    buf_clear(&c->expected);
    commands[at].run(c);
    return !c->overflows && (c->reply.size == 0 || bytes_equal(c->reply, buf_bytes(&c->expected)));
}

bool serial_execute(struct serial_state *state, const struct op *op, int database, int choice,
                    struct bytes reply)
{
    struct serial_call c = {
        .state = state, .keys = state->databases[database - 1], .choice = choice};
    int64_t count = op->command_count;
    bool fits = reply.size == 0 || !op_is_block(op) ||
                (reply_starts(reply, "*") && reply_take_count(&reply, &count) &&
                 count == op->command_count);
    for (int i = 0; fits && i < op->command_count; i++) {
        c.argc = op_argv(op, i, c.argv);
        c.reply = bytes_of(reply.data, reply_size(reply));
        if (reply.size > 0)
            reply = bytes_of(reply.data + c.reply.size, reply.size - c.reply.size);
        fits = run_command(&c);
    }
    buf_free(&c.expected);
    return fits;
}
