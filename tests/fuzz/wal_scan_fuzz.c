/* Scans any bytes as a log segment. The scan must refuse the bytes or return entries with
 * consecutive indexes. The first input byte chooses what the other bytes are: a segment, a segment
 * whose checksums are corrected before the scan, or a script. A script describes records and
 * openings that are mostly valid, because random bytes hardly ever pass the first opening. */
#include <stddef.h>
#include <stdint.h>

#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "raft/wal/scan.h"

enum {
    STORE = 77,
    SEGMENT_AT = 8,
    SIZE_AT = 32,
    STEP_SIZE =
        4, /* bytes of a script for one batch: kind, group, number, and whether it is wild */
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Writes a valid checksum to each batch. The size in its header gives the position of the next
 * batch. */
static void sign(uint8_t *segment, size_t size)
{
    size_t offset = 0;
    while (size - offset >= WAL_HEADER_SIZE) {
        uint8_t *batch = segment + offset;
        put_le32(batch, WAL_MAGIC);
        put_le64(batch + SEGMENT_AT, 1);
        uint64_t batch_size = get_le64(batch + SIZE_AT);
        if (batch_size < WAL_HEADER_SIZE || batch_size > size - offset)
            return;
        wal_put_checksum(batch, 0);
        wal_put_checksum(batch, hash_bytes(bytes_of(batch, (size_t)batch_size), offset));
        offset += (size_t)batch_size;
    }
}

static void check(const struct wal_replay *replay)
{
    uint32_t count = 0;
    ASSERT(replay->group_end <= WAL_GROUPS_MAX);
    ASSERT(replay->group_end == 0 || replay->groups[replay->group_end - 1].state.exists);
    for (uint32_t i = 0; i < replay->group_end; i++) {
        const struct wal_group_state *group = &replay->groups[i].state;
        count += group->exists;
        ASSERT(group->exists || (group->entry_count == 0 && group->hard.term == 0));
        ASSERT(group->base.index <= group->flushed.index);
        for (size_t j = 0; j < group->entry_count; j++) {
            const struct entry *entry = group->entries[j];
            ASSERT(entry->index == group->base.index + 1 + j);
            ASSERT(entry_is_valid(entry->kind, bytes_of(entry->payload, entry->size)));
        }
    }
    ASSERT(count == replay->group_count);
}

/* ---- scripts ---- */

static const struct wal_replay_group *find_group(const struct wal_replay *replay, uint32_t id)
{
    return id < replay->group_end && replay->groups[id].state.exists ? &replay->groups[id] : NULL;
}

static void put_record(struct buf *out, enum wal_record_kind kind, uint32_t id, uint64_t index,
                       uint64_t term)
{
    bool is_entry = kind == WAL_RECORD_ENTRY || kind == WAL_RECORD_COPY;
    struct wal_record record = {kind, is_entry ? ENTRY_NOOP : 0, id, index, term, {0}};
    wal_append_record(out, &record, 0);
}

/* Lists the groups of the replay, except that the group `toggled` is left out or invented. */
static void put_opening(struct buf *out, const struct wal_replay *replay, uint32_t toggled)
{
    static const struct wal_replay_group invented = {0};
    struct buf triples = {0};
    for (uint32_t id = 0; id <= WAL_GROUPS_MAX; id++) {
        const struct wal_replay_group *group = find_group(replay, id);
        if (id == toggled)
            group = group == NULL ? &invented : NULL;
        if (group == NULL)
            continue;
        put_record(&triples, WAL_RECORD_HARD, id, 0, group->state.hard.term);
        put_record(&triples, WAL_RECORD_FLUSHED, id, group->state.flushed.index, 1);
        put_record(&triples, WAL_RECORD_BASE, id, group->state.base.index, 1);
    }
    put_record(out, WAL_RECORD_STORE, (uint32_t)(triples.size / WAL_RECORD_SIZE / 3), STORE, 0);
    buf_append(out, buf_bytes(&triples));
    buf_free(&triples);
}

/* Appends a record that the replay accepts. It has the wanted kind if that is possible. */
static void put_fitting_record(struct buf *out, const struct wal_replay *replay,
                               enum wal_record_kind kind, uint32_t id, uint64_t number)
{
    const struct wal_replay_group *group = find_group(replay, id);
    if (group == NULL) {
        put_record(out, WAL_RECORD_ADD, id, 0, 0);
        return;
    }
    const struct wal_group_state *state = &group->state;
    uint64_t last = group->top > state->base.index ? group->top : state->base.index;
    if (kind == WAL_RECORD_HARD)
        put_record(out, kind, id, 0, state->hard.term + number);
    else if (kind == WAL_RECORD_BASE)
        put_record(out, kind, id, state->flushed.index, 1);
    else if (kind == WAL_RECORD_FLUSHED || kind == WAL_RECORD_RESET)
        put_record(out, kind, id, state->flushed.index + number, 1);
    else
        put_record(out, kind == WAL_RECORD_COPY ? kind : WAL_RECORD_ENTRY, id,
                   last >= number ? last + 1 - number : 1, 1);
}

/* Replays one batch for each step of the script. Only a wild step may be refused. */
static enum wal_err run_script(struct wal_replay *replay, struct bytes script, struct buf *error)
{
    static const uint32_t ids[] = {0, 1, 2, 40, WAL_GROUPS_MAX - 1, WAL_GROUPS_MAX};
    struct buf records = {0};
    uint64_t segment = 0;
    enum wal_err err = WAL_OK;
    for (size_t at = 0; err == WAL_OK && script.size - at >= STEP_SIZE; at += STEP_SIZE) {
        const uint8_t *step = script.data + at;
        enum wal_record_kind kind = (enum wal_record_kind)(1 + step[0] % WAL_RECORD_ADD);
        bool is_wild = step[3] % 32 == 31;
        uint32_t id = ids[step[1] % (COUNT_OF(ids) - !is_wild)];
        bool opens = segment == 0 || kind == WAL_RECORD_STORE;
        buf_clear(&records);
        if (opens)
            put_opening(&records, replay, is_wild || segment == 0 ? id : UINT32_MAX);
        else if (is_wild)
            put_record(&records, kind, id, step[2] % 4, step[2] / 4 % 2);
        else
            put_fitting_record(&records, replay, kind, id, step[2] % 3);
        segment += opens;
        err = wal_replay_batch(replay, segment, opens, buf_bytes(&records), error);
        ASSERT(err == WAL_OK || is_wild);
    }
    buf_free(&records);
    return err;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    size_t segment_size = size - 1;
    uint8_t *segment = mem_alloc(segment_size);
    memcpy(segment, data + 1, segment_size);
    if (data[0] % 4 == 1)
        sign(segment, segment_size);
    struct bytes input = bytes_of(segment, segment_size);
    struct wal_scan scan;
    struct buf error = {0};
    wal_scan_init(&scan, "dir", STORE);
    enum wal_err err = data[0] % 4 >= 2 ? run_script(&scan.replay, input, &error)
                                        : wal_scan_segment(&scan, 1, input, &error);
    if (err == WAL_OK)
        err = wal_scan_finish(&scan, &error);
    if (err == WAL_OK)
        check(&scan.replay);
    else
        ASSERT(error.size > 0);
    wal_scan_fini(&scan);
    buf_free(&error);
    mem_free(segment);
    return 0;
}
