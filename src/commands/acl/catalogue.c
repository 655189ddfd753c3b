#include "commands/acl/catalogue.h"

#include "base/util/assert.h"
#include "base/util/hash.h"
#include "base/util/mem.h"

struct acl_catalogue {
    const struct command_table *table;
    const struct command **commands; /* indexed by the number of the command */
    uint32_t count;
    /* A hash table with open addressing, which finds the number of a command. Each slot contains a
     * number plus 1; 0: the slot is empty. */
    uint32_t *slots;
    uint32_t mask;
};

static uint32_t find_hash_slot(const struct acl_catalogue *catalogue, const struct command *command)
{
    uintptr_t address = (uintptr_t)command;
    uint32_t at = (uint32_t)hash_bytes(bytes_of(&address, sizeof(address)), 0) & catalogue->mask;
    while (catalogue->slots[at] != 0 && catalogue->commands[catalogue->slots[at] - 1] != command)
        at = (at + 1) & catalogue->mask;
    return at;
}

static void add_command(struct acl_catalogue *catalogue, const struct command *command)
{
    catalogue->commands[catalogue->count] = command;
    catalogue->slots[find_hash_slot(catalogue, command)] = ++catalogue->count;
}

static uint32_t count_commands_and_subcommands(const struct command_table *table)
{
    uint32_t count = 0;
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command *sub = command_table_at(table, i)->subcommands;
        count++;
        for (; sub != NULL && sub->name != NULL; sub++)
            count++;
    }
    return count;
}

struct acl_catalogue *acl_catalogue_new(const struct command_table *table)
{
    struct acl_catalogue *catalogue = mem_zero(sizeof(*catalogue));
    uint32_t count = count_commands_and_subcommands(table), slots = 16;
    while (slots < 2 * count)
        slots *= 2;
    catalogue->table = table;
    catalogue->commands = mem_zero((count + 1) * sizeof(struct command *));
    catalogue->slots = mem_zero(slots * sizeof(uint32_t));
    catalogue->mask = slots - 1;
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command *command = command_table_at(table, i);
        add_command(catalogue, command);
        const struct command *sub = command->subcommands;
        for (; sub != NULL && sub->name != NULL; sub++)
            add_command(catalogue, sub);
    }
    return catalogue;
}

void acl_catalogue_free(struct acl_catalogue *catalogue)
{
    if (catalogue == NULL)
        return;
    mem_free(catalogue->commands);
    mem_free(catalogue->slots);
    mem_free(catalogue);
}

uint32_t acl_command_id(const struct acl_catalogue *catalogue, const struct command *command)
{
    uint32_t number = catalogue->slots[find_hash_slot(catalogue, command)];
    ASSERT(number != 0);
    return number - 1;
}

uint32_t acl_command_count(const struct acl_catalogue *catalogue)
{
    return catalogue->count;
}

const struct command *acl_command_at(const struct acl_catalogue *catalogue, uint32_t id)
{
    ASSERT(id < catalogue->count);
    return catalogue->commands[id];
}

const struct command *acl_find_command(const struct acl_catalogue *catalogue, struct bytes name,
                                       const struct command **container)
{
    const uint8_t *bar = name.size == 0 ? NULL : memchr(name.data, '|', name.size);
    *container = NULL;
    if (bar == NULL)
        return command_table_find(catalogue->table, name);
    size_t size = (size_t)(bar - name.data);
    const struct command *outer = command_table_find(catalogue->table, bytes_of(name.data, size));
    struct bytes inner = bytes_of(bar + 1, name.size - size - 1);
    const struct command *sub = outer == NULL ? NULL : outer->subcommands;
    while (sub != NULL && sub->name != NULL && !bytes_is_word(inner, sub->name))
        sub++;
    if (sub == NULL || sub->name == NULL)
        return NULL;
    *container = outer;
    return sub;
}
