/* The names of the ACL categories, and the rules that give a command its categories. See
 * acl_category.h. */
#include "commands/core/acl_category.h"

#include "base/util/assert.h"

#define CATEGORY_NAME(group, group_name, category, name) name,
#define CASE_OF_GROUP(group, group_name, category, name)                                           \
    case group:                                                                                    \
        return category;

static const char *const names[] = {ACL_CATEGORIES(CATEGORY_NAME)};

const char *acl_category_name(int position)
{
    ASSERT(position >= 0 && position < ACL_CATEGORY_COUNT);
    return names[position];
}

uint32_t acl_category_find(struct bytes name)
{
    for (int i = 0; i < ACL_CATEGORY_COUNT; i++) {
        if (bytes_is_word(name, names[i]))
            return (uint32_t)1 << i;
    }
    return 0;
}

/* Returns the ACL categories that all commands of a group have. */
static uint32_t categories_of_group(enum command_group group)
{
    switch (group) {
        DATA_TYPES(DATA_SKIP, CASE_OF_GROUP, DATA_SKIP)
    case GROUP_GENERIC:
        return ACL_KEYSPACE;
    case GROUP_PUBSUB:
        return ACL_PUBSUB;
    case GROUP_TRANSACTIONS:
        return ACL_TRANSACTION;
    case GROUP_CONNECTION:
        return ACL_CONNECTION;
    case GROUP_SCRIPTING:
        return ACL_SCRIPTING;
    case GROUP_SERVER:
    case GROUP_CLUSTER:
    case GROUP_SENTINEL:
        return 0;
    }
    UNREACHABLE();
}

/* Returns the ACL categories that follow from the flags of a command (enum command_flag). */
static uint32_t categories_of_flags(uint32_t flags)
{
    uint32_t categories = (flags & CMD_FAST) != 0 ? ACL_FAST : ACL_SLOW;
    if ((flags & CMD_WRITE) != 0)
        categories |= ACL_WRITE;
    if ((flags & CMD_READONLY) != 0)
        categories |= ACL_READ;
    if ((flags & CMD_ADMIN) != 0)
        categories |= ACL_ADMIN | ACL_DANGEROUS;
    if ((flags & CMD_PUBSUB) != 0)
        categories |= ACL_PUBSUB;
    if ((flags & CMD_BLOCKING) != 0)
        categories |= ACL_BLOCKING;
    return categories;
}

/* Parses the next category of acl_extra, which looks like "@a -@b". *is_removed becomes true for
 * "-@b". Returns false at the end of the text. */
static bool parse_extra_category(const char **rest, uint32_t *category, bool *is_removed)
{
    while (**rest == ' ')
        (*rest)++;
    if (**rest == '\0')
        return false;
    *is_removed = **rest == '-';
    if (*is_removed)
        (*rest)++;
    ASSERT(**rest == '@');
    const char *name = *rest + 1;
    size_t size = strcspn(name, " ");
    *category = acl_category_find(bytes_of(name, size));
    ASSERT(*category != 0);
    *rest = name + size;
    return true;
}

uint32_t acl_command_categories(const struct command *command)
{
    uint32_t categories = categories_of_flags(command->flags);
    if (command->function != NULL || command->subcommands == NULL)
        categories |= categories_of_group(command->group);
    if (command->group == GROUP_SCRIPTING)
        categories &= ~(uint32_t)ACL_READ;
    const char *rest = command->acl_extra == NULL ? "" : command->acl_extra;
    uint32_t category;
    bool is_removed;
    while (parse_extra_category(&rest, &category, &is_removed))
        categories = is_removed ? categories & ~category : categories | category;
    return categories;
}
