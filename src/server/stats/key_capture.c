#include "server/stats/key_capture.h"

#include <sys/resource.h>

#include "base/util/mem.h"
#include "commands/core/command.h"

static uint64_t to_microseconds(struct timeval time)
{
    return (uint64_t)time.tv_sec * 1000000 + (uint64_t)time.tv_usec;
}

static struct capture_times measure_times(struct turn_time now)
{
    struct rusage usage = {0};
    (void)getrusage(RUSAGE_SELF, &usage);
    return (struct capture_times){now.boot_us, to_microseconds(usage.ru_utime),
                                  to_microseconds(usage.ru_stime)};
}

struct key_capture *key_capture_new(const struct capture_options *options, struct turn_time now,
                                    uint64_t seed)
{
    ASSERT(options->sample_ratio > 0);
    struct key_capture *capture = mem_alloc(sizeof(*capture));
    *capture = (struct key_capture){.options = *options,
                                    .is_active = true,
                                    .start_wall_us = now.wall_us,
                                    .start = measure_times(now),
                                    .prng = prng_init(seed)};
    for (int metric = 0; metric < CAPTURE_METRICS; metric++)
        capture->top[metric] = options->has_metric[metric] ? top_keys_new(NULL, seed) : NULL;
    return capture;
}

void key_capture_free(struct key_capture *capture)
{
    if (capture == NULL)
        return;
    for (int metric = 0; metric < CAPTURE_METRICS; metric++)
        top_keys_free(capture->top[metric]);
    mem_free(capture);
}

void key_capture_stop(struct key_capture *capture, struct turn_time now)
{
    ASSERT(capture->is_active);
    capture->is_active = false;
    capture->stop = measure_times(now);
}

void key_capture_update(struct key_capture *capture, struct turn_time now)
{
    uint64_t duration_us = capture->options.duration_us;
    if (duration_us != 0 && now.boot_us >= capture->start.elapsed_us + duration_us)
        key_capture_stop(capture, now);
}

static void divide_among_keys(struct top_keys *top, const struct bytes *argv,
                              const struct command_key *keys, int key_count, uint64_t amount)
{
    uint64_t part = amount * CAPTURE_WEIGHT_UNIT / (uint64_t)key_count;
    for (int i = 0; i < key_count && part > 0; i++)
        top_keys_add(top, 0, argv[keys[i].position], part);
}

void key_capture_add(struct key_capture *capture, const struct bytes *argv,
                     const struct command_key *keys, int key_count,
                     const uint64_t amounts[static CAPTURE_METRICS])
{
    ASSERT(capture->is_active && key_count > 0);
    const struct capture_options *options = &capture->options;
    /* Slots are only selected in cluster mode, where all keys of a command have the same slot. */
    bool is_selected = !options->selects_slots ||
                       capture_has_slot(options, slot_of_key(NULL, argv[keys[0].position]));
    bool is_sampled = is_selected && (options->sample_ratio == 1 ||
                                      prng_below(&capture->prng, options->sample_ratio) == 0);
    for (int metric = 0; metric < CAPTURE_METRICS; metric++) {
        struct capture_totals *totals = &capture->totals[metric];
        totals->all += amounts[metric];
        totals->selected += is_selected ? amounts[metric] : 0;
        totals->sampled += is_sampled ? amounts[metric] : 0;
        if (is_sampled && capture->top[metric] != NULL)
            divide_among_keys(capture->top[metric], argv, keys, key_count, amounts[metric]);
    }
}

struct capture_times key_capture_times(const struct key_capture *capture, struct turn_time now)
{
    struct capture_times end = capture->is_active ? measure_times(now) : capture->stop;
    return (struct capture_times){end.elapsed_us - capture->start.elapsed_us,
                                  end.user_us - capture->start.user_us,
                                  end.system_us - capture->start.system_us};
}
