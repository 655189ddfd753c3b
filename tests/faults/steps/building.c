#include "building.h"

#include <stdio.h>

#include "ops/bulkload/bulk_loader.h"
#include "kv_memory.h"
#include "raft/group/internal.h"

enum { KEYS = 40, STARTS_MAX = 3 };

static bool interrupt(void *context, uint64_t done_size, uint64_t total_size)
{
    (void)context, (void)done_size, (void)total_size;
    return false;
}

static bool build(struct machine *machine, bool is_interrupted)
{
    static const uint8_t text[200] = {1};
    machine_enter(machine);
    struct bulk_loader *loader = bulk_loader_new(&(struct bulk_loader_options){
        .disk = machine->disk,
        .dir = machine->dir,
        .shards = 1,
        .memory_max = 4096,
        .kv = machine->values,
        .avoids_threads = true,
        .report_progress = is_interrupted ? interrupt : NULL,
    });
    for (int i = 0; i < KEYS; i++)
        (void)bulk_loader_add_piece(loader,
                                    &(struct bulk_loader_piece){.key = bytes_of(&i, sizeof(i)),
                                                                .text = {text, sizeof(text)},
                                                                .is_first = true,
                                                                .is_last = true});
    bool is_complete = bulk_loader_finish(loader);
    bulk_loader_free(loader);
    machine_enter(NULL);
    return is_complete;
}

static const char *check_rows(struct machine *machine, bool was_completed)
{
    const struct shard *shard = node_shard(machine->node, 0);
    const struct store *store = shard->fsm.store;
    char path[128];
    (void)snprintf(path, sizeof(path), "%s/shard-0000/%s", machine->dir, store_generation(store));
    size_t rows = kv_memory_rows(machine->kv, path);
    if (store_applied(store).installed_index != 0)
        return rows > KEYS ? NULL : "a built directory lacks keys";
    if (was_completed)
        return "a complete build was discarded";
    return rows < KEYS ? NULL : "rows of an incomplete build remain";
}

void building_run(struct box *box)
{
    struct machine *machine = &box->machines[0];
    struct buf error = {0};
    enum disk_err err = disk_make_dir(machine->disk, machine->dir);
    ASSERT(err == DISK_OK);
    /* The first build passes the steps that delete an incomplete one. */
    bool was_completed = build(machine, true) || build(machine, false);
    bool is_open = false;
    for (int start = 0; start < STARTS_MAX && !is_open; start++) {
        if (start > 0 || machine->is_stopped)
            machine_end_by_plan(machine);
        buf_clear(&error);
        is_open = machine_open(machine, &error);
    }
    const char *broken = is_open ? check_rows(machine, was_completed) : "the node does not start";
    if (broken != NULL)
        (void)snprintf(box->broken, sizeof(box->broken), "%s; %.*s", broken, (int)error.size,
                       (const char *)error.data);
    machine_crash(machine, SIM_CRASH_LOSE);
    buf_free(&error);
}
