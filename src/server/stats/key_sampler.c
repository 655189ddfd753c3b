#include "server/stats/key_sampler.h"

#include "base/util/mem.h"
#include "commands/core/command.h"

/* The ratio is chosen again after each period, or earlier after twice as many samples. A key with
 * 1 % of the load gets at least 250 samples in a window, so its rate is right within about 6 %. */
enum { PERIOD_US = 100 * 1000, PERIOD_SAMPLES = 500 };

struct key_sampler *key_sampler_new(const struct slot_rules *slot_rules, uint64_t seed)
{
    struct key_sampler *sampler = mem_zero(sizeof(*sampler));
    sampler->slot_rules = slot_rules;
    sampler->prng = prng_init(seed);
    return sampler;
}

void key_sampler_free(struct key_sampler *sampler)
{
    if (sampler == NULL)
        return;
    top_keys_free(sampler->top);
    mem_free(sampler);
}

/* The distance is random, because a client may repeat a sequence of commands. */
static void choose_next_sample(struct key_sampler *sampler)
{
    sampler->countdown = prng_between(&sampler->prng, 1, 2 * sampler->ratio - 1);
}

static void begin_period(struct key_sampler *sampler, uint64_t ratio, uint64_t now_us)
{
    sampler->ratio = ratio > 0 ? ratio : 1;
    sampler->period_start_us = now_us;
    sampler->period_samples = 0;
    choose_next_sample(sampler);
}

static uint64_t end_of_interval_ms(struct turn_time now)
{
    return (now.wall_us / 1000 / SAMPLER_INTERVAL_MS + 1) * SAMPLER_INTERVAL_MS;
}

void key_sampler_renew(struct key_sampler *sampler, struct turn_time now)
{
    sampler->lease_end_us = now.boot_us + SAMPLER_LEASE_US;
    if (sampler->top != NULL)
        return;
    sampler->top = top_keys_new(sampler->slot_rules, prng_next(&sampler->prng));
    sampler->window_start_us = now.boot_us;
    sampler->accesses = 0;
    sampler->open_row = (struct slot_heat){.time_ms = end_of_interval_ms(now)};
    begin_period(sampler, 1, now.boot_us);
}

const struct slot_heat *key_sampler_row(const struct key_sampler *sampler, size_t position)
{
    uint64_t added = sampler->rows_added;
    uint64_t number = (added > SAMPLER_ROWS_MAX ? added - SAMPLER_ROWS_MAX : 0) + position;
    return number < added ? &sampler->rows[number % SAMPLER_ROWS_MAX] : NULL;
}

static void end_interval(struct key_sampler *sampler, struct turn_time now)
{
    /* The times of the rows must rise, even if the clock was set back. */
    uint64_t added = sampler->rows_added;
    if (added > 0 &&
        sampler->rows[(added - 1) % SAMPLER_ROWS_MAX].time_ms >= sampler->open_row.time_ms)
        sampler->rows_added = 0;
    sampler->rows[sampler->rows_added++ % SAMPLER_ROWS_MAX] = sampler->open_row;
    sampler->open_row = (struct slot_heat){.time_ms = end_of_interval_ms(now)};
    uint64_t window_us = now.boot_us - sampler->window_start_us;
    if (window_us < (uint64_t)SAMPLER_INTERVAL_MS * 1000)
        return;
    top_keys_halve(sampler->top);
    sampler->accesses /= 2;
    sampler->window_start_us += window_us / 2;
}

void key_sampler_update(struct key_sampler *sampler, struct turn_time now)
{
    ASSERT(sampler->top != NULL);
    uint64_t period_us = now.boot_us - sampler->period_start_us;
    if (period_us >= PERIOD_US ||
        (period_us > 0 && sampler->period_samples >= (uint64_t)2 * PERIOD_SAMPLES)) {
        uint64_t commands = sampler->period_samples * sampler->ratio;
        begin_period(sampler, commands * (PERIOD_US / PERIOD_SAMPLES) / period_us, now.boot_us);
    }
    if (end_of_interval_ms(now) != sampler->open_row.time_ms)
        end_interval(sampler, now);
    if (now.boot_us >= sampler->lease_end_us) {
        top_keys_free(sampler->top);
        sampler->top = NULL;
    }
}

void key_sampler_add(struct key_sampler *sampler, int database, const struct bytes *argv,
                     const struct command_key *keys, int key_count)
{
    ASSERT(sampler->top != NULL && sampler->countdown == 0);
    for (int i = 0; i < key_count; i++) {
        struct bytes key = argv[keys[i].position];
        top_keys_add(sampler->top, database, key, sampler->ratio);
        sampler->open_row.accesses[slot_of_key(sampler->slot_rules, key) / SAMPLER_RANGE_SLOTS] +=
            sampler->ratio;
        sampler->accesses += sampler->ratio;
    }
    sampler->period_samples++;
    choose_next_sample(sampler);
}
