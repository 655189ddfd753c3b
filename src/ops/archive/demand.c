/* Decides for which shards the archive is on, and switches the change stream.
 *
 * The catalog entries of the readers decide both. But they belong to shard 0, which this node may
 * apply later than other shards. So the archive of a shard is also on while the catalog entries may
 * be outdated:
 *
 *   - after a start that has found files, until shard 0 has caught up, and
 *   - when entries of the shard begin to have C rows, until shard 0 has passed their time.
 *
 * Without these rules, this node would compact entries that a reader needs. The reader would get
 * an error and not wrong data, so the rules need not cover every case.
 *
 * A clock alone turns nothing off. A reader whose end has passed stays open until the leader of
 * shard 0 closes its catalog entry. After a leap of the wall clock, a grace period delays this. */
#include "base/codec/changes.h"
#include "exec/catalog/owner.h"
#include "exec/exec.h"
#include "exec/state/change_stream.h"
#include "exec/state/logged_messages.h"
#include "ops/archive/internal.h"
#include "ops/cut/watermarks.h"
#include "raft/group/active_set.h"
#include "raft/group/remote.h"
#include "raft/rpc/sessions.h"

enum {
    RENEW_MAX_US = 60 * 1000 * 1000,
    MESSAGES_KEEP_MAX_US = 120 * 1000 * 1000,
    LEAP_MIN_US = 60 * 1000 * 1000, /* much longer than the time between two turns */
    RESUBMIT_US = 500 * 1000,
    /* The log times of two shards differ by less, unless clock-skew-max is larger. */
    SKEW_US = 1000 * 1000,
};

static struct bytes name_of_kind(enum archive_kind kind)
{
    static const char *const NAMES[ARCHIVE_KIND_COUNT] = {[ARCHIVE_FOR_BACKUP] = "backup",
                                                          [ARCHIVE_FOR_STREAM] = "stream",
                                                          [ARCHIVE_FOR_MESSAGES] = "messages",
                                                          [ARCHIVE_FOR_GRACE] = "grace"};
    return bytes_of_string(NAMES[kind]);
}

/* ---- the catalog entries ---- */

static bool is_open(const struct reader_entry *reader)
{
    return reader->until_us > reader->used_us;
}

/* No catalog entry is ever deleted, so a deletion only means that the rows of shard 0 are
 * replaced. */
static void apply_catalog_entry(void *context, const struct catalog_entry *catalog_entry)
{
    struct archive *archive = context;
    for (int kind = 0; kind < ARCHIVE_KIND_COUNT && catalog_entry->exists; kind++) {
        if (bytes_equal(buf_bytes(&catalog_entry->name), name_of_kind((enum archive_kind)kind)))
            archive->demand.reader_entries[kind] =
                reader_entry_parse(buf_bytes(&catalog_entry->data));
    }
    const struct reader_entry *stream = &archive->demand.reader_entries[ARCHIVE_FOR_STREAM];
    if (stream->written_us != 0)
        change_stream_set(archive->options.exec, (struct change_stream_setting){
                                                     .version = stream->written_us,
                                                     .until_us = is_open(stream) ? INT64_MAX : 0});
    logged_messages_set_end(archive->options.exec,
                            archive->demand.reader_entries[ARCHIVE_FOR_MESSAGES].until_us);
}

void archive_open_demand(struct archive *archive)
{
    catalog_owner_set_handler(
        exec_catalog_owner(archive->options.exec), CATALOG_READER,
        (struct catalog_handler){.apply = apply_catalog_entry, .context = archive});
    REPLICAS_FOR_EACH(archive->options.replicas, id) {
        uint64_t time_us = shard_watermark_us(archive->shards[id].shard);
        archive->demand.had_files |= archive->shards[id].files.count > 0;
        if (time_us > archive->demand.wall_us)
            archive->demand.wall_us = time_us;
    }
    archive_observe(archive, archive->options.keep_us);
}

static uint64_t keep_us_of(const struct archive *archive, enum archive_kind kind)
{
    bool is_limited = kind == ARCHIVE_FOR_MESSAGES && archive->keep_us > MESSAGES_KEEP_MAX_US;
    return is_limited ? MESSAGES_KEEP_MAX_US : archive->keep_us;
}

static uint64_t renewal_interval_us(const struct archive *archive, enum archive_kind kind)
{
    uint64_t interval_us = keep_us_of(archive, kind) / 8;
    return interval_us < RENEW_MAX_US ? interval_us : RENEW_MAX_US;
}

/* The last use may be one interval later than the time in the catalog entry. */
static uint64_t lifetime_us(const struct archive *archive, enum archive_kind kind)
{
    if (kind == ARCHIVE_FOR_GRACE)
        return archive->keep_us / 2;
    return keep_us_of(archive, kind) + renewal_interval_us(archive, kind);
}

bool archive_has_reader(const struct archive *archive, enum archive_kind kind)
{
    return archive->keep_us != 0 &&
           archive->options.now->wall_us < archive->demand.reader_entries[kind].until_us;
}

/* ---- using the archive ---- */

const char *archive_refusal(const struct archive *archive)
{
    if (archive->options.is_memory_only)
        return "ERR this command needs the log on disk, and memory-only is yes";
    return archive->keep_us == 0 ? "ERR this command needs the archive, and archive-keep is 0"
                                 : NULL;
}

static void submit_catalog_entry(struct archive *archive, enum archive_kind kind,
                                 enum reader_change change)
{
    struct catalog_writer *writer = catalog_owner_writer(exec_catalog_owner(archive->options.exec));
    uint64_t now_us = archive->options.now->boot_us, last_us = archive->demand.submitted_us[kind];
    if ((last_us != 0 && now_us - last_us < RESUBMIT_US) ||
        catalog_writer_find(writer, name_of_kind(kind), 0) != NULL)
        return;
    archive->demand.submitted_us[kind] = now_us;
    struct buf argument = {0};
    catalog_change_append_reader(&argument, name_of_kind(kind),
                                 change == READER_CLOSE ? 0 : lifetime_us(archive, kind), change);
    catalog_write_release(catalog_writer_submit(writer, CATALOG_CHANGE_READER, name_of_kind(kind),
                                                buf_bytes(&argument), NULL));
    buf_free(&argument);
}

/* An entry from before since_us proves nothing: its leader may have turned the stream off since. */
static bool is_stream_on_everywhere(const struct archive *archive)
{
    uint64_t since_us = archive->demand.reader_entries[ARCHIVE_FOR_STREAM].since_us;
    REPLICAS_FOR_EACH(archive->options.replicas, id) {
        const struct archive_shard *as = &archive->shards[id];
        if (as->seen.on_since_us == 0 || shard_watermark_us(as->shard) < since_us)
            return false;
    }
    return true;
}

bool archive_use(struct archive *archive, enum archive_kind kind)
{
    ASSERT(archive_refusal(archive) == NULL);
    const struct reader_entry *catalog_entry = &archive->demand.reader_entries[kind];
    uint64_t now_us = archive->options.now->wall_us,
             interval_us = renewal_interval_us(archive, kind);
    bool is_ready = archive_has_reader(archive, kind);
    if (is_ready && kind == ARCHIVE_FOR_STREAM && !is_stream_on_everywhere(archive)) {
        watermarks_request(archive->options.watermarks, UINT64_MAX);
        is_ready = false;
    }
    /* While the stream is not ready, each write of the catalog entry also raises the highest
     * watermark. This is necessary if the log time is ahead of the wall clock. */
    if (!is_ready || now_us >= catalog_entry->used_us + interval_us ||
        now_us + interval_us >= catalog_entry->until_us)
        submit_catalog_entry(archive, kind, READER_USE);
    return is_ready;
}

/* ---- entries ---- */

struct entry_content {
    bool has_stream, has_changes;
};

static struct entry_content find_content(const struct entry *entry)
{
    struct bytes rows = entry_rows(entry), changes;
    bool has_stream = changes_find(rows, &changes);
    return (struct entry_content){has_stream, has_stream ? changes.size > 0 : rows.size > 0};
}

bool archive_entry_has_stream(const struct entry *entry)
{
    return find_content(entry).has_stream;
}

bool archive_entry_has_changes(const struct entry *entry)
{
    return find_content(entry).has_changes;
}

/* ---- each turn ---- */

/* Applies a lower archive-keep to the catalog entries. Only one node does this, because the
 * configuration files of the nodes may differ. */
static void shorten_catalog_entries(struct archive *archive)
{
    if (shard_lead_term(archive->shards[0].shard) == 0)
        return;
    for (int kind = 0; kind < ARCHIVE_KIND_COUNT; kind++) {
        const struct reader_entry *catalog_entry = &archive->demand.reader_entries[kind];
        if (catalog_entry->until_us > archive->options.now->wall_us &&
            catalog_entry->until_us >
                catalog_entry->used_us + lifetime_us(archive, (enum archive_kind)kind))
            submit_catalog_entry(archive, (enum archive_kind)kind, READER_SHORTEN);
    }
}

/* The handler of the catalog entries runs somewhat later than their entries are applied. */
static void update_known_state(struct archive *archive)
{
    struct archive_demand *demand = &archive->demand;
    const struct shard *first = archive->shards[0].shard;
    if (catalog_owner_applied_index(exec_catalog_owner(archive->options.exec)) < demand->next.index)
        return;
    demand->known = demand->next;
    demand->next = (struct archive_records_state){
        .index = shard_applied_index(first),
        .watermark_us = shard_watermark_us(first),
        .has_caught_up = demand->known.has_caught_up || shard_is_readable(first),
    };
}

/* Returns whether the shard has applied entries or a snapshot, has lost its rows, or has become
 * readable since the last call. */
static bool examine_entries(struct archive_shard *as)
{
    struct archive_seen *seen = &as->seen;
    uint64_t applied = shard_applied_index(as->shard);
    bool had_lost_rows = seen->has_lost_rows, was_readable = seen->is_readable;
    seen->is_readable = shard_is_readable(as->shard);
    seen->has_lost_rows = shard_has_lost_rows(as->shard);
    if (applied <= seen->index || seen->has_lost_rows)
        return seen->has_lost_rows != had_lost_rows || seen->is_readable != was_readable;
    if (seen->index < shard_log_start(as->shard)) {
        seen->index = shard_log_start(as->shard);
        seen->on_since_us = 0;
        seen->changed_us = shard_log_start_time_us(as->shard);
    }
    while (seen->index < applied) {
        const struct entry *entry = shard_applied_entry(as->shard, ++seen->index);
        if (entry->kind != ENTRY_ROWS)
            continue;
        struct entry_content content = find_content(entry);
        if (!content.has_stream)
            seen->on_since_us = 0;
        else if (seen->on_since_us == 0)
            seen->on_since_us = entry_stamp_us(entry);
        if (content.has_changes)
            seen->changed_us = entry_stamp_us(entry);
    }
    return true;
}

/* Returns whether the catalog entries may lack a reader that other nodes know. */
static bool may_lack_catalog_entry(struct archive *archive, const struct archive_shard *as)
{
    if (archive->keep_us == 0)
        return false;
    if (archive->demand.had_files && !archive->demand.known.has_caught_up)
        return true;
    if (shard_is_remote(as->shard))
        return false;
    uint64_t needed_us = as->seen.on_since_us + SKEW_US;
    if (as->seen.on_since_us == 0 || archive->demand.known.watermark_us >= needed_us)
        return false;
    watermarks_request(archive->options.watermarks, needed_us);
    return true;
}

static bool is_in_use(const struct archive *archive)
{
    return archive->shards[0].is_on || archive->shards[0].files.count > 0;
}

static bool needs_entries(const struct archive *archive, enum archive_kind kind)
{
    return archive_has_reader(archive, kind) || (archive->keep_us != 0 && is_in_use(archive) &&
                                                 is_open(&archive->demand.reader_entries[kind]));
}

/* Returns whether the reader would have been closed if the time had passed steadily. This also
 * reveals a leap after a crash that has come before the catalog entry of its grace period. */
static bool is_overdue(const struct archive *archive, enum archive_kind kind)
{
    const struct reader_entry *reader = &archive->demand.reader_entries[kind];
    uint64_t now_us = archive->options.now->wall_us;
    return is_open(reader) && now_us > reader->until_us + LEAP_MIN_US &&
           now_us > reader->written_us + LEAP_MIN_US &&
           now_us > archive->demand.reader_entries[ARCHIVE_FOR_GRACE].until_us + LEAP_MIN_US;
}

static bool has_leapt(const struct archive *archive)
{
    const struct archive_demand *demand = &archive->demand;
    if (archive->options.now->wall_us > demand->wall_us + archive->keep_us / 2 + LEAP_MIN_US)
        return true;
    return demand->leap.wall_us == 0 && demand->known.has_caught_up &&
           (is_overdue(archive, ARCHIVE_FOR_BACKUP) || is_overdue(archive, ARCHIVE_FOR_STREAM));
}

/* Readers have had no chance during a downtime. And if the clock is wrong instead, the operator
 * needs the entries before its jump (conf/guide/clocks.md). */
static void update_grace_period(struct archive *archive)
{
    struct archive_demand *demand = &archive->demand;
    const struct turn_time *now = archive->options.now;
    if (is_in_use(archive) && has_leapt(archive))
        demand->leap = *now;
    if (now->boot_us - demand->leap.boot_us >= lifetime_us(archive, ARCHIVE_FOR_GRACE))
        demand->leap = (struct turn_time){0};
    demand->has_grace = demand->leap.wall_us != 0 || archive_has_reader(archive, ARCHIVE_FOR_GRACE);
    demand->wall_us = now->wall_us;
}

static void close_if_ended(struct archive *archive, enum archive_kind kind)
{
    const struct reader_entry *reader = &archive->demand.reader_entries[kind];
    if (is_open(reader) && reader->until_us <= archive->options.now->wall_us)
        submit_catalog_entry(archive, kind, READER_CLOSE);
}

/* The catalog entry of a grace period carries it over restarts, and to later leaders. */
static void store_grace_or_close_readers(struct archive *archive)
{
    const struct archive_demand *demand = &archive->demand;
    if (shard_lead_term(archive->shards[0].shard) == 0 || !demand->known.has_caught_up)
        return;
    if (demand->leap.wall_us > demand->reader_entries[ARCHIVE_FOR_GRACE].used_us + LEAP_MIN_US)
        submit_catalog_entry(archive, ARCHIVE_FOR_GRACE, READER_USE);
    if (demand->has_grace)
        return;
    close_if_ended(archive, ARCHIVE_FOR_BACKUP);
    close_if_ended(archive, ARCHIVE_FOR_STREAM);
}

void archive_observe(struct archive *archive, uint64_t keep_us)
{
    archive->keep_us = archive->options.is_memory_only ? 0 : keep_us;
    if (archive->remote_due_us != 0 && archive->options.now->boot_us >= archive->remote_due_us) {
        archive->remote_due_us = 0;
        archive->progress++;
    }
    update_known_state(archive);
    shorten_catalog_entries(archive);
    update_grace_period(archive);
    store_grace_or_close_readers(archive);
    bool has_reader =
        needs_entries(archive, ARCHIVE_FOR_BACKUP) || needs_entries(archive, ARCHIVE_FOR_STREAM);
    if (has_reader && !archive->shards[0].is_on)
        active_set_request_turn_of_all(archive->options.replicas->active_set);
    ACTIVE_SET_FOR_EACH(archive->options.replicas, id) {
        struct archive_shard *as = &archive->shards[id];
        archive->progress += examine_entries(as);
        bool is_needed = has_reader || may_lack_catalog_entry(archive, as);
        if (is_needed && !as->is_on)
            archive_turn_on(as);
        else if (!is_needed && as->is_on)
            archive_turn_off(as);
    }
    rpc_sessions_serve(archive->sessions);
}

struct archive_summary archive_get_summary(const struct archive *archive, uint32_t shard)
{
    const struct archive_seen *seen = &archive->shards[shard].seen;
    return (struct archive_summary){seen->on_since_us, seen->changed_us};
}

void archive_set_summary(struct archive *archive, uint32_t shard, struct archive_summary summary)
{
    struct archive_shard *as = &archive->shards[shard];
    if (!shard_is_remote(as->shard))
        return;
    as->seen.on_since_us = summary.on_since_us;
    if (summary.changed_us > as->seen.changed_us)
        as->seen.changed_us = summary.changed_us;
    archive->progress++;
}
