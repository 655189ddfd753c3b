/* A round takes one cut, and uses it for the log and for the base. So a new chain begins exactly
 * where the previous one ends. A node that has received a snapshot lacks the entries before it, so
 * the log of a round may come from several nodes. The cut is then that of the last node. */
#include "copy.h"

#include <inttypes.h>

#include "base/codec/cluster_id.h"
#include "base/util/mutants.h"
#include "ops/backup/frame.h"

/* --follow writes up to one file per interval. A new base limits the size of a directory. */
enum { LOG_FILES_MAX = 100 * 1000 };
enum { LOST_CUTS_MAX = 10 }; /* of one node in a round; then the next node is used */

static enum copy_result result_of_source(enum source_err err)
{
    static const enum copy_result results[] = {[SOURCE_OK] = COPY_DONE,
                                               [SOURCE_AWAY] = COPY_AWAY,
                                               [SOURCE_GAP] = COPY_GAP,
                                               [SOURCE_REFUSED] = COPY_UNABLE};
    return results[err];
}

static enum copy_result result_of_files(enum backup_err err)
{
    return err == BACKUP_OK ? COPY_DONE : err == BACKUP_DISK ? COPY_UNABLE : COPY_PROBLEM;
}

static const struct backup_chain *newest_chain(const struct copy *copy)
{
    return &copy->manifest.chains[copy->manifest.chain_count - 1];
}

/* A cluster that a restore or a recovery has made may follow its predecessor. But two such clusters
 * must not take turns, or a restore would get the data of either. */
static enum copy_result check_cluster(const struct copy *copy, bool continues, struct buf *error)
{
    const struct source_cut *cut = &copy->source.cut;
    const struct backup_chain *newest = newest_chain(copy);
    if (newest->cluster_id == cut->cluster_id) {
        if (newest->shard_count == cut->shard_count || !continues)
            return COPY_DONE;
        buf_printf(error, "the cluster has %" PRIu64 " shards instead of %" PRIu64,
                   cut->shard_count, newest->shard_count);
        return COPY_GAP;
    }
    bool is_related = cluster_ids_are_related(newest->cluster_id, cut->cluster_id);
    bool is_successor = is_related;
    for (size_t i = 0; i < BACKUP_FORMER_MAX && !copy->may_return; i++)
        is_successor &= copy->manifest.former_ids[i] != cut->cluster_id;
    if (is_successor && !continues)
        return COPY_DONE;
    buf_printf(
        error,
        "%s has the backup of cluster %016" PRIx64 ", but %s belongs to cluster %016" PRIx64 "%s",
        copy->writer.dir, newest->cluster_id, client_address(copy->source.client), cut->cluster_id,
        is_successor ? ", which was restored or recovered" : "; use another directory");
    if (is_related && !is_successor)
        buf_append_string(error, ", or give --force if the other cluster is only a copy");
    return is_successor ? COPY_GAP : COPY_PROBLEM;
}

/* The first manifest has no chain. It shows that the files of the first base are ours to
 * replace. */
static enum copy_result adopt_cluster(struct copy *copy, struct buf *error)
{
    const struct source_cut *cut = &copy->source.cut;
    struct backup_manifest *manifest = &copy->manifest;
    if (cut->cluster_version > manifest->cluster_version)
        manifest->cluster_version = cut->cluster_version;
    manifest->slot_rules = cut->slot_rules;
    manifest->cluster_id = cut->cluster_id;
    manifest->shard_count = cut->shard_count;
    if (manifest->chain_count > 0)
        return COPY_DONE;
    return result_of_files(
        backup_manifest_write(copy->writer.storage, copy->writer.dir, manifest, error));
}

static enum copy_result read_stream(struct copy *copy, const char *what,
                                    enum copy_result (*use)(struct copy *,
                                                            const struct backup_frame *,
                                                            struct bytes, struct buf *),
                                    struct buf *error)
{
    enum copy_result result = COPY_DONE;
    copy->received_size = 0;
    while (result == COPY_DONE) {
        struct backup_frame frame;
        struct bytes rows;
        bool has_ended;
        enum source_err err = source_next_frame(&copy->source, &frame, &rows, &has_ended, error);
        if (err != SOURCE_OK || has_ended)
            return result_of_source(err);
        result = use(copy, &frame, rows, error);
        copy->received_size += rows.size;
        tool_progress(copy->tool, what, copy->received_size, 0);
    }
    return result;
}

static enum copy_result commit(struct copy *copy, struct buf *error)
{
    struct backup_chain before = {0};
    if (!copy->writer.is_new_chain)
        before = *newest_chain(copy);
    uint64_t time_us = copy->source.cut.time_us;
    enum backup_err err =
        backup_writer_commit(&copy->writer, time_us > before.until_us ? time_us : before.until_us,
                             copy->positions, error);
    if (err == BACKUP_OK) {
        copy->file_count += newest_chain(copy)->file_count - before.file_count;
        copy->written_size += newest_chain(copy)->size - before.size;
    }
    return result_of_files(err);
}

/* ---- the log ---- */

static enum copy_result note_position(struct copy *copy, const struct backup_frame *frame,
                                      struct bytes rows, struct buf *error)
{
    (void)rows;
    (void)error;
    copy->positions[frame->shard] =
        (struct backup_position){frame->index, frame->term, frame->stamp_us};
    return COPY_DONE;
}

static enum copy_result report_other_history(const struct copy *copy, uint32_t shard,
                                             struct buf *error)
{
    buf_printf(error, "%s: the log of shard %" PRIu32 " does not continue the backup",
               client_address(copy->source.client), shard);
    return COPY_GAP;
}

/* The stream of a shard begins with the last entry that the backup has. If that entry differs, the
 * cluster has lost entries, or was started from an old copy of its directories. Its later entries
 * then belong to another history, and the two together would be a state that has never existed. */
static enum copy_result add_entry(struct copy *copy, const struct backup_frame *frame,
                                  struct bytes rows, struct buf *error)
{
    struct backup_position last = copy->positions[frame->shard];
    if (!copy->has_overlap[frame->shard]) {
        copy->has_overlap[frame->shard] = true;
        bool is_same = frame->term == last.term && frame->stamp_us == last.stamp_us;
        return frame->index == last.index && (is_same || NODE_MUTANT(backups_join_other_histories))
                   ? COPY_DONE
                   : report_other_history(copy, frame->shard, error);
    }
    if (frame->index != last.index + 1)
        return report_other_history(copy, frame->shard, error);
    (void)note_position(copy, frame, rows, error);
    copy->progress += frame->index <= copy->first_indexes[frame->shard];
    struct backup_section section = {frame->shard, frame->stamp_us, rows};
    return result_of_files(backup_writer_add(&copy->writer, &section, error));
}

static void begin_log(struct copy *copy)
{
    size_t count = copy->manifest.shard_count;
    memcpy(copy->positions, copy->manifest.positions, count * sizeof(*copy->positions));
    memcpy(copy->first_indexes, copy->source.cut.indexes, count * sizeof(*copy->first_indexes));
    backup_writer_continue_chain(&copy->writer);
    copy->has_partial_log = true;
}

/* Adds the entries after copy->positions, up to the cut. */
static enum copy_result add_log(struct copy *copy, struct buf *error)
{
    memset(copy->has_overlap, 0, sizeof(copy->has_overlap));
    enum copy_result result =
        result_of_source(source_open_log(&copy->source, copy->positions, error));
    if (result == COPY_DONE)
        result = read_stream(copy, "copying the log", add_entry, error);
    for (uint32_t shard = 0; result == COPY_DONE && shard < copy->manifest.shard_count; shard++)
        if (!copy->has_overlap[shard] ||
            copy->positions[shard].index != copy->source.cut.indexes[shard])
            result = report_other_history(copy, shard, error);
    return result;
}

static enum copy_result copy_log(struct copy *copy, struct buf *error)
{
    if (!copy->has_partial_log)
        begin_log(copy);
    enum copy_result result = add_log(copy, error);
    copy->has_partial_log = result != COPY_DONE && !NODE_MUTANT(backups_use_one_archive);
    return result == COPY_DONE ? commit(copy, error) : result;
}

/* ---- the base ---- */

/* Reads only the last entry of each shard in the cut. Without an archive, the terms remain unknown,
 * and the next backup takes a base again. */
static enum copy_result learn_positions(struct copy *copy, struct buf *error)
{
    for (uint32_t shard = 0; shard < copy->manifest.shard_count; shard++)
        copy->positions[shard] = (struct backup_position){.index = copy->source.cut.indexes[shard]};
    enum copy_result result =
        result_of_source(source_open_log(&copy->source, copy->positions, error));
    if (result == COPY_DONE)
        result = read_stream(copy, "copying the log", note_position, error);
    if (result != COPY_GAP)
        return result;
    buf_clear(error);
    return COPY_DONE;
}

static enum copy_result add_rows(struct copy *copy, const struct backup_frame *frame,
                                 struct bytes rows, struct buf *error)
{
    struct backup_section section = {frame->shard, copy->source.cut.time_us, rows};
    return result_of_files(
        backup_writer_add_to_draft(&copy->writer, &section, copy->positions, error));
}

/* The log brings the rows of an interrupted base up to this cut. It also writes later rows, but
 * their last values are those of the cut. Returns COPY_GAP if the draft is useless. */
static enum copy_result resume_base(struct copy *copy, struct buf *error)
{
    const struct backup_draft *draft = &copy->manifest.draft;
    const struct source_cut *cut = &copy->source.cut;
    if (draft->chain.number == 0 || draft->chain.cluster_id != cut->cluster_id ||
        draft->chain.shard_count != cut->shard_count)
        return COPY_GAP;
    uint32_t shard = 0;
    struct buf key = {0};
    enum backup_err err =
        backup_writer_resume_draft(&copy->writer, cut->time_us, &shard, &key, error);
    enum copy_result result = err == BACKUP_DAMAGED ? COPY_GAP : result_of_files(err);
    memcpy(copy->positions, draft->positions, sizeof(copy->positions));
    if (result == COPY_DONE)
        result = NODE_MUTANT(backups_resume_without_log) ? learn_positions(copy, error)
                                                         : add_log(copy, error);
    if (result == COPY_DONE) {
        tool_note(copy->tool, "resuming an interrupted base after %" PRIu64 " bytes",
                  draft->chain.size);
        result = result_of_source(source_open_base(&copy->source, shard, buf_bytes(&key), error));
    }
    buf_free(&key);
    return result;
}

static enum copy_result begin_base(struct copy *copy, struct buf *error)
{
    if (error->size > 0)
        tool_note(copy->tool, "%.*s; beginning the interrupted base again", (int)error->size,
                  (const char *)error->data);
    buf_clear(error);
    enum copy_result result = learn_positions(copy, error);
    if (result == COPY_DONE)
        result = result_of_files(
            backup_writer_begin_chain(&copy->writer, copy->source.cut.time_us, error));
    if (result == COPY_DONE)
        result = result_of_source(source_open_base(&copy->source, 0, BYTES_LITERAL(""), error));
    return result;
}

static enum copy_result copy_base(struct copy *copy, struct buf *error)
{
    enum copy_result result = resume_base(copy, error);
    if (result == COPY_GAP)
        result = begin_base(copy, error);
    if (result == COPY_DONE)
        result = read_stream(copy, "copying the base", add_rows, error);
    if (result == COPY_DONE)
        result = commit(copy, error);
    if (result == COPY_DONE) {
        copy->needs_base = false;
        copy->base_count++;
    }
    return result;
}

static bool is_base_due(const struct copy *copy)
{
    const struct backup_chain *chain = newest_chain(copy);
    return copy->needs_base || copy->manifest.draft.chain.number != 0 ||
           chain->file_count - chain->base_file_count >= LOG_FILES_MAX ||
           (copy->keep_us > 0 && chain->until_us - chain->from_us >= copy->keep_us);
}

/* ---- the round ---- */

static enum copy_result copy_from_node(struct copy *copy, bool continues, struct buf *error)
{
    buf_clear(error);
    bool takes_base = !continues || is_base_due(copy);
    enum copy_result result = result_of_source(source_begin(&copy->source, takes_base, error));
    if (result == COPY_DONE && copy->manifest.chain_count > 0)
        result = check_cluster(copy, continues, error);
    if (result == COPY_DONE)
        result = adopt_cluster(copy, error);
    if (result == COPY_DONE && continues)
        result = copy_log(copy, error);
    if (result == COPY_DONE && takes_base)
        result = copy_base(copy, error);
    if (result == COPY_DONE)
        source_end(&copy->source);
    return result;
}

/* A split and a lost cut are no faults of the node, and the tool may reach no other node. */
static enum copy_result copy_with_new_cuts(struct copy *copy, bool continues, struct buf *error)
{
    for (int lost_count = 0;;) {
        enum copy_result result = copy_from_node(copy, continues, error);
        if (result != COPY_AWAY)
            return result;
        if (source_error_contains(error, BACKUP_SPLIT_TEXT))
            continue;
        if (!source_error_contains(error, BACKUP_LOST_TEXT) || ++lost_count == LOST_CUTS_MAX)
            return result;
        tool_note(copy->tool, "%.*s; continuing with a new cut", (int)error->size,
                  (const char *)error->data);
    }
}

/* Tries the nodes in turn, until none of them has brought the log further. Entries after the first
 * cut do not count, because there are always new ones. Returns COPY_GAP if a node had a gap, and
 * all others had one too or were not available. If none was available, the error has all reasons.
 */
static enum copy_result copy_from_any_node(struct copy *copy, bool continues, struct buf *error)
{
    struct buf gap = {0}, reasons = {0};
    enum copy_result result = COPY_AWAY;
    copy->has_partial_log = false;
    for (size_t failures = 0; failures < source_node_count(&copy->source); failures++) {
        uint64_t progress = copy->progress;
        result = copy_with_new_cuts(copy, continues, error);
        if (result != COPY_AWAY && result != COPY_GAP)
            break;
        if (copy->has_partial_log && copy->progress != progress) {
            failures = 0;
            buf_clear(&gap);
            buf_clear(&reasons);
        }
        buf_printf(&reasons, "%s%.*s", reasons.size > 0 ? "; " : "", (int)error->size,
                   (const char *)error->data);
        if (result == COPY_GAP && gap.size == 0)
            buf_append(&gap, buf_bytes(error));
        source_use_next_node(&copy->source);
    }
    if (gap.size > 0 && (result == COPY_AWAY || result == COPY_GAP)) {
        buf_clear(error);
        buf_append(error, buf_bytes(&gap));
        result = COPY_GAP;
    } else if (result == COPY_AWAY) {
        buf_clear(error);
        buf_append(error, buf_bytes(&reasons));
    }
    buf_free(&gap);
    buf_free(&reasons);
    return result;
}

enum copy_result copy_round(struct copy *copy, struct buf *error)
{
    if (copy->manifest.chain_count > 0) {
        enum copy_result result = copy_from_any_node(copy, true, error);
        if (result == COPY_DONE && is_base_due(copy))
            result = copy_from_any_node(copy, true, error);
        if (result != COPY_GAP)
            return result;
        tool_note(copy->tool, "%.*s; taking a new base", (int)error->size,
                  (const char *)error->data);
    }
    enum copy_result result = copy_from_any_node(copy, false, error);
    return result == COPY_GAP ? COPY_UNABLE : result;
}
