/* Draws the requests that serial.c executes. */
#include <stdio.h>

#include "base/util/assert.h"
#include "serial.h"

/* Appends to a key that depends on the data, so the script cannot know its locks in advance. */
static const char FOLLOW[] = "local n = redis.call('MGET', KEYS[1])[1] or '' "
                             "return redis.pcall('APPEND', ARGV[2] .. #n % 4, ARGV[1])";

enum place { ANYWHERE, NOT_IN_SCRIPT, ALONE };
enum need { KEYS, WHOLES, FLUSHES, FLUSHALL };

/* In the words, "s" and "l" are keys of strings and lists, "k" is either, "v" a new value, "t" a
 * timeout, "p" the prefix of the keys, and "f" the script FOLLOW. More commands shorten a value
 * than make it longer, so SERIAL_ITEMS_MAX is never reached. */
static const struct form {
    const char *words[OP_ARGS_MAX];
    uint32_t weight;
    enum place place;
    enum need need;
    bool only_reads;
} forms[] = {
    {{"GET", "s"}, 8, ANYWHERE, KEYS, true},
    {{"LRANGE", "l", "0", "-1"}, 5, ANYWHERE, KEYS, true},
    {{"MGET", "s", "s"}, 5, ANYWHERE, KEYS, true},
    {{"MGET", "s", "s", "s", "s"}, 5, ANYWHERE, KEYS, true},
    {{"EXISTS", "k", "k", "k"}, 2, ANYWHERE, KEYS, true},
    {{"DBSIZE"}, 2, ANYWHERE, WHOLES, true},
    {{"KEYS", "*"}, 1, ANYWHERE, WHOLES, true},
    {{"APPEND", "s", "v"}, 12, ANYWHERE, KEYS, false},
    {{"SET", "s", "v"}, 4, ANYWHERE, KEYS, false},
    {{"MSET", "s", "v", "s", "v"}, 5, ANYWHERE, KEYS, false},
    {{"MSET", "s", "v", "s", "v", "s", "v"}, 2, ANYWHERE, KEYS, false},
    {{"MSETNX", "s", "v", "s", "v"}, 1, ANYWHERE, KEYS, false},
    {{"DEL", "k", "l"}, 3, ANYWHERE, KEYS, false},
    {{"EXPIRE", "k", "999999"}, 2, ANYWHERE, KEYS, false},
    {{"RENAME", "s", "s"}, 2, ANYWHERE, KEYS, false},
    {{"RENAME", "l", "l"}, 2, ANYWHERE, KEYS, false},
    {{"COPY", "s", "s", "REPLACE"}, 1, ANYWHERE, KEYS, false},
    {{"RPUSH", "l", "v", "v"}, 7, ANYWHERE, KEYS, false},
    {{"LPOP", "l"}, 3, ANYWHERE, KEYS, false},
    {{"LMOVE", "l", "l", "LEFT", "RIGHT"}, 6, ANYWHERE, KEYS, false},
    {{"BLPOP", "l", "l", "t"}, 5, ALONE, KEYS, false},
    {{"BLMOVE", "l", "l", "LEFT", "RIGHT", "t"}, 3, ALONE, KEYS, false},
    {{"EVAL", "f", "1", "s", "v", "p"}, 5, NOT_IN_SCRIPT, KEYS, false},
    {{"SWAPDB", "1", "2"}, 2, ANYWHERE, FLUSHES, false},
    {{"FLUSHDB"}, 1, ANYWHERE, FLUSHES, false},
    {{"FLUSHALL"}, 1, ANYWHERE, FLUSHALL, false},
};

static void add_key(const struct serial_source *source, struct op *op, uint64_t key)
{
    const char name[] = {source->prefix, (char)('0' + key)};
    op_arg_key(op, bytes_of(name, sizeof(name)));
}

/* The keys of a command differ. Sometimes a key has the other type. */
static void draw_key(struct serial_source *source, struct op *op, char kind, uint32_t *used)
{
    uint64_t key;
    do {
        key = kind == 'k' || prng_below(source->prng, 50) == 0
                  ? prng_below(source->prng, SERIAL_KEYS)
              : kind == 's' ? prng_below(source->prng, SERIAL_STRINGS)
                            : prng_between(source->prng, SERIAL_STRINGS, SERIAL_KEYS - 1);
    } while ((*used >> key & 1) != 0);
    *used |= 1U << key;
    add_key(source, op, key);
}

static void add_command(struct serial_source *source, struct op *op, const struct form *form)
{
    static const char *const timeouts[] = {"0.01", "0.1", "0.5"};
    uint32_t used = 0;
    char text[8];
    op_command(op, form->words[0]);
    for (const char *const *word = form->words + 1; *word != NULL; word++) {
        if (strchr("slk", **word) != NULL) {
            draw_key(source, op, **word, &used);
        } else if (**word == 'v') {
            source->number = source->number % SERIAL_NUMBER_MAX + 1;
            (void)snprintf(text, sizeof(text), "%04u,", source->number);
            op_arg_text(op, text);
        } else if (**word == 't') {
            op_arg_text(op, timeouts[prng_below(source->prng, COUNT_OF(timeouts))]);
        } else if (**word == 'p') {
            op_arg(op, bytes_of(&source->prefix, 1));
        } else {
            op_arg_text(op, **word == 'f' ? FOLLOW : *word);
        }
    }
}

static bool fits(const struct serial_source *source, const struct op *op, const struct form *form)
{
    if ((form->place == ALONE && op->kind != OP_PLAIN) ||
        (form->place == NOT_IN_SCRIPT && op->kind == OP_SCRIPT))
        return false;
    /* Outside MULTI and scripts, DBSIZE and KEYS visit one shard after the other. */
    return form->need == KEYS || (form->need == WHOLES && source->has_wholes && op_is_block(op)) ||
           (form->need == FLUSHES && source->has_flushes) ||
           (form->need == FLUSHALL && source->has_flushall);
}

static void draw_command(struct serial_source *source, struct op *op, bool only_reads)
{
    enum { WEIGHT_MAX = 12 };
    const struct form *form;
    do {
        form = &forms[prng_below(source->prng, COUNT_OF(forms))];
    } while (!fits(source, op, form) || (only_reads && !form->only_reads) ||
             prng_below(source->prng, WEIGHT_MAX) >= form->weight);
    add_command(source, op, form);
}

static struct op *draw_block(struct serial_source *source, enum op_kind kind, int database)
{
    struct op *op = op_new(kind);
    bool only_reads = prng_below(source->prng, 5) == 0;
    for (uint64_t left = prng_between(source->prng, 2, 3); left > 0; left--)
        draw_command(source, op, only_reads);
    if (prng_below(source->prng, 6) != 0)
        return op;
    op_command(op, "SELECT");
    op_arg_int(op, 3 - database);
    draw_command(source, op, only_reads);
    op_command(op, "SELECT");
    op_arg_int(op, database);
    return op;
}

struct op *serial_draw_multi(struct serial_source *source, int database)
{
    return draw_block(source, OP_MULTI, database);
}

struct op *serial_draw(struct serial_source *source, int database)
{
    uint64_t choice = prng_below(source->prng, 10);
    if (choice < 2)
        return draw_block(source, OP_MULTI, database);
    struct op *op = choice < 4 ? draw_block(source, OP_SCRIPT, database) : op_new(OP_PLAIN);
    if (op->kind == OP_PLAIN)
        draw_command(source, op, false);
    op->hides_keys = choice == 3;
    op->loops = prng_below(source->prng, 8) == 0 ? op_draw_loops(source->prng) / 8 : 0;
    return op;
}

struct op *serial_draw_mget(struct serial_source *source)
{
    struct op *op = op_new(OP_PLAIN);
    add_command(source, op, &(struct form){.words = {"MGET", "s", "s"}});
    return op;
}

struct op *serial_read_all(const struct serial_source *source)
{
    struct op *op = op_new(OP_MULTI);
    op_command(op, "DBSIZE");
    op_command(op, "MGET");
    for (uint64_t key = 0; key < SERIAL_KEYS; key++)
        add_key(source, op, key);
    for (uint64_t key = SERIAL_STRINGS; key < SERIAL_KEYS; key++) {
        op_command(op, "LRANGE");
        add_key(source, op, key);
        op_arg_int(op, 0);
        op_arg_int(op, -1);
    }
    return op;
}

/* ---- properties of a request ---- */

/* Returns NULL for SELECT. */
static const struct form *find_form(const struct op *op, int command)
{
    struct bytes argv[OP_ARGS_MAX];
    (void)op_argv(op, command, argv);
    for (const struct form *form = forms; form < forms + COUNT_OF(forms); form++) {
        if (bytes_equal(argv[0], bytes_of_string(form->words[0])))
            return form;
    }
    return NULL;
}

bool serial_writes(const struct op *op)
{
    for (int i = 0; i < op->command_count; i++) {
        const struct form *form = find_form(op, i);
        if (form != NULL && !form->only_reads)
            return true;
    }
    return false;
}

bool serial_uses_whole_shards(const struct op *op)
{
    for (int i = 0; i < op->command_count; i++) {
        const struct form *form = find_form(op, i);
        if (form != NULL && form->need != KEYS)
            return true;
    }
    return false;
}

bool serial_blocks(const struct op *op)
{
    return find_form(op, 0)->place == ALONE;
}

int serial_choices(const struct op *op)
{
    return strcmp(find_form(op, 0)->words[0], "BLPOP") == 0 ? 2 : 1;
}
