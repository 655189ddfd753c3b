#include "server/stats/hot_keys.h"

#include "commands/core/command.h"
#include "server/stats/key_capture.h"
#include "server/stats/key_sampler.h"

void hot_keys_init(struct hot_keys *hot_keys, const struct slot_rules *slot_rules, uint64_t seed)
{
    *hot_keys = (struct hot_keys){.slot_rules = slot_rules, .prng = prng_init(seed)};
}

void hot_keys_fini(struct hot_keys *hot_keys)
{
    key_capture_free(hot_keys->capture);
    key_sampler_free(hot_keys->sampler);
}

static void update_flags(struct hot_keys *hot_keys)
{
    hot_keys->is_capturing = hot_keys->capture != NULL && hot_keys->capture->is_active;
    hot_keys->is_recording = hot_keys->is_capturing || key_sampler_is_active(hot_keys->sampler);
}

void hot_keys_replace_capture(struct hot_keys *hot_keys, const struct capture_options *options,
                              struct turn_time now)
{
    ASSERT(!hot_keys->is_capturing);
    key_capture_free(hot_keys->capture);
    hot_keys->capture =
        options == NULL ? NULL : key_capture_new(options, now, prng_next(&hot_keys->prng));
    update_flags(hot_keys);
}

void hot_keys_stop_capture(struct hot_keys *hot_keys, struct turn_time now)
{
    key_capture_stop(hot_keys->capture, now);
    update_flags(hot_keys);
}

const struct key_sampler *hot_keys_keep_sampling(struct hot_keys *hot_keys, struct turn_time now)
{
    if (hot_keys->sampler == NULL)
        hot_keys->sampler = key_sampler_new(hot_keys->slot_rules, prng_next(&hot_keys->prng));
    key_sampler_renew(hot_keys->sampler, now);
    update_flags(hot_keys);
    return hot_keys->sampler;
}

void hot_keys_update(struct hot_keys *hot_keys, struct turn_time now)
{
    if (hot_keys->is_capturing)
        key_capture_update(hot_keys->capture, now);
    if (key_sampler_is_active(hot_keys->sampler))
        key_sampler_update(hot_keys->sampler, now);
    update_flags(hot_keys);
}

bool hot_keys_need_arguments(const struct hot_keys *hot_keys)
{
    ASSERT(hot_keys->is_recording);
    return hot_keys->is_capturing || hot_keys->sampler->countdown == 1;
}

/* Returns 0 for invalid arguments, and for the channels of commands such as SPUBLISH. */
static int count_keys(const struct command_key_list *list)
{
    return list->count > 0 && (list->keys[0].flags & KEY_NOT_KEY) == 0 ? list->count : 0;
}

static void pass_keys(struct hot_keys *hot_keys, const struct command_cost *use, bool is_sample)
{
    if (use->argc == 0 || !command_arity_fits(use->command, use->argc)) {
        if (is_sample)
            key_sampler_add(hot_keys->sampler, use->database, NULL, NULL, 0);
        return;
    }
    struct command_key_list list;
    command_key_list_init(&list, use->command, use->argv, use->argc);
    int count = count_keys(&list);
    const uint64_t amounts[] = {[CAPTURE_CPU] = use->busy_us, [CAPTURE_NET] = use->net_size};
    if (hot_keys->is_capturing && count > 0)
        key_capture_add(hot_keys->capture, use->argv, list.keys, count, amounts);
    if (is_sample)
        key_sampler_add(hot_keys->sampler, use->database, use->argv, list.keys, count);
    command_key_list_fini(&list);
}

void hot_keys_record(struct hot_keys *hot_keys, const struct command_cost *use)
{
    bool is_sample =
        key_sampler_is_active(hot_keys->sampler) && key_sampler_selects(hot_keys->sampler);
    if (is_sample || hot_keys->is_capturing)
        pass_keys(hot_keys, use, is_sample);
}

void hot_keys_add_costs(struct hot_keys *hot_keys, const struct command_cost *use)
{
    ASSERT(hot_keys->is_capturing);
    pass_keys(hot_keys, use, false);
}
