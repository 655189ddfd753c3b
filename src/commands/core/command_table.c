/* The hash table of commands, and the functions that find the keys among the arguments of a
 * command. */
#include "commands/core/command.h"

#include "base/util/buf.h"
#include "base/util/mem.h"
#include "base/util/number.h"

/* The table has at least four slots for each command, so a lookup finds the command or an empty
 * slot almost at once. There are few commands, so the table is small anyway. */
enum { SLOTS_PER_ROW = 4, SLOTS_MIN = 64, ROWS_MAX = 4096 };

struct slot {
    uint32_t hash;
    uint32_t name_size;
    const char *name;              /* not terminated by NUL if the command was renamed */
    const struct command *command; /* NULL if the slot is empty */
    void *context;
};

struct row {
    const struct command *command;
    void *context;
    struct bytes name; /* the name that clients use */
    void *new_name;    /* the memory of the name if the command was renamed, otherwise NULL */
};

struct command_table {
    struct slot *slots;
    size_t slot_count; /* a power of two */
    struct row *rows;
    size_t count;
    size_t capacity;
    /* The table before the first renaming; NULL if no command was renamed. */
    struct command_table *declared;
};

struct command_table *command_table_new(void)
{
    struct command_table *table = mem_zero(sizeof(*table));
    table->slot_count = SLOTS_MIN;
    table->slots = mem_zero(table->slot_count * sizeof(table->slots[0]));
    return table;
}

void command_table_free(struct command_table *table)
{
    if (table == NULL)
        return;
    command_table_free(table->declared);
    for (size_t i = 0; i < table->count; i++)
        mem_free(table->rows[i].new_name);
    mem_free(table->slots);
    mem_free(table->rows);
    mem_free(table);
}

static uint64_t load_u64(const uint8_t *at)
{
    uint64_t word;
    memcpy(&word, at, sizeof(word));
    return word;
}

static uint64_t load_u32(const uint8_t *at)
{
    uint32_t word;
    memcpy(&word, at, sizeof(word));
    return word;
}

/* Hashes a command name, ignoring case: its size and its first and last eight bytes. Setting one
 * bit in each byte converts letters to lower case. This also changes a few other characters, but
 * the lookup compares the whole name after that. For any name, the hash needs only two loads and
 * two multiplications. Hashing byte by byte would take longer than the rest of the lookup. */
static uint32_t hash_command_name(struct bytes name)
{
    static const uint64_t fold = 0x2020202020202020;
    uint64_t first, last;
    if (name.size >= 8) {
        first = load_u64(name.data);
        last = load_u64(name.data + name.size - 8);
    } else if (name.size >= 4) {
        first = load_u32(name.data);
        last = load_u32(name.data + name.size - 4);
    } else if (name.size > 0) {
        first = name.data[0];
        last = (uint64_t)name.data[name.size / 2] << 8 | name.data[name.size - 1];
    } else {
        return 0;
    }
    /* The factors are random odd numbers. The high half of such a product depends on all bits of
     * the input. */
    uint64_t mixed = ((first | fold) + name.size) * 0x9e3779b97f4a7c15;
    mixed = (mixed ^ mixed >> 29 ^ (last | fold)) * 0xd6e8feb86659fd93;
    return (uint32_t)(mixed >> 32);
}

/* Returns the slot that contains the command with this name, or the empty slot in which it can be
 * inserted. */
static struct slot *find_slot(const struct command_table *table, struct bytes name, uint32_t hash)
{
    size_t mask = table->slot_count - 1;
    for (size_t i = hash & mask;; i = (i + 1) & mask) {
        struct slot *slot = &table->slots[i];
        if (slot->command == NULL)
            return slot;
        if (slot->hash == hash && bytes_equal_nocase(bytes_of(slot->name, slot->name_size), name))
            return slot;
    }
}

static void insert_slot(struct command_table *table, const struct row *row)
{
    ASSERT(row->name.size > 0 && row->name.size <= COMMAND_NEW_NAME_MAX);
    uint32_t hash = hash_command_name(row->name);
    struct slot *slot = find_slot(table, row->name, hash);
    ASSERT(slot->command == NULL); /* command names must be unique */
    *slot = (struct slot){hash, (uint32_t)row->name.size, (const char *)row->name.data,
                          row->command, row->context};
}

/* Creates the slots anew from the rows. */
static void rebuild_slots(struct command_table *table)
{
    mem_free(table->slots);
    table->slots = mem_zero(table->slot_count * sizeof(table->slots[0]));
    for (size_t i = 0; i < table->count; i++)
        insert_slot(table, &table->rows[i]);
}

static void add_command(struct command_table *table, const struct command *command, void *context)
{
    ASSERT(table->count < ROWS_MAX);
    if (table->count == table->capacity) {
        table->capacity = table->capacity == 0 ? 64 : table->capacity * 2;
        table->rows = mem_realloc(table->rows, table->capacity * sizeof(table->rows[0]));
    }
    if ((table->count + 1) * SLOTS_PER_ROW > table->slot_count) {
        table->slot_count *= 2;
        rebuild_slots(table);
    }
    struct row row = {
        .command = command, .context = context, .name = bytes_of_string(command->name)};
    insert_slot(table, &row);
    table->rows[table->count++] = row;
}

void command_table_add(struct command_table *table, const struct command *rows, void *context)
{
    for (const struct command *row = rows; row->name != NULL; row++)
        add_command(table, row, context);
}

/* ---- renamed commands ---- */

const struct command_table *command_table_before_renames(const struct command_table *table)
{
    return table->declared != NULL ? table->declared : table;
}

struct bytes command_table_present_name(const struct command_table *table, struct bytes declared)
{
    if (table->declared == NULL)
        return declared;
    const struct command *command = command_table_find(table->declared, declared);
    if (command == command_table_find(table, declared))
        return declared;
    for (size_t i = 0; i < table->count; i++) {
        if (table->rows[i].command == command)
            return table->rows[i].name;
    }
    return (struct bytes){0};
}

static struct command_table *copy_table(const struct command_table *table)
{
    struct command_table *copy = command_table_new();
    for (size_t i = 0; i < table->count; i++)
        add_command(copy, table->rows[i].command, table->rows[i].context);
    return copy;
}

static struct row *find_row(struct command_table *table, const struct command *command)
{
    size_t i = 0;
    while (table->rows[i].command != command) {
        i++;
        ASSERT(i < table->count);
    }
    return &table->rows[i];
}

enum command_rename_err command_table_rename(struct command_table *table, struct bytes name,
                                             struct bytes new_name)
{
    const struct command *command = command_table_find(table, name);
    if (command == NULL)
        return COMMAND_RENAME_UNKNOWN;
    if (new_name.size > COMMAND_NEW_NAME_MAX)
        return COMMAND_RENAME_LONG;
    const struct command *named = command_table_find(table, new_name);
    if (named != NULL)
        return named == command ? COMMAND_RENAME_OK : COMMAND_RENAME_TAKEN;
    if (table->declared == NULL)
        table->declared = copy_table(table);
    struct row *row = find_row(table, command);
    mem_free(row->new_name);
    if (new_name.size == 0) {
        size_t after = (size_t)(table->rows + table->count - (row + 1));
        memmove(row, row + 1, after * sizeof(*row));
        table->count--;
    } else {
        row->new_name = mem_alloc(new_name.size);
        memcpy(row->new_name, new_name.data, new_name.size);
        row->name = bytes_of(row->new_name, new_name.size);
    }
    rebuild_slots(table);
    return COMMAND_RENAME_OK;
}

const struct command *command_table_find(const struct command_table *table, struct bytes name)
{
    return find_slot(table, name, hash_command_name(name))->command;
}

void *command_table_find_context(const struct command_table *table, struct bytes name)
{
    return find_slot(table, name, hash_command_name(name))->context;
}

static const struct command *find_subcommand(const struct command *container, struct bytes name)
{
    for (const struct command *row = container->subcommands; row->name != NULL; row++) {
        if (bytes_is_word(name, row->name))
            return row;
    }
    return NULL;
}

const struct command *command_table_resolve(const struct command_table *table,
                                            const struct bytes *argv, int argc,
                                            const struct command **container)
{
    ASSERT(argc > 0);
    *container = NULL;
    const struct command *command = command_table_find(table, argv[0]);
    if (command == NULL || command->subcommands == NULL || argc == 1)
        return command;
    *container = command;
    return find_subcommand(command, argv[1]);
}

size_t command_table_count(const struct command_table *table)
{
    return table->count;
}

const struct command *command_table_at(const struct command_table *table, size_t position)
{
    ASSERT(position < table->count);
    return table->rows[position].command;
}

bool command_arity_fits(const struct command *command, int argc)
{
    return command->arity >= 0 ? argc == command->arity : argc >= -command->arity;
}

/* A range of arguments: first, first + step and so on, up to last. */
struct span {
    int first, last, step;
};

enum span_result { SPAN_FOUND, SPAN_EMPTY, SPAN_ABSENT, SPAN_INVALID };

static enum span_result find_key_range(const struct key_spec *spec, int first, int argc,
                                       struct span *span)
{
    ASSERT(spec->step > 0);
    int last;
    if (spec->last >= 0)
        last = first + spec->last;
    else
        last = argc + spec->last;
    *span = (struct span){first, last, spec->step};
    if (last >= argc)
        return SPAN_INVALID;
    return first >= argc ? SPAN_EMPTY : SPAN_FOUND;
}

static enum span_result find_counted_keys(const struct key_spec *spec, int first,
                                          const struct bytes *argv, int argc, struct span *span)
{
    ASSERT(spec->keynum_step > 0);
    int64_t count;
    int at = first + spec->keynum_index;
    if (at >= argc || !number_parse_i64(argv[at], &count))
        return SPAN_INVALID;
    if (count < 0 || count > argc)
        return SPAN_INVALID;
    first += spec->first_key;
    int64_t last = first + (count - 1) * spec->keynum_step;
    if (last >= argc)
        return SPAN_INVALID;
    *span = (struct span){first, (int)last, spec->keynum_step};
    return SPAN_FOUND;
}

static enum span_result find_key_span(const struct key_spec *spec, const struct bytes *argv,
                                      int argc, struct span *span)
{
    int first = spec->begin_index;
    if (spec->begin != KEY_BEGIN_INDEX)
        return SPAN_ABSENT;
    switch (spec->find) {
    case KEY_FIND_RANGE:
        return find_key_range(spec, first, argc, span);
    case KEY_FIND_KEYNUM:
        return find_counted_keys(spec, first, argv, argc, span);
    case KEY_FIND_UNKNOWN:
        return SPAN_ABSENT;
    }
    UNREACHABLE();
}

static uint32_t flags_of_keys(const struct command *command, const struct key_spec *spec,
                              const struct bytes *argv, int argc)
{
    if ((spec->flags & KEY_VARIABLE_FLAGS) != 0 && command->key_flags != NULL)
        return command->key_flags(argv, argc);
    return spec->flags;
}

enum { KEY_OPTIONS_MAX = 8 }; /* maximum number of key options of a command */

/* The keys that were found so far. All keys are counted, but only the first `max` are written. */
struct found_keys {
    struct command_key *keys;
    int max, count;
};

static void add_keys(struct found_keys *found, struct span span, uint32_t flags)
{
    for (int at = span.first; at <= span.last; at += span.step, found->count++) {
        if (found->count < found->max)
            found->keys[found->count] = (struct command_key){at, flags};
    }
}

static const struct key_option *find_option(const struct command *command, struct bytes word)
{
    for (const struct key_option *option = command->key_options; option->word != NULL; option++) {
        if (bytes_is_word(word, option->word))
            return option;
    }
    return NULL;
}

/* Adds the key of an option. If the option is repeated, the new key replaces the old one.
 * *insert_slot is 0 until the option was found, and then 1 plus the index of its key in `found`. */
static void set_option_key(struct found_keys *found, int position, uint32_t flags, int *insert_slot)
{
    if (*insert_slot == 0) {
        add_keys(found, (struct span){position, position, 1}, flags);
        *insert_slot = found->count;
    } else if (*insert_slot <= found->max) {
        found->keys[*insert_slot - 1].position = position;
    }
}

/* Finds the keys that are values of options. If the value of an option is missing, there is no key,
 * and the command itself will reply an error. */
static void add_option_keys(const struct command *command, const struct bytes *argv, int argc,
                            struct found_keys *found)
{
    int places[KEY_OPTIONS_MAX] = {0};
    for (int at = command->options_at; at < argc; at++) {
        const struct key_option *option = find_option(command, argv[at]);
        if (option == NULL)
            continue;
        int first = at + 1, left = argc - first;
        switch (option->keys) {
        case OPTION_NO_KEYS:
            break;
        case OPTION_KEY:
            ASSERT(option - command->key_options < KEY_OPTIONS_MAX);
            if (left > 0)
                set_option_key(found, first, option->flags, &places[option - command->key_options]);
            break;
        case OPTION_KEYS:
            add_keys(found, (struct span){first, argc - 1, 1}, option->flags);
            return;
        case OPTION_KEYS_AND_IDS:
            add_keys(found, (struct span){first, first + left / 2 - 1, 1}, option->flags);
            return;
        }
        at += option->value_count;
    }
}

int command_find_keys(const struct command *command, const struct bytes *argv, int argc,
                      struct command_key *keys, int keys_max)
{
    ASSERT(argc > 0);
    struct found_keys found = {keys, keys_max, 0};
    for (size_t i = 0; i < COMMAND_KEY_SPECS_MAX; i++) {
        const struct key_spec *spec = &command->key_specs[i];
        struct span span;
        if (spec->begin == KEY_BEGIN_NONE)
            break;
        enum span_result result = find_key_span(spec, argv, argc, &span);
        /* A key spec may match no argument if there are other keys. For example, PFMERGE may have a
         * target but no sources. */
        if (result == SPAN_INVALID || (result == SPAN_EMPTY && found.count == 0))
            return -1;
        if (result != SPAN_FOUND || (spec->skips_empty && argv[span.first].size == 0))
            continue;
        add_keys(&found, span, flags_of_keys(command, spec, argv, argc));
    }
    if (command->key_options != NULL)
        add_option_keys(command, argv, argc, &found);
    return found.count;
}

void command_key_list_init(struct command_key_list *list, const struct command *command,
                           const struct bytes *argv, int argc)
{
    list->keys = list->few;
    list->count = command_find_keys(command, argv, argc, list->keys, COMMAND_KEYS_FEW);
    if (list->count <= COMMAND_KEYS_FEW)
        return;
    list->keys = mem_alloc((size_t)list->count * sizeof(*list->keys));
    int count = command_find_keys(command, argv, argc, list->keys, list->count);
    ASSERT(count == list->count);
}

void command_key_list_fini(struct command_key_list *list)
{
    if (list->keys != list->few)
        mem_free(list->keys);
    list->keys = NULL;
}

void command_append_name(const struct command *command, const struct command *container,
                         struct buf *out)
{
    if (container != NULL) {
        buf_append_string(out, container->name);
        buf_append_u8(out, '|');
    }
    buf_append_string(out, command->name);
}
