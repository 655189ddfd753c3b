#include "commands/acl/selector.h"

#include <ctype.h>

#include "base/util/assert.h"
#include "base/util/glob.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "commands/core/acl_category.h"
#include "commands/core/foreign_names.h"
#include "commands/core/service.h"

const char *acl_err_text(enum acl_err err)
{
    switch (err) {
    case ACL_OK:
        return "";
    case ACL_BAD_SYNTAX:
        return "Syntax error";
    case ACL_NO_SUCH_COMMAND:
        return "Unknown command or category name in ACL";
    case ACL_KEYS_ARE_ALL:
        return "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does "
               "not have any effect. Try 'resetkeys' to start with an empty list of patterns";
    case ACL_CHANNELS_ARE_ALL:
        return "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and "
               "does not have any effect. Try 'resetchannels' to start with an empty list of "
               "channels";
    case ACL_NO_SUCH_PASSWORD:
        return "The password you are trying to remove from the user does not exist";
    case ACL_BAD_HASH:
        return "The password hash must be exactly 64 characters and contain only lowercase "
               "hexadecimal characters";
    case ACL_ARGUMENT_OF_SUBCOMMAND:
        return "Allowing first-arg of a subcommand is not supported";
    case ACL_DATABASE_RULE:
        return "Limiting a user to some databases is not supported";
    }
    UNREACHABLE();
}

/* ---- creating and freeing selectors ---- */

static size_t command_set_size(const struct acl_catalogue *catalogue)
{
    return (acl_command_count(catalogue) / 64 + 1) * sizeof(uint64_t);
}

void acl_selector_init(struct acl_selector *selector, const struct acl_catalogue *catalogue)
{
    *selector = (struct acl_selector){.commands = mem_zero(command_set_size(catalogue))};
}

static void remove_all_patterns(struct acl_patterns *patterns)
{
    for (size_t i = 0; i < patterns->count; i++)
        buf_free(&patterns->at[i].text);
    mem_free(patterns->at);
    mem_free(patterns->places);
    *patterns = (struct acl_patterns){0};
}

static void clear_allowed_first_arguments(struct acl_selector *selector)
{
    for (size_t i = 0; i < selector->first_argument_count; i++)
        buf_free(&selector->first_arguments[i].text);
    mem_free(selector->first_arguments);
    selector->first_arguments = NULL;
    selector->first_argument_count = 0;
}

void acl_selector_fini(struct acl_selector *selector)
{
    remove_all_patterns(&selector->keys);
    remove_all_patterns(&selector->channels);
    clear_allowed_first_arguments(selector);
    buf_free(&selector->rules);
    mem_free(selector->commands);
    *selector = (struct acl_selector){0};
}

/* ---- rules for commands ---- */

static bool is_command_permitted(const struct acl_selector *selector, uint32_t id)
{
    return selector->has_all_commands || (selector->commands[id / 64] >> (id % 64) & 1) != 0;
}

static void set_command_permission(struct acl_selector *selector,
                                   const struct acl_catalogue *catalogue,
                                   const struct command *command, bool is_permitted)
{
    uint32_t id = acl_command_id(catalogue, command);
    uint64_t bit = (uint64_t)1 << (id % 64);
    if (is_permitted)
        selector->commands[id / 64] |= bit;
    else
        selector->commands[id / 64] &= ~bit;
    size_t kept = 0;
    for (size_t i = 0; i < selector->first_argument_count; i++) {
        struct acl_first_argument *argument = &selector->first_arguments[i];
        if (argument->command == id)
            buf_free(&argument->text);
        else
            selector->first_arguments[kept++] = *argument;
    }
    selector->first_argument_count = kept;
}

static void set_permission_with_subcommands(struct acl_selector *selector,
                                            const struct acl_catalogue *catalogue,
                                            const struct command *command, bool is_permitted)
{
    set_command_permission(selector, catalogue, command, is_permitted);
    const struct command *sub = command->subcommands;
    for (; sub != NULL && sub->name != NULL; sub++)
        set_command_permission(selector, catalogue, sub, is_permitted);
}

/* Stores the permission for all commands as one bit for each command. Needed when a selector that
 * permits all commands loses one of them. */
static void store_permissions_as_bits(struct acl_selector *selector,
                                      const struct acl_catalogue *catalogue)
{
    if (!selector->has_all_commands)
        return;
    memset(selector->commands, 0xff, command_set_size(catalogue));
    selector->has_all_commands = false;
}

static void set_all_permissions(struct acl_selector *selector,
                                const struct acl_catalogue *catalogue, bool is_permitted)
{
    memset(selector->commands, 0, command_set_size(catalogue));
    clear_allowed_first_arguments(selector);
    selector->has_all_commands = selector->begins_with_all = is_permitted;
    buf_free(&selector->rules);
}

/* Returns whether a rule such as "+get" or "-config|get" concerns the command `name` or one of its
 * subcommands. */
static bool rule_concerns_command(const uint8_t *rule, size_t size, struct bytes name)
{
    return size > name.size && memcmp(rule + 1, name.data, name.size) == 0 &&
           (size == name.size + 1 || rule[name.size + 1] == '|');
}

/* Adds a rule to the description of the selector. The description keeps all rules as they were
 * given, except for earlier rules that the new one replaces. */
static void record_rule(struct acl_selector *selector, char sign, struct bytes name)
{
    struct buf lower = {0}, rules = {0};
    for (size_t i = 0; i < name.size; i++)
        buf_append_u8(&lower, (uint8_t)tolower(name.data[i]));
    const uint8_t *at = selector->rules.data;
    const uint8_t *end = at == NULL ? NULL : at + selector->rules.size;
    while (at < end) { /* A space precedes each rule. */
        const uint8_t *next = memchr(at + 1, ' ', (size_t)(end - at - 1));
        size_t size = (size_t)((next == NULL ? end : next) - at);
        if (!rule_concerns_command(at + 1, size - 1, buf_bytes(&lower)))
            buf_append(&rules, bytes_of(at, size));
        at += size;
    }
    buf_append_u8(&rules, ' ');
    buf_append_u8(&rules, (uint8_t)sign);
    buf_append(&rules, buf_bytes(&lower));
    buf_free(&lower);
    buf_free(&selector->rules);
    selector->rules = rules;
}

static enum acl_err apply_category_rule(struct acl_selector *selector,
                                        const struct acl_catalogue *catalogue, struct bytes name,
                                        bool is_permitted)
{
    if (bytes_is_word(name, "all")) {
        set_all_permissions(selector, catalogue, is_permitted);
        return ACL_OK;
    }
    uint32_t category = acl_category_find(name);
    if (category == 0)
        return ACL_NO_SUCH_COMMAND;
    if (!is_permitted)
        store_permissions_as_bits(selector, catalogue);
    for (uint32_t id = 0; id < acl_command_count(catalogue); id++) {
        const struct command *command = acl_command_at(catalogue, id);
        if ((acl_command_categories(command) & category) != 0)
            set_command_permission(selector, catalogue, command, is_permitted);
    }
    return ACL_OK;
}

static enum acl_err allow_first_argument(struct acl_selector *selector,
                                         const struct acl_catalogue *catalogue, struct bytes name)
{
    const uint8_t *bar = memchr(name.data, '|', name.size);
    size_t size = (size_t)(bar - name.data);
    const struct command *container;
    struct bytes argument = bytes_of(bar + 1, name.size - size - 1);
    const struct command *command =
        acl_find_command(catalogue, bytes_of(name.data, size), &container);
    if (argument.size == 0)
        return ACL_BAD_SYNTAX;
    const uint8_t *second = memchr(argument.data, '|', argument.size);
    if (second != NULL &&
        acl_find_command(catalogue, bytes_of(name.data, (size_t)(second - name.data)),
                         &container) != NULL)
        return ACL_ARGUMENT_OF_SUBCOMMAND;
    if (command == NULL || command->subcommands != NULL || second != NULL)
        return ACL_NO_SUCH_COMMAND;
    size_t count = selector->first_argument_count;
    selector->first_arguments =
        mem_realloc(selector->first_arguments, (count + 1) * sizeof(*selector->first_arguments));
    struct acl_first_argument *added = &selector->first_arguments[count];
    *added = (struct acl_first_argument){.command = acl_command_id(catalogue, command)};
    buf_append(&added->text, argument);
    selector->first_argument_count++;
    return ACL_OK;
}

static enum acl_err apply_command_rule(struct acl_selector *selector,
                                       const struct acl_catalogue *catalogue, struct bytes rule)
{
    bool is_permitted = rule.data[0] == '+';
    struct bytes name = bytes_of(rule.data + 1, rule.size - 1);
    enum acl_err err = ACL_OK;
    if (command_is_foreign(name)) {
        record_rule(selector, (char)rule.data[0], name);
        return ACL_OK;
    }
    if (name.size > 0 && name.data[0] == '@') {
        struct bytes category = bytes_of(name.data + 1, name.size - 1);
        err = apply_category_rule(selector, catalogue, category, is_permitted);
        if (err != ACL_OK || bytes_is_word(category, "all"))
            return err;
        record_rule(selector, (char)rule.data[0], name);
        return ACL_OK;
    }
    const struct command *container;
    const struct command *command = acl_find_command(catalogue, name, &container);
    bool has_bar = name.size > 0 && memchr(name.data, '|', name.size) != NULL;
    if (command == NULL && has_bar && is_permitted)
        err = allow_first_argument(selector, catalogue, name);
    else if (command == NULL)
        err = ACL_NO_SUCH_COMMAND;
    if (err != ACL_OK)
        return err;
    if (!is_permitted)
        store_permissions_as_bits(selector, catalogue);
    if (command != NULL)
        set_permission_with_subcommands(selector, catalogue, command, is_permitted);
    record_rule(selector, (char)rule.data[0], name);
    return ACL_OK;
}

/* ---- rules for keys and channels ---- */

static bool has_blank(struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (isspace(text.data[i]) || text.data[i] == 0)
            return true;
    }
    return false;
}

/* Returns the place of the pattern with this text, or the free place for it. */
static size_t *find_place(const struct acl_patterns *patterns, struct bytes text)
{
    for (uint64_t hash = hash_bytes(text, 0);; hash++) {
        size_t *place = &patterns->places[hash & (2 * patterns->capacity - 1)];
        if (*place == 0 || bytes_equal(buf_bytes(&patterns->at[*place - 1].text), text))
            return place;
    }
}

static void grow_patterns(struct acl_patterns *patterns)
{
    patterns->capacity = patterns->capacity == 0 ? 1 : 2 * patterns->capacity;
    patterns->at = mem_realloc(patterns->at, patterns->capacity * sizeof(*patterns->at));
    mem_free(patterns->places);
    patterns->places = mem_zero(2 * patterns->capacity * sizeof(*patterns->places));
    for (size_t i = 0; i < patterns->count; i++)
        *find_place(patterns, buf_bytes(&patterns->at[i].text)) = i + 1;
}

static void add_pattern(struct acl_patterns *patterns, struct bytes text, uint8_t permissions)
{
    if (patterns->count == patterns->capacity)
        grow_patterns(patterns);
    size_t *place = find_place(patterns, text);
    if (*place == 0) {
        patterns->at[patterns->count] = (struct acl_pattern){0};
        buf_append(&patterns->at[patterns->count].text, text);
        *place = ++patterns->count;
    }
    patterns->at[*place - 1].permissions |= permissions;
}

/* Parses a rule such as "%RW~pattern". "~pattern" permits reading and writing. Returns false if the
 * permissions are malformed. */
static bool parse_key_rule(struct bytes rule, uint8_t *permissions, struct bytes *pattern)
{
    *permissions = ACL_PERMISSION_READ | ACL_PERMISSION_WRITE;
    *pattern = bytes_of(rule.data + 1, rule.size - 1);
    if (rule.data[0] == '~')
        return true;
    *permissions = 0;
    size_t at = 1;
    for (; at < rule.size && rule.data[at] != '~'; at++) {
        int letter = toupper(rule.data[at]);
        uint8_t one = letter == 'R'   ? ACL_PERMISSION_READ
                      : letter == 'W' ? ACL_PERMISSION_WRITE
                                      : 0;
        if (one == 0 || (*permissions & one) != 0)
            return false;
        *permissions |= one;
    }
    at += at < rule.size;
    *pattern = bytes_of(rule.data + at, rule.size - at);
    return *permissions != 0;
}

static enum acl_err apply_key_rule(struct acl_selector *selector, struct bytes rule)
{
    uint8_t permissions;
    struct bytes pattern;
    if (selector->has_all_keys)
        return ACL_KEYS_ARE_ALL;
    if (!parse_key_rule(rule, &permissions, &pattern) || has_blank(pattern))
        return ACL_BAD_SYNTAX;
    add_pattern(&selector->keys, pattern, permissions);
    return ACL_OK;
}

static enum acl_err apply_channel_rule(struct acl_selector *selector, struct bytes rule)
{
    struct bytes pattern = bytes_of(rule.data + 1, rule.size - 1);
    if (selector->has_all_channels)
        return ACL_CHANNELS_ARE_ALL;
    if (has_blank(pattern))
        return ACL_BAD_SYNTAX;
    add_pattern(&selector->channels, pattern, 0);
    return ACL_OK;
}

enum acl_err acl_selector_apply_rule(struct acl_selector *selector,
                                     const struct acl_catalogue *catalogue, struct bytes rule)
{
    /* Valkey 9.1 has rules for databases. Here, each user may use all of them. */
    if (rule.size == 0 || bytes_is_word(rule, "alldbs"))
        return ACL_OK;
    if (bytes_is_word(rule, "resetdbs") || bytes_start_with(rule, BYTES_LITERAL("db=")))
        return ACL_DATABASE_RULE;
    bool is_reset = bytes_is_word(rule, "resetkeys");
    if (is_reset || bytes_is_word(rule, "allkeys") || bytes_equal(rule, BYTES_LITERAL("~*"))) {
        remove_all_patterns(&selector->keys);
        selector->has_all_keys = !is_reset;
        return ACL_OK;
    }
    is_reset = bytes_is_word(rule, "resetchannels");
    if (is_reset || bytes_is_word(rule, "allchannels") || bytes_equal(rule, BYTES_LITERAL("&*"))) {
        remove_all_patterns(&selector->channels);
        selector->has_all_channels = !is_reset;
        return ACL_OK;
    }
    bool is_all = bytes_is_word(rule, "allcommands");
    if (is_all || bytes_is_word(rule, "nocommands")) {
        set_all_permissions(selector, catalogue, is_all);
        return ACL_OK;
    }
    switch (rule.data[0]) {
    case '+':
    case '-':
        return apply_command_rule(selector, catalogue, rule);
    case '~':
    case '%':
        return apply_key_rule(selector, rule);
    case '&':
        return apply_channel_rule(selector, rule);
    default:
        return ACL_BAD_SYNTAX;
    }
}

/* ---- describing the rules ---- */

void acl_selector_append_commands(const struct acl_selector *selector, struct buf *out)
{
    buf_append_string(out, selector->begins_with_all ? "+@all" : "-@all");
    buf_append(out, buf_bytes(&selector->rules));
}

static void append_key_patterns(const struct acl_selector *selector, bool is_exact, struct buf *out)
{
    const char *const signs[] = {"", "%R~", "%W~", is_exact ? "%RW~" : "~"};
    if (selector->has_all_keys)
        buf_append_string(out, "~*");
    for (size_t i = 0; i < selector->keys.count; i++) {
        buf_append_string(out, i > 0 ? " " : "");
        buf_append_string(out, signs[selector->keys.at[i].permissions]);
        buf_append(out, buf_bytes(&selector->keys.at[i].text));
    }
}

void acl_selector_append_keys(const struct acl_selector *selector, struct buf *out)
{
    append_key_patterns(selector, false, out);
}

void acl_selector_append_channels(const struct acl_selector *selector, struct buf *out)
{
    if (selector->has_all_channels)
        buf_append_string(out, "&*");
    for (size_t i = 0; i < selector->channels.count; i++) {
        buf_append_string(out, i > 0 ? " &" : "&");
        buf_append(out, buf_bytes(&selector->channels.at[i].text));
    }
}

void acl_selector_append_rules(const struct acl_selector *selector, bool is_exact, struct buf *out)
{
    append_key_patterns(selector, is_exact, out);
    if (selector->has_all_keys || selector->keys.count > 0)
        buf_append_u8(out, ' ');
    if (!selector->has_all_channels)
        buf_append_string(out, "resetchannels ");
    acl_selector_append_channels(selector, out);
    if (selector->has_all_channels || selector->channels.count > 0)
        buf_append_u8(out, ' ');
    acl_selector_append_commands(selector, out);
}

/* ---- checking requests ---- */

static bool permits_command(const struct acl_selector *selector,
                            const struct acl_catalogue *catalogue,
                            const struct acl_request *request)
{
    if (selector->has_all_commands || (request->command->flags & CMD_NO_AUTH) != 0)
        return true;
    uint32_t id = acl_command_id(catalogue, request->command);
    if (is_command_permitted(selector, id))
        return true;
    for (size_t i = 0; i < selector->first_argument_count && request->argc > 1; i++) {
        const struct acl_first_argument *argument = &selector->first_arguments[i];
        if (argument->command == id &&
            bytes_equal_nocase(request->argv[1], buf_bytes(&argument->text)))
            return true;
    }
    return false;
}

static uint8_t needed_key_permissions(uint32_t key_flags)
{
    uint8_t needed = (key_flags & KEY_ACCESS) != 0 ? ACL_PERMISSION_READ : 0;
    if ((key_flags & (KEY_INSERT | KEY_DELETE | KEY_UPDATE)) != 0)
        needed |= ACL_PERMISSION_WRITE;
    return needed;
}

static bool permits_key(const struct acl_selector *selector, struct bytes key, uint32_t key_flags)
{
    uint8_t needed = needed_key_permissions(key_flags);
    for (size_t i = 0; i < selector->keys.count; i++) {
        const struct acl_pattern *pattern = &selector->keys.at[i];
        if ((pattern->permissions & needed) == needed &&
            glob_match(buf_bytes(&pattern->text), key, false) &&
            ((key_flags & KEY_PREFIX) == 0 || glob_ends_with_star(buf_bytes(&pattern->text))))
            return true;
    }
    return false;
}

static bool names_resource(const struct command *command)
{
    return command_is_service(command) && !command->service->checks_permissions;
}

/* Returns the position of the first key for which the selector has no permission, or 0 if there is
 * none. */
static int find_denied_key(const struct acl_selector *selector, const struct acl_request *request)
{
    struct command_key_list list;
    int denied = 0;
    if (selector->has_all_keys)
        return 0;
    command_key_list_init(&list, request->command, request->argv, request->argc);
    for (int i = 0; i < list.count && denied == 0; i++) {
        const struct command_key *key = &list.keys[i];
        bool is_checked = (key->flags & KEY_NOT_KEY) == 0 || names_resource(request->command);
        if (is_checked && !permits_key(selector, request->argv[key->position], key->flags))
            denied = key->position;
    }
    command_key_list_fini(&list);
    return denied;
}

bool acl_selector_permits_key(const struct acl_selector *selector,
                              const struct acl_catalogue *catalogue, const struct command *command,
                              struct bytes key, uint32_t key_flags)
{
    return permits_command(selector, catalogue, &(struct acl_request){.command = command}) &&
           (selector->has_all_keys || permits_key(selector, key, key_flags));
}

bool acl_selector_permits_reading(const struct acl_selector *selector, struct bytes key)
{
    return selector->has_all_keys || permits_key(selector, key, KEY_ACCESS);
}

bool acl_selector_permits_channel(const struct acl_selector *selector, struct bytes name,
                                  bool is_pattern)
{
    if (selector->has_all_channels)
        return true;
    for (size_t i = 0; i < selector->channels.count; i++) {
        struct bytes text = buf_bytes(&selector->channels.at[i].text);
        if (is_pattern ? bytes_equal(text, name) : glob_match(text, name, false))
            return true;
    }
    return false;
}

static int find_denied_channel(const struct acl_selector *selector,
                               const struct acl_request *request)
{
    const struct command *command = request->command;
    if (selector->has_all_channels ||
        !command_has_trait(command, TRAIT_CHANNEL | TRAIT_CHANNELS | TRAIT_CHANNEL_PATTERNS))
        return 0;
    bool is_pattern = command_has_trait(command, TRAIT_CHANNEL_PATTERNS);
    int end = command_has_trait(command, TRAIT_CHANNEL) ? 2 : request->argc;
    for (int at = 1; at < end; at++) {
        if (!acl_selector_permits_channel(selector, request->argv[at], is_pattern))
            return at;
    }
    return 0;
}

enum acl_denial acl_selector_check_request(const struct acl_selector *selector,
                                           const struct acl_catalogue *catalogue,
                                           const struct acl_request *request, int *position)
{
    *position = 0;
    if (!permits_command(selector, catalogue, request))
        return ACL_DENIED_COMMAND;
    *position = find_denied_key(selector, request);
    if (*position != 0)
        return ACL_DENIED_KEY;
    *position = find_denied_channel(selector, request);
    return *position != 0 ? ACL_DENIED_CHANNEL : ACL_PERMITTED;
}

bool acl_selector_permits_all_keys(const struct acl_selector *selector, uint8_t permissions)
{
    for (size_t i = 0; i < selector->keys.count; i++) {
        const struct acl_pattern *pattern = &selector->keys.at[i];
        if ((pattern->permissions & permissions) == permissions &&
            bytes_equal(buf_bytes(&pattern->text), BYTES_LITERAL("*")))
            return true;
    }
    return selector->has_all_keys;
}
