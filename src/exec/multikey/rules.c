/* The functions that the rules share. They call no rule. */
#include "exec/multikey/rules.h"

#include "base/resp/resp_reader.h"
#include "base/util/number.h"

struct bytes multikey_command_name(const struct call *c)
{
    const char *name = c->command->name;
    return bytes_is_word(c->argv[0], name) ? c->argv[0] : bytes_of(name, strlen(name));
}

struct bytes *multikey_copy_arguments(const struct multikey *multikey, int count, int more)
{
    struct bytes *argv = txn_allocate(multikey->txn, (size_t)(count + more) * sizeof(*argv));
    memcpy(argv, multikey->c->argv, (size_t)count * sizeof(*argv));
    argv[0] = multikey_command_name(multikey->c);
    return argv;
}

struct txn_call multikey_make_call(const struct multikey *multikey, struct bytes key, uint8_t flags,
                                   const struct bytes *argv, int argc)
{
    struct bytes *copy = txn_allocate(multikey->txn, (size_t)argc * sizeof(*copy));
    memcpy(copy, argv, (size_t)argc * sizeof(*copy));
    return (struct txn_call){.shard = txn_shard_of_key(multikey->txn, key),
                             .database = (uint16_t)multikey->c->database,
                             .flags = flags,
                             .argv = copy,
                             .argc = argc};
}

struct bytes multikey_format_number(const struct multikey *multikey, int64_t number)
{
    char *text = txn_allocate(multikey->txn, NUMBER_INTEGER_SIZE_MAX);
    return bytes_of(text, number_format_i64(text, number));
}

uint64_t multikey_cost_of_arguments(const struct bytes *arguments, int count)
{
    enum { COPIES = 4 }; /* measured at the peak, with all shards on one node */
    uint64_t size = 0;
    for (int i = 0; i < count; i++)
        size += sizeof(*arguments) + arguments[i].size;
    return COPIES * size;
}

bool multikey_execute_checked(const struct multikey *multikey, struct txn_call *calls, size_t count)
{
    if (count > 0 && !txn_execute(multikey->txn, calls, count))
        return false;
    for (size_t i = 0; i < count; i++) {
        if ((calls[i].result.flags & TXN_RESULT_FAILED) == 0)
            continue;
        struct bytes error = resp_error_text(calls[i].result.reply);
        if (error.size == 0)
            return multikey_fail_bad_reply(multikey);
        txn_fail(multikey->txn, error);
        return false;
    }
    return true;
}

bool multikey_pass_error(const struct multikey *multikey, const struct txn_call *calls,
                         size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if ((calls[i].result.flags & TXN_RESULT_FAILED) != 0) {
            txn_pass_reply(multikey->c, &calls[i].result);
            return true;
        }
    }
    return false;
}

bool multikey_fail_bad_reply(const struct multikey *multikey)
{
    txn_fail(multikey->txn,
             BYTES_LITERAL("ERR the leader of another shard has sent an invalid result"));
    return false;
}

int multikey_next_option(const struct command *command, const struct bytes *argv, int argc, int *at)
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
