#include "ops/placement/changed_keys.h"

#include "base/util/mem.h"
#include "exec/remote.h"
#include "exec/state/state.h"
#include "ops/archive/reader.h"
#include "ops/placement/placement.h"
#include "raft/group/remote.h"

enum { PARTS_WAIT_US = 300 * 1000 };

struct changed_keys {
    const struct placement_options *options;
    bool is_on, is_waiting;
    uint64_t progress; /* of the archive */
    struct archive_reader *readers[SHARD_SET_MAX];
    uint64_t due_us[SHARD_SET_MAX]; /* see must_wait; 0: the next entry does not wait */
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

/* The logs of the shards arrive independently. So the end of a transaction waits a little for its
 * other parts, which are earlier entries (L15). */
static bool must_wait(struct changed_keys *changed, uint32_t id, struct bytes rows)
{
    uint64_t now_us = changed->options->now->boot_us, *due_us = &changed->due_us[id];
    if (!exec_awaits_remote_parts(changed->options->exec, id, rows))
        *due_us = 0;
    else if (*due_us == 0)
        *due_us = now_us + PARTS_WAIT_US;
    changed->is_waiting |= now_us < *due_us;
    return now_us < *due_us;
}

/* Returns whether an entry was reported or skipped. */
static bool read_entries(struct changed_keys *changed, uint32_t id)
{
    struct exec *exec = changed->options->exec;
    uint64_t before = events_reported_index(exec, id);
    struct entry *entry;
    enum archive_status status;
    if (changed->readers[id] == NULL)
        changed->readers[id] =
            archive_reader_of_changed_keys(changed->options->archive, id, before);
    while ((status = archive_reader_peek(changed->readers[id], &entry)) == ARCHIVE_OK) {
        struct bytes rows = entry->kind == ENTRY_ROWS ? entry_rows(entry) : bytes_of(NULL, 0);
        if (must_wait(changed, id, rows))
            break;
        exec_report_remote_entry(exec, id, entry->index, rows);
        archive_reader_advance(changed->readers[id]);
    }
    /* The next announcement may be needed to pass the gap. */
    if (status == ARCHIVE_GAP && exec_report_remote_gap(exec, id)) {
        end_reader(changed, id);
        (void)read_entries(changed, id);
    }
    return events_reported_index(exec, id) > before;
}

/* Returns whether a waiting entry may be ready now. */
static bool read_all_shards(struct changed_keys *changed)
{
    const struct placement_options *options = changed->options;
    bool has_reported = false;
    changed->is_waiting = false;
    REPLICAS_FOR_EACH(options->replicas, id) {
        const struct shard *shard = replicas_get(options->replicas, id);
        if (!changed->is_on || !shard_is_remote(shard))
            end_reader(changed, id);
        else if (events_reported_index(options->exec, id) > 0 || shard_announcer(shard) != 0)
            has_reported |= read_entries(changed, id);
    }
    return has_reported && changed->is_waiting;
}

void changed_keys_continue(struct changed_keys *changed)
{
    uint64_t progress = archive_progress(changed->options->archive);
    bool is_on = changed->options->exec->tracks_changes;
    bool has_work =
        is_on != changed->is_on || changed->is_waiting || (is_on && changed->progress != progress);
    changed->is_on = is_on;
    changed->progress = progress;
    while (has_work)
        has_work = read_all_shards(changed);
}

void changed_keys_begin(struct changed_keys *changed)
{
    if (!changed->is_on)
        changed_keys_continue(changed);
}
