#include "commands/acl/versions.h"

#include "base/util/version.h"

/* All commands and categories that VERSION_OLDEST lacks. A name includes its subcommands. */
static const struct acl_new_command new_commands[] = {
    {"hotkeys", VERSION_0_2},
    {"observe", VERSION_0_2},
    {"accesskey", VERSION_0_3},
    {"sqs", VERSION_0_3},
    {"@sqs", VERSION_0_3},
    {"observe|conflicts", VERSION_0_4},
    {"observe|keyshard", VERSION_0_4},
};

/* The description has rules in lower case, such as " +get -config|set". */
static bool names_command(const struct acl_selector *selector, const char *name)
{
    struct bytes rules = buf_bytes(&selector->rules);
    size_t size = strlen(name);
    for (size_t at = 2; at + size <= rules.size; at++) {
        uint8_t next = at + size == rules.size ? ' ' : rules.data[at + size];
        if (rules.data[at - 2] == ' ' && memcmp(rules.data + at, name, size) == 0 &&
            (next == ' ' || next == '|'))
            return true;
    }
    return false;
}

const struct acl_new_command *acl_find_newer_command(const struct acl_user *user, uint16_t version)
{
    for (size_t i = 0; i < COUNT_OF(new_commands); i++) {
        const struct acl_new_command *command = &new_commands[i];
        for (size_t at = 0; at < user->selector_count && command->version > version; at++) {
            if (names_command(&user->selectors[at], command->name))
                return command;
        }
    }
    return NULL;
}
