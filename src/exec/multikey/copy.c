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

static bool is_pattern(struct bytes text)
{
    return text.size > 0 && memchr(text.data, '*', text.size) != NULL;
}

/* Returns how many elements the LIMIT at this argument reaches, or 0 for all. */
static uint64_t find_end_of_limit(const struct call *c, int at)
{
    int64_t offset, count;
    if (!number_parse_i64(c->argv[at + 1], &offset) || !number_parse_i64(c->argv[at + 2], &count) ||
        count < 0 || count > UINT32_MAX || offset > UINT32_MAX)
        return 0;
    return count == 0 ? 1 : (uint64_t)(count + (offset > 0 ? offset : 0));
}

/* Returns how many elements of which end the command uses, or 0 for all. Without sorting, it uses
 * no element of a list or a sorted set beyond its LIMIT. Invalid options give any result. */
static uint64_t find_used_part(const struct call *c, enum excerpt_kind *end)
{
    bool is_unsorted = false;
    uint64_t count = 0;
    *end = EXCERPT_FIRST;
    for (int at = 2; at < c->argc; at++) {
        if (call_is_word(c, at, "asc") || call_is_word(c, at, "desc")) {
            *end = call_is_word(c, at, "asc") ? EXCERPT_FIRST : EXCERPT_LAST;
        } else if (call_is_word(c, at, "limit") && at + 2 < c->argc) {
            count = find_end_of_limit(c, at);
            at += 2;
        } else if (!call_is_word(c, at, "alpha") && ++at < c->argc) { /* BY, GET or STORE */
            is_unsorted |= call_is_word(c, at - 1, "by") && !is_pattern(c->argv[at]);
        }
    }
    return is_unsorted ? count : 0;
}

/* A part needs a copy in the shard of the source, so only a small part is cheaper than the whole.
 */
static bool request_source(struct scratch *scratch, struct scratch_key *source)
{
    enum excerpt_kind end;
    uint64_t count = find_used_part(scratch->multikey->c, &end);
    const struct excerpt *excerpt = &source->excerpt;
    if (count == 0)
        return true;
    scratch_request_again(source, EXCERPT_SMALL, NULL, 0);
    if (!scratch_fetch(scratch))
        return false;
    if (excerpt->is_whole || excerpt->type == TYPE_NONE)
        return true;
    if (excerpt->type == TYPE_SET || count > excerpt->count / 2)
        scratch_request_again(source, EXCERPT_WHOLE, NULL, 0);
    else
        scratch_request_part(scratch, source, end, count);
    return true;
}

bool multikey_has_undeclared_keys(const struct command *command, const struct bytes *argv, int argc)
{
    if (!command_has_trait(command, TRAIT_KEY_PATTERNS))
        return false;
    for (int at = command->options_at, option;
         (option = multikey_next_option(command, argv, argc, &at)) != 0;) {
        if ((bytes_is_word(argv[option], "by") || bytes_is_word(argv[option], "get")) &&
            is_pattern(argv[option + 1]))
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
    struct scratch_key *source =
        scratch_add_key(&scratch, scratch_need_of(multikey, 0, EXCERPT_WHOLE));
    if (multikey->key_count > 1) { /* A pattern may name the destination, too. */
        struct scratch_need target = need;
        target.key = multikey_key(multikey, 1);
        target.is_exclusive = true;
        scratch_add_key(&scratch, target);
    }
    bool continues = request_source(&scratch, source) && fetch_keys_of_patterns(&scratch, need) &&
                     scratch_report(&scratch) && scratch_write_back(&scratch);
    scratch_fini(&scratch);
    return continues;
}
