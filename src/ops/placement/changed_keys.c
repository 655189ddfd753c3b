#include "ops/placement/changed_keys.h"

#include "base/util/mem.h"
#include "exec/remote.h"
#include "exec/state/state.h"
#include "ops/archive/reader.h"
#include "ops/placement/placement.h"
#include "raft/group/remote.h"

struct changed_keys {
    const struct placement_options *options;
    bool is_on;
    uint64_t progress; /* of the archive */
    struct archive_reader *readers[SHARD_SET_MAX];
};

struct changed_keys *changed_keys_new(const struct placement_options *options)
{
    struct changed_keys *changed = mem_zero(sizeof(*changed));
    changed->options = options;
    return changed;
}

static void end_reader(struct changed_keys *changed, uint32_t id)
{
    archive_reader_free(changed->readers[id]);
    changed->readers[id] = NULL;
}

void changed_keys_free(struct changed_keys *changed)
{
    for (uint32_t id = 0; id < SHARD_SET_MAX; id++)
        end_reader(changed, id);
    mem_free(changed);
}

static void read_entries(struct changed_keys *changed, uint32_t id)
{
    struct exec *exec = changed->options->exec;
    struct entry *entry;
    enum archive_status status;
    if (changed->readers[id] == NULL)
        changed->readers[id] = archive_reader_of_changed_keys(changed->options->archive, id,
                                                              events_reported_index(exec, id));
    while ((status = archive_reader_peek(changed->readers[id], &entry)) == ARCHIVE_OK) {
        exec_report_remote_entry(exec, id, entry->index,
                                 entry->kind == ENTRY_ROWS ? entry_rows(entry) : bytes_of(NULL, 0));
        archive_reader_advance(changed->readers[id]);
    }
    /* The next announcement may be needed to pass the gap. */
    if (status == ARCHIVE_GAP && exec_report_remote_gap(exec, id)) {
        end_reader(changed, id);
        read_entries(changed, id);
    }
}

void changed_keys_continue(struct changed_keys *changed)
{
    const struct placement_options *options = changed->options;
    bool is_on = options->exec->tracks_changes;
    if (is_on == changed->is_on &&
        (!is_on || changed->progress == archive_progress(options->archive)))
        return;
    changed->is_on = is_on;
    changed->progress = archive_progress(options->archive);
    REPLICAS_FOR_EACH(options->replicas, id) {
        const struct shard *shard = replicas_get(options->replicas, id);
        if (!is_on || !shard_is_remote(shard))
            end_reader(changed, id);
        else if (events_reported_index(options->exec, id) > 0 || shard_announcer(shard) != 0)
            read_entries(changed, id);
    }
}

void changed_keys_begin(struct changed_keys *changed)
{
    if (!changed->is_on)
        changed_keys_continue(changed);
}
