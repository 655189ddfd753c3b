#include "raft/membership/slot_setting.h"

/* BullMQ: bull:QUEUE:…, which its scripts use together. RQ: each transaction has rq:job:ID and
 * keys such as rq:queues. Sidekiq: each worker pops from several queue:NAME at once, and each push
 * also changes the set "queues". Celery: unacked, unacked_index and unacked_mutex; each worker pops
 * from the four priorities of the queue "celery", but its results, celery-task-…, are spread. */
#define DEFAULT_GROUPS "bull: 2 celery 0 celery- 16 queue 0 rq: 1 unacked 0"

bool slot_setting_parse(const char *const *words, size_t count, bool is_cluster_enabled,
                        struct slot_setting *out, struct buf *error)
{
    *out = (struct slot_setting){.rules = {.spreads_services = !is_cluster_enabled},
                                 .names_groups = count > 0,
                                 .is_cluster_enabled = is_cluster_enabled};
    if (count == 0 ? is_cluster_enabled : count == 1 && strcmp(words[0], "none") == 0)
        return true;
    struct buf text = {0};
    if (count == 0)
        buf_append_string(&text, DEFAULT_GROUPS);
    for (size_t i = 0; i < count; i++)
        buf_printf(&text, "%s%s", i == 0 ? "" : " ", words[i]);
    const char *reason = is_cluster_enabled
                             ? "needs cluster-enabled no, because cluster clients compute the slots"
                             : slot_rules_add_groups(&out->rules, buf_bytes(&text));
    if (reason != NULL)
        buf_printf(error, "key-group %.*s: %s", (int)text.size, (const char *)text.data, reason);
    buf_free(&text);
    return reason == NULL;
}

static void append_directive(struct buf *out, const struct slot_rules *rules)
{
    buf_append_string(out, rules->group_count == 0 ? "key-group none" : "key-group ");
    slot_rules_append_groups(out, rules);
}

bool slot_setting_accepts(const struct slot_setting *setting, const struct slot_rules *rules,
                          struct buf *error)
{
    if (setting->is_cluster_enabled && rules->group_count > 0) {
        buf_append_string(error,
                          "this node is configured with cluster-enabled yes, but the cluster has ");
        append_directive(error, rules);
        buf_append_string(error, ", which cluster clients do not know. Use cluster-enabled no, or "
                                 "quoin-admin restore --key-group none");
        return false;
    }
    if (!setting->names_groups || slot_rules_have_same_groups(&setting->rules, rules))
        return true;
    buf_append_string(error, "this node is configured with ");
    append_directive(error, &setting->rules);
    buf_append_string(error, ", the cluster has ");
    append_directive(error, rules);
    buf_append_string(error, ". A cluster gets its groups at its first start; "
                             "quoin-admin restore --key-group can change them");
    return false;
}
