/* The functions that the rules share. They call no rule. */
#include "exec/multikey/rules.h"

#include "base/resp/resp_reader.h"
#include "base/util/number.h"

struct bytes spread_command_name(const struct call *c)
{
    const char *name = c->command->name;
    return bytes_is_word(c->argv[0], name) ? c->argv[0] : bytes_of(name, strlen(name));
}

struct bytes *spread_copy_arguments(const struct spread *spread, int count, int more)
{
    struct bytes *argv = txn_allocate(spread->txn, (size_t)(count + more) * sizeof(*argv));
    memcpy(argv, spread->c->argv, (size_t)count * sizeof(*argv));
    argv[0] = spread_command_name(spread->c);
    return argv;
}

struct txn_call spread_make_call(const struct spread *spread, struct bytes key, uint8_t flags,
                                 const struct bytes *argv, int argc)
{
    struct bytes *copy = txn_allocate(spread->txn, (size_t)argc * sizeof(*copy));
    memcpy(copy, argv, (size_t)argc * sizeof(*copy));
    return (struct txn_call){.shard = txn_shard_of_key(spread->txn, key),
                             .database = (uint8_t)spread->c->database,
                             .flags = flags,
                             .argv = copy,
                             .argc = argc};
}

struct bytes spread_format_number(const struct spread *spread, int64_t number)
{
    char *text = txn_allocate(spread->txn, NUMBER_INTEGER_SIZE_MAX);
    return bytes_of(text, number_format_i64(text, number));
}

bool spread_execute_checked(const struct spread *spread, struct txn_call *calls, size_t count)
{
    if (count > 0 && !txn_execute(spread->txn, calls, count))
        return false;
    for (size_t i = 0; i < count; i++) {
        if ((calls[i].result.flags & TXN_RESULT_FAILED) == 0)
            continue;
        struct bytes error = resp_error_text(calls[i].result.reply);
        if (error.size == 0)
            return spread_fail_bad_reply(spread);
        txn_fail(spread->txn, error);
        return false;
    }
    return true;
}

bool spread_fail_bad_reply(const struct spread *spread)
{
    txn_fail(spread->txn,
             BYTES_LITERAL("ERR the leader of another shard has sent an invalid result"));
    return false;
}

int spread_next_option(const struct command *command, const struct bytes *argv, int argc, int *at)
{
    for (; *at < argc; ++*at) {
        const struct key_option *option = command->key_options;
        while (option->word != NULL && !bytes_is_word(argv[*at], option->word))
            option++;
        if (option->word == NULL)
            continue;
        int position = *at;
        *at = option->value_count == 0 ? argc : position + 1 + option->value_count;
        return option->value_count > 0 && *at <= argc ? position : 0;
    }
    return 0;
}
