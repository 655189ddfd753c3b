/* The plan is made from copies of the databases (inspect/scratch.h), so that nothing is changed
 * without --force. ops/repair/recover.h does the work. */
#include "recover.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/os/clock.h"
#include "base/os/disk_read_only.h"
#include "base/os/lock.h"
#include "base/os/path.h"
#include "base/os/random.h"
#include "base/util/mem.h"
#include "fsm/blob/kv_values.h"
#include "fsm/leveldb/kv_leveldb.h"
#include "inspect/scratch.h"
#include "json.h"
#include "ops/repair/note.h"
#include "ops/repair/recover.h"

enum { CACHE_SIZE = 8 << 20 };

/* ---- what is kept ---- */

static void print_shard(const struct recover_plan *plan, uint32_t id)
{
    const struct recover_shard *shard = &plan->shards[id];
    char time[TOOL_TIME_SIZE];
    if (shard->is_missing) {
        (void)printf("shard %u: missing; the keys of the slots %u-%u are lost\n", id,
                     plan->table.ranges[id].first, plan->table.ranges[id].last);
        return;
    }
    bool is_own = shard->source == plan->sources;
    (void)printf("shard %u: term %" PRIu64 ", index %" PRIu64 ", last write: %s%s%s\n", id,
                 shard->last.term, shard->last.index,
                 shard->stamp_us == 0 ? "none" : tool_format_time(shard->stamp_us, time),
                 is_own ? "" : ", from ", is_own ? "" : shard->source->dir);
}

static void print_gaps(const struct recover_plan *plan)
{
    char time[TOOL_TIME_SIZE];
    size_t count;
    const struct txn_gap *gaps = txn_survey_gaps(plan->transactions, &count);
    for (const struct txn_gap *gap = gaps; count > 0; gap++, count--)
        (void)printf("%s transaction %u-%" PRIu64 "-%" PRIu64 " at %s: shard %u lacks its part%s\n",
                     gap->is_certain ? "incomplete" : "doubtful", gap->id.shard, gap->id.term,
                     gap->id.number,
                     gap->time_us == 0 ? "an unknown time" : tool_format_time(gap->time_us, time),
                     gap->shard, gap->is_certain ? "" : ", and other shards may have theirs");
}

static void print_plan(const char *dir, const struct recover_plan *plan)
{
    const struct members *members = &plan->shards[0].members;
    (void)printf("%s: node %" PRIu64 " of cluster %016" PRIx64 "\n", dir, plan->old.node_id,
                 plan->old.cluster_id);
    for (uint32_t i = 0; i < members->count && !plan->shards[0].is_converted; i++) {
        const struct member *member = &members->at[i];
        if (member->node != plan->old.node_id)
            (void)printf("other member: node %" PRIu64 " at %s:%u\n", member->node, member->host,
                         member->port);
    }
    for (uint32_t id = 0; id < plan->table.shard_count; id++)
        print_shard(plan, id);
    print_gaps(plan);
    if (plan->log_damage.size > 0)
        (void)printf("damaged log: %.*s\nThe writes after the damage are lost.\n",
                     (int)plan->log_damage.size, (const char *)plan->log_damage.data);
    (void)printf(
        "May be missing: writes after these times, which the other members have acknowledged.\n"
        "May be included: the last writes before these times, whose clients got no reply.\n"
        "If you have directories of other members, add them by --with.\n"
        "Stop all other members: if a majority of them runs, they go on as a separate cluster.\n");
    (void)fflush(stdout);
}

static void put_shard(struct json *json, const struct recover_shard *shard, uint32_t id)
{
    json_begin(json, NULL, '{');
    json_number(json, "shard", id);
    json_number(json, "term", shard->last.term);
    json_number(json, "index", shard->last.index);
    json_number(json, "entries_from_log", shard->last.index - shard->applied_index);
    json_number(json, "last_write_us", shard->stamp_us);
    json_string(json, "from", shard->is_missing ? "" : shard->source->dir);
    json_end(json, '}');
}

static void put_gaps(struct json *json, const struct recover_plan *plan)
{
    size_t count;
    const struct txn_gap *gaps = txn_survey_gaps(plan->transactions, &count);
    json_begin(json, "incomplete_transactions", '[');
    for (const struct txn_gap *gap = gaps; count > 0; gap++, count--) {
        json_begin(json, NULL, '{');
        json_number(json, "first_shard", gap->id.shard);
        json_number(json, "term", gap->id.term);
        json_number(json, "number", gap->id.number);
        json_number(json, "time_us", gap->time_us);
        json_number(json, "missing_in_shard", gap->shard);
        json_boolean(json, "is_certain", gap->is_certain);
        json_end(json, '}');
    }
    json_end(json, ']');
}

static void print_json(const char *dir, const struct recover_plan *plan, bool is_recovered)
{
    struct json json = {.to = stdout};
    json_begin(&json, NULL, '{');
    json_string(&json, "dir", dir);
    json_hex(&json, "old_cluster", plan->old.cluster_id);
    json_number(&json, "node", plan->next.node_id);
    json_begin(&json, "shards", '[');
    for (uint32_t id = 0; id < plan->table.shard_count; id++)
        put_shard(&json, &plan->shards[id], id);
    json_end(&json, ']');
    put_gaps(&json, plan);
    json_text(&json, "log_damage", buf_bytes(&plan->log_damage));
    json_boolean(&json, "is_recovered", is_recovered);
    if (is_recovered)
        json_hex(&json, "cluster", plan->next.cluster_id);
    json_end(&json, '}');
}

/* ---- the subcommand ---- */

static void report_progress(void *context, uint64_t done_size, uint64_t total_size)
{
    tool_progress(context, "applying the log", done_size, total_size);
}

static enum tool_exit make_plan(struct tool *tool, struct recover_options options,
                                struct recover_plan *plan)
{
    struct buf error = {0};
    options.disk = disk_read_only();
    options.kv = options.other_kv;
    bool is_ok = recover_make_plan(&options, plan, &error);
    scratch_strip_root(options.kv, &error);
    if (!is_ok)
        return tool_fail_with(tool, TOOL_PROBLEM, &error);
    buf_free(&error);
    return TOOL_OK;
}

static enum tool_exit run_plan(struct tool *tool, struct recover_options options,
                               const struct recover_plan *plan)
{
    struct buf error = {0};
    struct kv_env *leveldb = kv_leveldb_new(disk_real(), CACHE_SIZE);
    options.disk = disk_real();
    options.kv =
        kv_values_new(disk_real(), leveldb, &(struct kv_values_options){.seed = options.seed});
    bool is_ok = recover_run(&options, plan, &error);
    kv_values_free(options.kv);
    kv_leveldb_free(leveldb);
    if (!is_ok) {
        scratch_strip_root(options.other_kv, &error);
        buf_append_string(&error, "; remove the cause, and run this command again");
        return tool_fail_with(tool, TOOL_UNABLE, &error);
    }
    if (!repair_note_write(disk_real(), options.dir, clock_wall_us(),
                           (const char *[]){"recover", NULL}, &error))
        tool_note(tool, "the audit log will lack this recovery: %.*s", (int)error.size,
                  (const char *)error.data);
    buf_free(&error);
    return TOOL_OK;
}

/* Returns the options that are needed to run the plan and were not all given, or NULL. */
static const char *find_missing_consent(const struct tool *tool, const struct recover_plan *plan)
{
    bool is_forced = tool_option(tool, "--force") != NULL;
    if (plan->log_damage.size == 0)
        return is_forced ? NULL : "--force";
    return is_forced && tool_option(tool, "--accept-damage") != NULL ? NULL
                                                                     : "--force --accept-damage";
}

static enum tool_exit show_and_run(struct tool *tool, const struct recover_options *options,
                                   const struct recover_plan *plan)
{
    const char *missing = find_missing_consent(tool, plan);
    if (!tool->is_json)
        print_plan(options->dir, plan);
    enum tool_exit code = missing != NULL ? TOOL_NEEDS_FORCE : run_plan(tool, *options, plan);
    if (code == TOOL_UNABLE)
        return code;
    if (tool->is_json)
        print_json(options->dir, plan, code == TOOL_OK);
    else if (missing != NULL)
        (void)printf("Nothing was changed. To recover, add %s\n", missing);
    else
        (void)printf("recovered: node %" PRIu64 " of the new cluster %016" PRIx64 "\n",
                     plan->next.node_id, plan->next.cluster_id);
    return code;
}

/* The server could not open files that another user has created. */
static bool check_owner(const char *dir, struct buf *error)
{
    struct buf path = {0};
    struct stat status;
    if (stat(path_join(&path, dir, IDENTITY_FILE), &status) != 0)
        buf_printf(error, "%s: %s", (const char *)path.data, strerror(errno));
    else if (status.st_uid != geteuid())
        buf_printf(error, "%s belongs to the user %u: run this command as that user",
                   (const char *)path.data, status.st_uid);
    buf_free(&path);
    return error->size == 0;
}

/* The first one is recovered. */
struct directories {
    size_t count;
    char *paths[MEMBERS_MAX]; /* allocated by realpath, not by mem_alloc */
    struct lock *locks[MEMBERS_MAX];
};

static bool add_directory(struct directories *dirs, const char *name, struct buf *error)
{
    if (dirs->count == COUNT_OF(dirs->paths)) {
        buf_printf(error, "--with names more than %zu directories", dirs->count - 1);
        return false;
    }
    char *path = realpath(name, NULL);
    if (path == NULL) {
        buf_printf(error, "%s: %s", name, strerror(errno));
        return false;
    }
    for (size_t i = 0; i < dirs->count; i++) {
        if (strcmp(dirs->paths[i], path) == 0) {
            free(path);
            return true;
        }
    }
    dirs->paths[dirs->count++] = path;
    enum lock_err err = check_owner(path, error)
                            ? lock_acquire(path, &dirs->locks[dirs->count - 1], error)
                            : LOCK_IO;
    if (err == LOCK_HELD)
        buf_append_string(error, "; stop the server first");
    return err == LOCK_OK;
}

static bool add_directories(const struct tool *tool, struct directories *dirs, struct buf *error)
{
    const char *others = tool_option(tool, "--with");
    char *list = mem_copy_string(others == NULL ? "" : others), *rest = NULL;
    bool is_ok = add_directory(dirs, tool_option(tool, "--dir"), error);
    for (char *name = strtok_r(list, ",", &rest); is_ok && name != NULL;
         name = strtok_r(NULL, ",", &rest))
        is_ok = add_directory(dirs, name, error);
    mem_free(list);
    return is_ok;
}

static enum tool_exit recover_directories(struct tool *tool, struct recover_options options,
                                          const struct directories *dirs)
{
    struct buf error = {0};
    struct recover_plan plan = {0};
    options.dir = dirs->paths[0];
    options.other_dirs = (const char *const *)dirs->paths + 1;
    options.other_count = dirs->count - 1;
    options.other_kv = scratch_env_new(&error);
    if (options.other_kv == NULL)
        return tool_fail_with(tool, TOOL_UNABLE, &error);
    enum tool_exit code = make_plan(tool, options, &plan);
    if (code == TOOL_OK)
        code = show_and_run(tool, &options, &plan);
    recover_plan_free(&plan);
    scratch_env_free(options.other_kv);
    return code;
}

static enum tool_exit run_recover(struct tool *tool)
{
    struct buf error = {0};
    struct directories dirs = {0};
    struct recover_options options = {.accepts_missing =
                                          tool_option(tool, "--accept-missing") != NULL,
                                      .report_progress = report_progress,
                                      .context = tool};
    if (!tool_number_option(tool, "--node", 1, INT32_MAX, &options.node))
        return TOOL_UNABLE;
    random_fill(&options.seed, sizeof(options.seed));
    enum tool_exit code = add_directories(tool, &dirs, &error)
                              ? recover_directories(tool, options, &dirs)
                              : tool_fail_with(tool, TOOL_UNABLE, &error);
    for (size_t i = 0; i < dirs.count; i++) {
        lock_release(dirs.locks[i]);
        free(dirs.paths[i]);
    }
    return code;
}

static const struct tool_option recover_options[] = {
    {"--dir", "DIR", "the data directory of a stopped node", true},
    {"--with", "DIR,...", "the directories of other members; each shard gets its newest copy",
     false},
    {"--force", NULL, "change the directory; without this, only show what would be kept", false},
    {"--node", "NUMBER", "the number of the node in the new cluster; default: unchanged", false},
    {"--accept-damage", NULL, "if the log is damaged, keep the writes before the damage", false},
    {"--accept-missing", NULL, "a shard that no directory has begins without keys", false},
    {0},
};

const struct tool_command recover_command = {
    .name = "recover",
    .summary = "make a new cluster from the directory of one member",
    .description =
        "Turns the directory of one member into a single node of a new cluster, which can\n"
        "start at any address and grow again. Use it if a majority of the nodes is lost.\n"
        "Writes that only the other members had are missing. This cannot be undone.\n"
        "If the command is interrupted, run it again with the same options.\n",
    .options = recover_options,
    .run = run_recover,
};
