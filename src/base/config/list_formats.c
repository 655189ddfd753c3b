/* Redis directives whose value is a list. The words are checked as in
 * Redis, so that Quoin reports the same mistakes in a file. */
#include "base/config/list_formats.h"

#include "base/util/number.h"

static bool are_save_points(const struct bytes *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        int64_t value;
        if (!number_parse_i64(words[i], &value) || value > INT32_MAX || value < (i % 2 == 0))
            return false;
    }
    return count % 2 == 0;
}

const struct config_list_format save_format = {
    .is_valid = are_save_points,
    .plain = " does not begin pairs of seconds and changes, such as: 3600 1",
    .reply = "Invalid save parameters",
    .is_cumulative = true,
};

/* The start checks the prefixes and the ranges (raft/membership/slot_setting.h). */
static bool are_key_groups(const struct bytes *words, size_t count)
{
    uint64_t number;
    for (size_t i = 1; i < count; i += 2) {
        if (!number_parse_u64(words[i], &number))
            return false;
    }
    return count % 2 == 0 || (count == 1 && bytes_equal(words[0], BYTES_LITERAL("none")));
}

const struct config_list_format key_groups_format = {
    .is_valid = are_key_groups,
    .plain = " does not begin up to 8 pairs of a prefix and a number of words, such as: bull: 2",
    .reply = "Invalid key groups",
    .is_cumulative = true,
};

/* `known` ends with NULL. */
static bool are_known_words(const struct bytes *words, size_t count, const char *const *known)
{
    for (size_t i = 0; i < count; i++) {
        const char *const *at = known;
        while (*at != NULL && !bytes_is_word(words[i], *at))
            at++;
        if (*at == NULL)
            return false;
    }
    return count > 0;
}

static bool are_slot_stats(const struct bytes *words, size_t count)
{
    return are_known_words(words, count, (const char *[]){"yes", "no", "cpu", "net", "mem", NULL});
}

#define SLOT_STATS_WORDS "no, yes, cpu, net, mem"

const struct config_list_format slot_stats_format = {
    .is_valid = are_slot_stats,
    .plain = " is not one of: " SLOT_STATS_WORDS,
    .reply = "argument(s) must be one of the following: " SLOT_STATS_WORDS,
};

static bool are_shutdown_words(const struct bytes *words, size_t count)
{
    static const char *const known[] = {"default", "save", "nosave",   "now",
                                        "force",   "safe", "failover", NULL};
    bool saves = false, saves_not = false;
    for (size_t i = 0; i < count; i++) {
        saves |= bytes_is_word(words[i], "save");
        saves_not |= bytes_is_word(words[i], "nosave");
    }
    return are_known_words(words, count, known) && !(saves && saves_not);
}

#define SHUTDOWN_WORDS "default, save, nosave, now, force, safe, failover"

const struct config_list_format shutdown_format = {
    .is_valid = are_shutdown_words,
    .plain = " is not one of: " SHUTDOWN_WORDS,
    .reply = "argument(s) must be one of the following: " SHUTDOWN_WORDS,
};

static bool are_percentiles(const struct bytes *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        double value;
        if (!number_parse_double(words[i], &value) || !(value >= 0 && value <= 100))
            return false;
    }
    return true;
}

const struct config_list_format percentiles_format = {
    .is_valid = are_percentiles,
    .plain = " is not a list of numbers from 0 to 100",
    .reply = "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]",
};

static bool are_oom_scores(const struct bytes *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        int64_t value;
        if (!number_parse_i64(words[i], &value) || value < -2000 || value > 2000)
            return false;
    }
    return count == 3;
}

const struct config_list_format oom_scores_format = {
    .is_valid = are_oom_scores,
    .plain = " is not a list of three numbers from -2000 to 2000",
    .reply = "Invalid oom-score-adj-values, elements must be between -2000 and 2000.",
};

static bool is_master_address(const struct bytes *words, size_t count)
{
    enum { HOST_MAX = 255 };
    uint64_t port;
    if (count != 2 || (bytes_is_word(words[0], "no") && bytes_is_word(words[1], "one")))
        return count == 0 || count == 2;
    for (size_t i = 0; i < words[0].size; i++) {
        if (words[0].data[i] <= ' ')
            return false;
    }
    return words[0].size > 0 && words[0].size <= HOST_MAX && number_parse_u64(words[1], &port) &&
           port > 0 && port <= UINT16_MAX;
}

const struct config_list_format replicaof_format = {
    .is_valid = is_master_address,
    .plain = " does not begin a host and a port, such as: 10.0.0.1 6379",
    .reply = "Invalid master port",
};
