/* Reads quoin.id, and checks whether the directory has data. */
#include <string.h>

#include "base/os/path.h"
#include "report.h"

static bool has_data(const struct report *report)
{
    struct buf names = {0};
    bool has = false;
    (void)report->disk->ops->list_dir(report->disk, report->dir, &names);
    for (const char *name = NULL; (name = path_next_name(&names, name)) != NULL;)
        has |= strcmp(name, "wal") == 0 || strncmp(name, "shard-", strlen("shard-")) == 0;
    buf_free(&names);
    return has;
}

void report_fill_identity(struct report *report)
{
    switch (identity_read(report->disk, report->dir, &report->identity, &report->identity_error)) {
    case IDENTITY_OK:
        break;
    case IDENTITY_ABSENT:
        report->is_empty = !has_data(report);
        if (!report->is_empty)
            buf_append_string(&report->identity_error,
                              "quoin.id is missing, but the directory has data");
        return;
    case IDENTITY_OTHER_VERSION:
    case IDENTITY_DAMAGED:
    case IDENTITY_DISK:
        return;
    }
    report->waits_for_cluster = report->identity.cluster_id == 0;
    if (report->waits_for_cluster)
        return;
    if (report->identity.shards >= 1 && report->identity.shards <= WAL_GROUPS_MAX)
        report->shard_count = (uint32_t)report->identity.shards;
    else
        buf_append_string(&report->identity_error, "quoin.id has no valid number of shards");
}
