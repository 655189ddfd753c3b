#include "ops/import/last_load.h"

struct load_values {
    uint64_t loaded, expired;
};

#define AT(member) METRIC_AT(struct load_values, member)
static const struct metric rows[] = {
    {"rdb_last_load_keys_expired", METRIC_GAUGE, UNIT_KEYS, AT(expired),
     "Keys that the last import of this process has left out, because they had expired."},
    {"rdb_last_load_keys_loaded", METRIC_GAUGE, UNIT_KEYS, AT(loaded),
     "Keys that this process has loaded from the last RDB file or full sync of a master."},
    {0},
};
#undef AT

static void collect(void *context, struct metric_output *out)
{
    const struct last_load *load = context;
    metrics_put(out, &(struct load_values){load->loaded_keys, load->expired_keys});
}

void last_load_add_metrics(struct last_load *load, struct metrics *metrics)
{
    static const struct metric_table table = {
        .section = SECTION_PERSISTENCE, .rows = rows, .collect = collect};
    metrics_add(metrics, &table, load);
}
