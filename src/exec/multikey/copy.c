/* The rule "copy": the command runs in scratch memory, with the complete values of the keys that it
 * reads and the heads of the others. The changed keys are then replaced in their shards. */
#include "base/util/number.h"
#include "exec/multikey/multikey.h"
#include "exec/multikey/rules.h"
#include "exec/multikey/scratch.h"
#include "exec/multikey/relocation.h"

bool multikey_copy_sources(struct multikey *multikey)
{
    struct scratch scratch;
    scratch_init(&scratch, multikey);
    for (int i = 0; i < multikey->key_count; i++) {
        bool is_read = (multikey->keys[i].flags & KEY_ACCESS) != 0;
        scratch_add_key(&scratch,
                        scratch_need_of(multikey, i, is_read ? EXCERPT_WHOLE : EXCERPT_HEAD));
    }
    scratch.keeps_changes = true;
    bool continues = scratch_fetch(&scratch) && scratch_run(&scratch) && scratch_report(&scratch) &&
                     scratch_write_back(&scratch);
    scratch_fini(&scratch);
    return continues;
}

/* ---- RENAME and COPY ---- */

/* The command decides with the head of a large source, which is read only if the target changes. */
static bool copy_to_target(struct multikey *multikey, int target_database, bool relocates)
{
    struct scratch scratch;
    struct scratch_need need = scratch_need_of(multikey, 1, EXCERPT_HEAD);
    need.database = target_database;
    scratch_init(&scratch, multikey);
    const struct scratch_key *source = scratch_add_key(
        &scratch, scratch_need_of(multikey, 0, relocates ? EXCERPT_AT_HAND : EXCERPT_SMALL));
    const struct scratch_key *target = scratch_add_key(&scratch, need);
    bool continues = scratch_fetch(&scratch);
    scratch.keeps_changes = true;
    scratch.copied_type = source->excerpt.type;
    continues = continues && scratch_run(&scratch) && scratch_report(&scratch);
    if (!target->is_changed || source->excerpt.is_whole)
        continues = continues && scratch_write_back(&scratch);
    else if (relocates)
        continues = continues && relocation_run(multikey);
    else
        continues = continues && scratch_write_back_copy(&scratch, source);
    scratch_fini(&scratch);
    return continues;
}

bool multikey_rename(struct multikey *multikey)
{
    return copy_to_target(multikey, multikey->c->database, relocation_is_possible(multikey));
}

/* Returns the database of the destination. If an option is invalid, the result does not matter. */
static int find_database_of_copy(const struct call *c)
{
    int database = c->database;
    int64_t number;
    for (int at = 3; at + 1 < c->argc; at++) {
        if (call_is_word(c, at, "db") && number_parse_i64(c->argv[++at], &number) && number >= 0 &&
            number < c->env->databases)
            database = (int)number;
    }
    return database;
}

bool multikey_copy_command(struct multikey *multikey)
{
    return copy_to_target(multikey, find_database_of_copy(multikey->c), false);
}

/* ---- SORT ---- */

/* Returns the text after the first "->" that follows the star of a pattern, which may be empty. */
static struct bytes field_of_pattern(struct bytes pattern)
{
    const uint8_t *star = pattern.size == 0 ? NULL : memchr(pattern.data, '*', pattern.size);
    const uint8_t *end = pattern.data + pattern.size;
    const uint8_t *arrow = star == NULL ? NULL : memmem(star, (size_t)(end - star), "->", 2);
    return arrow == NULL ? bytes_of(NULL, 0) : bytes_of(arrow + 2, (size_t)(end - arrow - 2));
}

/* Returns what the patterns need of each key that they name. */
static struct scratch_need find_need_of_patterns(const struct multikey *multikey)
{
    const struct call *c = multikey->c;
    struct bytes *fields = txn_allocate(multikey->txn, (size_t)c->argc * sizeof(*fields));
    struct scratch_need need = {
        .database = c->database, .kind = EXCERPT_FIELDS, .arguments = fields};
    for (int at = c->command->options_at, option;
         (option = multikey_next_option(c->command, c->argv, c->argc, &at)) != 0;) {
        fields[need.argument_count] = field_of_pattern(c->argv[option + 1]);
        need.argument_count += fields[need.argument_count].size > 0;
    }
    return need;
}

/* A run reports the keys that it misses, and the next run has them. The first run finds the keys of
 * BY, the second one those of GET within LIMIT, and the third one misses no new key. */
static bool fetch_keys_of_patterns(struct scratch *scratch, struct scratch_need need)
{
    for (bool has_added = true; has_added;) {
        if (!scratch_fetch(scratch) || !scratch_run(scratch) ||
            !scratch_add_missed_keys(scratch, need, &has_added))
            return false;
    }
    return true;
}

bool multikey_has_undeclared_keys(const struct command *command, const struct bytes *argv, int argc)
{
    if (!command_has_trait(command, TRAIT_KEY_PATTERNS))
        return false;
    for (int at = command->options_at, option;
         (option = multikey_next_option(command, argv, argc, &at)) != 0;) {
        struct bytes value = argv[option + 1];
        if ((bytes_is_word(argv[option], "by") || bytes_is_word(argv[option], "get")) &&
            value.size > 0 && memchr(value.data, '*', value.size) != NULL)
            return true;
    }
    return false;
}

bool multikey_sort(struct multikey *multikey)
{
    const struct call *c = multikey->c;
    if (!multikey_has_undeclared_keys(c->command, c->argv, c->argc))
        return multikey_store_result(multikey);
    struct scratch scratch;
    struct scratch_need need = find_need_of_patterns(multikey);
    scratch_init(&scratch, multikey);
    scratch.keeps_changes = true;
    scratch_add_key(&scratch, scratch_need_of(multikey, 0, EXCERPT_WHOLE));
    if (multikey->key_count > 1) { /* A pattern may name the destination, too. */
        struct scratch_need target = need;
        target.key = multikey_key(multikey, 1);
        target.is_exclusive = true;
        scratch_add_key(&scratch, target);
    }
    bool continues = fetch_keys_of_patterns(&scratch, need) && scratch_report(&scratch) &&
                     scratch_write_back(&scratch);
    scratch_fini(&scratch);
    return continues;
}
