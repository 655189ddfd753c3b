/* Tests for the content of frames: Raft messages, limits, and damaged bytes. */
#include "base/util/prng.h"
#include "peers_wire.h"

#include "raft/peers/link.h"
#include "raft/peers/message.h"
#include "base/util/mem.h"
#include "base/codec/fields.h"
#include "base/codec/rows.h"

static struct box box;

static int begin(void **state)
{
    (void)state;
    wire_begin(&box);
    return 0;
}

static int end(void **state)
{
    (void)state;
    box_end(&box);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

static struct raft_message message_of(enum raft_message_kind kind)
{
    return (struct raft_message){.kind = kind, .from = 1, .to = 2, .term = 7};
}

/* ---- raft messages ---- */

static void appends_arrive_however_the_bytes_are_divided(void **state)
{
    (void)state;
    struct entry *entries[3];
    entries[0] = entry_new(ENTRY_NOOP, NULL, 0);
    uint8_t *members = mem_alloc(5);
    memcpy(members, "12345", 5);
    entries[1] = entry_new(ENTRY_MEMBERS, members, 5);
    entries[2] = entry_new(ENTRY_NOOP, NULL, 0);
    for (uint64_t i = 0; i < 3; i++)
        entries[i]->term = 4 + i;
    for (size_t piece = 1; piece < 200; piece += 37) {
        struct raft_message message = message_of(RAFT_APPEND);
        message.append =
            (struct raft_append){.prev_index = 10, .prev_term = 3, .commit = 9, .count = 3};
        assert_int_equal(peers_send_append(box.nodes[0].peers, 5, &message, entries, 3), 3);
        wire_move(&box, 0, 1, PEERS_APPEND, piece);
        assert_int_equal(box.nodes[1].note_count, 1);
        const struct box_note *note = box_find(&box, 1, PEERS_IN_MESSAGE, 0);
        const struct raft_message *got = &note->input.raft.message;
        assert_int_equal(note->input.node, 1);
        assert_int_equal(note->input.raft.group, 5);
        assert_int_equal(got->kind, RAFT_APPEND);
        assert_int_equal(got->from, 1);
        assert_int_equal(got->to, 2);
        assert_int_equal(got->term, 7);
        assert_int_equal(got->append.prev_index, 10);
        assert_int_equal(got->append.prev_term, 3);
        assert_int_equal(got->append.commit, 9);
        assert_int_equal(got->append.count, 3);
        assert_null(got->append.changes);
        const raft_term *terms = (const raft_term *)(const void *)note->terms.data;
        for (uint64_t i = 0; i < 3; i++)
            assert_int_equal(terms[i], 4 + i);
        assert_int_equal(note->entries.size, 5);
        assert_memory_equal(note->entries.data, "12345", 5);
        box_forget(&box.nodes[1]);
    }
    for (int i = 0; i < 3; i++)
        entry_release(entries[i]);
}

/* An append frame has about half a megabyte of entries, and at least one entry. */
static void entries_beyond_one_frame_are_not_sent(void **state)
{
    (void)state;
    struct entry *entries[4];
    for (int i = 0; i < 4; i++)
        entries[i] = entry_new(ENTRY_MEMBERS, mem_zero(600000), 600000);
    struct raft_message message = message_of(RAFT_APPEND);
    message.append.count = 4;
    assert_int_equal(peers_send_append(box.nodes[0].peers, 0, &message, entries, 4), 1);
    struct entry *big = entry_new(ENTRY_MEMBERS, mem_zero(2000000), 2000000);
    struct entry *two[2] = {big, big};
    message.append.count = 2;
    wire_turn(&box, 0);
    assert_int_equal(peers_send_append(box.nodes[0].peers, 0, &message, two, 2), 1);
    wire_move(&box, 0, 1, PEERS_APPEND, SIZE_MAX);
    assert_int_equal(box_count(&box, 1, PEERS_IN_MESSAGE), 2);
    assert_int_equal(box_find(&box, 1, PEERS_IN_MESSAGE, 1)->entries.size, 2000000);
    for (int i = 0; i < 4; i++)
        entry_release(entries[i]);
    entry_release(big);
}

/* 256 shards cost one frame per tick and direction, and one for the answers. */
static void heartbeats_of_all_groups_share_a_frame(void **state)
{
    (void)state;
    drain(&box);
    struct peers_counters before = peers_counters(box.nodes[0].peers);
    box.ahead_us += BOX_TICK_US;
    peers_tick(box.nodes[0].peers, (struct turn_time){.boot_us = box.ahead_us, .wall_us = 5});
    for (uint32_t group = 0; group < 256; group++) {
        struct raft_message message = message_of(RAFT_HEARTBEAT);
        message.heartbeat = (struct raft_heartbeat){.round = group + 1, .commit = group * 2};
        peers_send_message(box.nodes[0].peers, group, &message);
    }
    peers_flush(box.nodes[0].peers);
    assert_int_equal(peers_counters(box.nodes[0].peers).frames_out, before.frames_out + 1);
    struct peers_counters other = peers_counters(box.nodes[1].peers);
    wire_move(&box, 0, 1, PEERS_CONTROL, SIZE_MAX);
    assert_int_equal(peers_counters(box.nodes[1].peers).frames_in, other.frames_in + 1);
    assert_int_equal(box_count(&box, 1, PEERS_IN_MESSAGE), 256);
    for (uint32_t group = 0; group < 256; group++) {
        const struct peers_input *input = &box_find(&box, 1, PEERS_IN_MESSAGE, group)->input;
        assert_int_equal(input->raft.group, group);
        assert_int_equal(input->raft.message.heartbeat.round, group + 1);
        struct raft_message answer = {.kind = RAFT_HEARTBEAT_ANSWER, .from = 2, .to = 1, .term = 7};
        answer.heartbeat_answer.round = group + 1;
        peers_send_message(box.nodes[1].peers, group, &answer);
    }
    drain(&box);
}

static void heartbeats_measure_clocks_and_round_trips(void **state)
{
    (void)state;
    assert_int_equal(peers_clock(box.nodes[1].peers, 1).wall_us, 0);
    assert_int_equal(peers_clock(box.nodes[1].peers, 99).wall_us, 0);
    drain(&box);
    struct peers_clock clock = peers_clock(box.nodes[1].peers, 1);
    assert_int_equal(clock.wall_us, 1000);
    assert_int_equal(clock.boot_us, box.ahead_us);
    assert_int_equal(peers_clock(box.nodes[0].peers, 2).wall_us, 2000);
    box.ahead_us += BOX_TICK_US;
    wire_turn(&box, 0);
    box.ahead_us += 300; /* on the way */
    wire_move(&box, 0, 1, PEERS_CONTROL, SIZE_MAX);
    box.ahead_us += 400; /* on the way back */
    wire_move(&box, 1, 0, PEERS_CONTROL, SIZE_MAX);
    struct peers_status status = box_status(&box, 0, 1);
    assert_true(status.rtt_us > 0 && status.rtt_us <= 700);
}

/* Tests the queue with max - 1, max and max + 1 bytes. Dropped messages are counted, and an
 * empty queue accepts a frame of any size. */
static void control_messages_beyond_the_limit_are_dropped_and_counted(void **state)
{
    (void)state;
    drain(&box);
    struct raft_message message = message_of(RAFT_VOTE);
    size_t sent = 0, before = 0;
    for (;;) {
        peers_send_message(box.nodes[0].peers, 0, &message);
        size_t queued = box_status(&box, 0, 1).queued[PEERS_CONTROL];
        assert_true(queued <= PEERS_CONTROL_QUEUE_MAX);
        if (queued == before)
            break;
        before = queued;
        sent++;
    }
    assert_true(before + FRAME_HEADER_SIZE + MESSAGE_SIZE_MAX > PEERS_CONTROL_QUEUE_MAX);
    assert_int_equal(box_status(&box, 0, 1).dropped, 1);
    struct raft_message beat = message_of(RAFT_HEARTBEAT);
    for (uint32_t group = 0; group < 3; group++)
        peers_send_message(box.nodes[0].peers, group, &beat);
    peers_flush(box.nodes[0].peers);
    struct buf bytes = {0};
    peers_wire_take_output(box.nodes[0].peers, 2, PEERS_CONTROL, &bytes);
    assert_true(bytes.size <= PEERS_CONTROL_QUEUE_MAX);
    buf_free(&bytes);
    assert_true(sent > 10000);
}

static struct entry *entry_of_size(uint32_t size)
{
    return entry_new(ENTRY_MEMBERS, mem_zero(size), size);
}

/* A follower that is far behind gets a limited amount per turn, and the next turn starts at
 * once. */
static void entries_beyond_the_limit_of_a_tick_are_sent_in_the_next(void **state)
{
    (void)state;
    enum { COUNT = 24, SIZE = 100000 };
    struct entry *entries[COUNT];
    struct raft_message message = message_of(RAFT_APPEND);
    struct peers *peers = box.nodes[0].peers;
    for (int i = 0; i < COUNT; i++)
        entries[i] = entry_of_size(SIZE);
    uint32_t sent = 0;
    for (int turn = 0; sent < COUNT; turn++) {
        size_t before = box_status(&box, 0, 1).queued[PEERS_APPEND];
        uint32_t now = 1;
        while (sent < COUNT && now > 0) {
            message.append.count = COUNT - sent;
            now = peers_send_append(peers, 0, &message, entries + sent, COUNT - sent);
            sent += now;
        }
        size_t queued = box_status(&box, 0, 1).queued[PEERS_APPEND];
        assert_in_range(queued - before, SIZE, PEERS_APPEND_TICK_MAX);
        assert_true(turn < 5);
        assert_int_equal(peers_deadline(peers) <= box.ahead_us, sent < COUNT);
        wire_turn(&box, 0);
        assert_int_equal(box_count(&box, 0, PEERS_IN_APPEND_ROOM), sent < COUNT);
        box_forget(&box.nodes[0]);
    }
    assert_int_equal(box_status(&box, 0, 1).dropped, 0);
    for (int i = 0; i < COUNT; i++)
        entry_release(entries[i]);
}

static void entries_are_on_their_way_until_the_other_node_has_received_them(void **state)
{
    (void)state;
    struct entry *entry = entry_of_size(1800);
    struct raft_message message = message_of(RAFT_APPEND);
    struct peers *peers = box.nodes[0].peers;
    message.append.count = 1;
    assert_false(peers_is_sending_entries(peers, 2, 3));
    assert_int_equal(peers_send_append(peers, 3, &message, &entry, 1), 1);
    assert_true(peers_is_sending_entries(peers, 2, 3));
    assert_false(peers_is_sending_entries(peers, 2, 4));
    wire_move(&box, 0, 1, PEERS_APPEND, SIZE_MAX);
    assert_false(peers_is_sending_entries(peers, 2, 3));
    entry_release(entry);
}

/* ---- large entries ---- */

/* Returns an entry with rows of `size` bytes in total. */
static struct entry *entry_of_rows(size_t size)
{
    enum { VALUE_SIZE = 1000 };
    struct buf payload = {0};
    static const uint8_t value[VALUE_SIZE];
    put_u64(&payload, 1); /* the time */
    for (uint32_t i = 0; payload.size + 2 * VALUE_SIZE < size; i++)
        rows_append(&payload, ROW_PUT, bytes_of(&i, sizeof(i)), bytes_of(value, VALUE_SIZE));
    size_t left = size - payload.size - ROWS_HEADER_SIZE - 1;
    uint8_t *last = rows_append_space(&payload, ROW_PUT, BYTES_LITERAL("x"), left);
    memset(last, 7, left);
    assert_int_equal(payload.size, size);
    return entry_new(ENTRY_ROWS, payload.data, payload.size);
}

static void a_large_entry_is_sent_in_parts(void **state)
{
    (void)state;
    enum { SIZE = 5000001 };
    struct entry *large = entry_of_rows(SIZE), *small = entry_of_size(1800);
    struct raft_message message = message_of(RAFT_APPEND);
    struct peers *peers = box.nodes[0].peers;
    large->term = 6;
    message.append = (struct raft_append){.prev_index = 10, .prev_term = 3, .count = 1};
    assert_int_equal(peers_send_append(peers, 3, &message, &large, 1), 1);
    assert_true(peers_is_sending_entries(peers, 2, 3));
    assert_false(peers_is_sending_entries(peers, 2, 4));
    int turns = 0;
    for (; large->refs > 1; turns++) {
        peers_tick(peers, (struct turn_time){.boot_us = box.ahead_us, .wall_us = 1000});
        /* Entries of other groups need not wait, unless they are large, too. */
        assert_int_equal(peers_send_append(peers, 3, &message, &small, 1), 0);
        assert_int_equal(peers_send_append(peers, 4, &message, &large, 1), 0);
        assert_int_equal(peers_send_append(peers, 4, &message, &small, 1), 1);
        assert_true(peers_deadline(peers) <= box.ahead_us);
        peers_flush(peers);
        assert_true(box_status(&box, 0, 1).queued[PEERS_APPEND] < 3 * PEERS_APPEND_TICK_MAX);
        wire_move(&box, 0, 1, PEERS_APPEND, SIZE_MAX);
        wire_turn(&box, 0);
    }
    wire_turn(&box, 0);
    wire_move(&box, 0, 1, PEERS_APPEND, SIZE_MAX);
    assert_int_equal(box_count(&box, 0, PEERS_IN_APPEND_ROOM), 1);
    assert_in_range(turns, SIZE / PEERS_APPEND_TICK_MAX / 3, SIZE / PEERS_ENTRY_PART_MAX + 1);
    assert_int_equal(box_count(&box, 1, PEERS_IN_MESSAGE), turns + 1);
    const struct box_note *note = box_find(&box, 1, PEERS_IN_MESSAGE, (size_t)turns);
    assert_int_equal(note->input.raft.group, 3);
    assert_int_equal(note->input.raft.message.append.prev_index, 10);
    assert_int_equal(*(const raft_term *)(const void *)note->terms.data, 6);
    assert_int_equal(note->entries.size, SIZE);
    assert_memory_equal(note->entries.data, large->payload, SIZE);
    assert_int_equal(large->refs, 1);
    /* On a slow link, the last parts may still be on their way, even if the next entry follows. */
    assert_int_equal(peers_send_append(peers, 4, &message, &large, 1), 1);
    assert_true(peers_is_sending_entries(peers, 2, 4));
    assert_true(peers_is_sending_entries(peers, 2, 3));
    peers_tick(peers, (struct turn_time){.boot_us = box.ahead_us + 1100000, .wall_us = 1000});
    assert_true(peers_is_sending_entries(peers, 2, 4));
    assert_false(peers_is_sending_entries(peers, 2, 3));
    entry_release(large);
    entry_release(small);
}

static void a_large_entry_ends_with_its_link(void **state)
{
    (void)state;
    struct entry *large = entry_of_rows(5000000);
    struct raft_message message = message_of(RAFT_APPEND);
    struct peers *peers = box.nodes[0].peers;
    message.append.count = 1;
    assert_int_equal(peers_send_append(peers, 3, &message, &large, 1), 1);
    assert_int_equal(peers_send_append(peers, 3, &message, &large, 1), 0);
    peers_flush(peers);
    peers_wire_close_link(peers, 2, PEERS_APPEND);
    wire_turn(&box, 0);
    wire_turn(&box, 0);
    assert_int_equal(box_count(&box, 0, PEERS_IN_APPEND_ROOM), 1);
    assert_false(peers_is_sending_entries(peers, 2, 3));
    assert_int_equal(large->refs, 1);
    entry_release(large);
}

/* If the link breaks while entries wait for room in its queue, PEERS_IN_APPEND_ROOM must still
 * follow. */
static void refused_entries_are_requested_again_when_the_link_breaks(void **state)
{
    (void)state;
    struct entry *entry = entry_of_size(PEERS_APPEND_QUEUE_AIM + 1);
    struct raft_message message = message_of(RAFT_APPEND);
    message.append.count = 1;
    struct peers *peers = box.nodes[0].peers;
    assert_int_equal(peers_send_append(peers, 0, &message, &entry, 1), 1);
    assert_int_equal(peers_send_append(peers, 0, &message, &entry, 1), 0);
    peers_wire_close_link(peers, 2, PEERS_APPEND);
    wire_turn(&box, 0);
    wire_turn(&box, 0);
    assert_int_equal(box_count(&box, 0, PEERS_IN_APPEND_ROOM), 1);
    entry_release(entry);
}

static void without_a_link_messages_are_dropped_and_counted(void **state)
{
    (void)state;
    struct raft_message message = message_of(RAFT_VOTE);
    struct raft_message append = message_of(RAFT_APPEND);
    struct raft_message beat = message_of(RAFT_HEARTBEAT);
    for (int channel = 0; channel < PEERS_CHANNELS; channel++)
        peers_wire_close_link(box.nodes[0].peers, 2, (enum peers_channel)channel);
    peers_send_message(box.nodes[0].peers, 0, &message);
    peers_send_message(box.nodes[0].peers, 0, &beat);
    assert_int_equal(peers_send_append(box.nodes[0].peers, 0, &append, NULL, 0), 0);
    assert_int_equal(box_status(&box, 0, 1).dropped, 3);
    message.to = 9; /* nobody */
    peers_send_message(box.nodes[0].peers, 0, &message);
    wire_turn(&box, 0);
    assert_int_equal(box_count(&box, 0, PEERS_IN_LINK_DOWN), PEERS_CHANNELS);
}

/* ---- damage ---- */

/* Flips each bit of each kind of frame: the frame returns no input, and the link is closed and
 * counted. */
static void a_flipped_bit_ends_the_link(void **state)
{
    (void)state;
    uint64_t serial = 10;
    struct prng prng = prng_init(1);
    for (int i = 0; i < 300; i++) {
        struct raft_message message = message_of(RAFT_VOTE);
        message.vote.last_index = 5;
        drain(&box);
        peers_send_message(box.nodes[0].peers, 3, &message);
        struct buf bytes = {0};
        peers_wire_take_output(box.nodes[0].peers, 2, PEERS_CONTROL, &bytes);
        bytes.data[prng_below(&prng, bytes.size)] ^= (uint8_t)(1 << prng_below(&prng, 8));
        uint64_t before = peers_counters(box.nodes[1].peers).frames_refused;
        peers_wire_add_input(box.nodes[1].peers, 1, PEERS_CONTROL, buf_bytes(&bytes));
        buf_free(&bytes);
        wire_turn(&box, 1);
        assert_int_equal(box_count(&box, 1, PEERS_IN_MESSAGE), 0);
        if (box_count(&box, 1, PEERS_IN_LINK_DOWN) == 0) {
            /* The flipped bit increased the size, so the node waits for more bytes, which are
             * wrong, too. */
            uint8_t rest[256] = {0};
            for (int n = 0; n < 4096 && box_count(&box, 1, PEERS_IN_LINK_DOWN) == 0; n++) {
                peers_wire_add_input(box.nodes[1].peers, 1, PEERS_CONTROL,
                                     bytes_of(rest, sizeof(rest)));
                wire_turn(&box, 1);
            }
        }
        assert_int_equal(box_count(&box, 1, PEERS_IN_LINK_DOWN), 1);
        assert_int_equal(box_count(&box, 1, PEERS_IN_MESSAGE), 0);
        wire_turn(&box, 1);
        assert_int_equal(peers_counters(box.nodes[1].peers).frames_refused, before + 1);
        serial++;
        peers_wire_open_link(box.nodes[0].peers, 2, PEERS_CONTROL, serial);
        peers_wire_open_link(box.nodes[1].peers, 1, PEERS_CONTROL, serial);
    }
    assert_true(box_status(&box, 1, 0).refused >= 300);
}

static void a_repeated_or_missing_frame_ends_the_link(void **state)
{
    (void)state;
    for (int repeats = 0; repeats < 2; repeats++) {
        struct raft_message message = message_of(RAFT_VOTE);
        struct buf first = {0}, second = {0};
        peers_wire_open_link(box.nodes[0].peers, 2, PEERS_APPEND, 20 + (uint64_t)repeats);
        peers_wire_open_link(box.nodes[1].peers, 1, PEERS_APPEND, 20 + (uint64_t)repeats);
        wire_turn(&box, 1);
        box_forget(&box.nodes[1]);
        message.kind = RAFT_INSTALL;
        peers_send_message(box.nodes[0].peers, 0, &message);
        peers_wire_take_output(box.nodes[0].peers, 2, PEERS_APPEND, &first);
        peers_send_message(box.nodes[0].peers, 0, &message);
        peers_wire_take_output(box.nodes[0].peers, 2, PEERS_APPEND, &second);
        if (repeats) {
            peers_wire_add_input(box.nodes[1].peers, 1, PEERS_APPEND, buf_bytes(&first));
            peers_wire_add_input(box.nodes[1].peers, 1, PEERS_APPEND, buf_bytes(&first));
        } else {
            peers_wire_add_input(box.nodes[1].peers, 1, PEERS_APPEND, buf_bytes(&second));
        }
        wire_turn(&box, 1);
        assert_int_equal(box_count(&box, 1, PEERS_IN_MESSAGE), repeats);
        assert_int_equal(box_count(&box, 1, PEERS_IN_LINK_DOWN), 1);
        buf_free(&first);
        buf_free(&second);
    }
}

static void frames_with_wrong_content_are_refused(void **state)
{
    (void)state;
    struct buf good = {0}, bad = {0};
    struct raft_message message = message_of(RAFT_VOTE);
    message_append(&good, 3, &message);
    assert_false(is_refused(&box, PEERS_CONTROL, FRAME_MESSAGE, buf_bytes(&good)));
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_MESSAGE, bytes_of(good.data, good.size - 1)));
    buf_append(&bad, buf_bytes(&good));
    buf_append_u8(&bad, 0);
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_MESSAGE, buf_bytes(&bad)));
    bad.size--;
    put_le32(bad.data, PEERS_GROUPS_MAX);
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_MESSAGE, buf_bytes(&bad)));
    put_le32(bad.data, PEERS_GROUPS_MAX - 1);
    assert_false(is_refused(&box, PEERS_CONTROL, FRAME_MESSAGE, buf_bytes(&bad)));
    bad.data[5] = 2; /* a flag without a meaning for votes */
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_MESSAGE, buf_bytes(&bad)));
    bad.data[5] = 0;
    bad.data[4] = 0;
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_MESSAGE, buf_bytes(&bad)));
    bad.data[4] = RAFT_TIMEOUT_NOW + 1;
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_MESSAGE, buf_bytes(&bad)));
    /* wrong channel; append message in a MESSAGE frame; vote in a HEARTBEATS frame */
    assert_true(is_refused(&box, PEERS_BULK, FRAME_MESSAGE, buf_bytes(&good)));
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_REQUEST, BYTES_LITERAL("123456789")));
    buf_clear(&bad);
    message.kind = RAFT_APPEND;
    message_append(&bad, 3, &message);
    assert_true(is_refused(&box, PEERS_APPEND, FRAME_MESSAGE, buf_bytes(&bad)));
    assert_false(is_refused(&box, PEERS_APPEND, FRAME_APPEND, buf_bytes(&bad)));
    assert_true(is_refused(&box, PEERS_APPEND, FRAME_APPEND, buf_bytes(&good)));
    buf_clear(&bad);
    put_u64(&bad, 1);
    put_u64(&bad, 1);
    put_u32(&bad, 1);
    buf_append(&bad, buf_bytes(&good));
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_HEARTBEATS, buf_bytes(&bad)));
    put_le32(bad.data + 16, 0);
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_HEARTBEATS, buf_bytes(&bad)));
    bad.size = 20;
    assert_false(is_refused(&box, PEERS_CONTROL, FRAME_HEARTBEATS, buf_bytes(&bad)));
    put_le32(bad.data + 16, PEERS_GROUPS_MAX + 1);
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_HEARTBEATS, buf_bytes(&bad)));
    buf_clear(&bad);
    put_u32(&bad, 2);
    put_u32(&bad, 0);
    put_u64(&bad, 1);
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_KEEPALIVE, buf_bytes(&bad)));
    put_le32(bad.data, 1);
    assert_false(is_refused(&box, PEERS_CONTROL, FRAME_KEEPALIVE, buf_bytes(&bad)));
    put_le32(bad.data + 4, PEERS_GROUPS_MAX);
    assert_true(is_refused(&box, PEERS_CONTROL, FRAME_KEEPALIVE, buf_bytes(&bad)));
    buf_free(&good);
    buf_free(&bad);
}

static bool parts_are_refused(struct bytes head, struct bytes first, struct bytes second)
{
    struct entry_parts_in in = {0};
    struct entry_parts_out none = {0};
    struct fields fields = fields_of(head);
    bool is_valid = entry_parts_begin(&in, &fields) && entry_parts_add(&in, first) &&
                    entry_parts_add(&in, second);
    struct entry *entry = is_valid ? entry_parts_take(&in) : NULL;
    assert_int_equal(entry != NULL, is_valid);
    entry_release(entry);
    entry_parts_free(&none, &in);
    return !is_valid;
}

static void parts_with_wrong_content_are_refused(void **state)
{
    (void)state;
    enum { SIZE = 5000 };
    struct buf head = {0};
    struct raft_message message = message_of(RAFT_APPEND);
    struct entry *entry = entry_of_rows(SIZE);
    struct bytes all = bytes_of(entry->payload, SIZE);
    message_append_large(&head, 3, &message, entry);
    for (size_t cut = 1; cut < SIZE; cut += 7) {
        struct bytes first = bytes_of(all.data, cut), rest = bytes_of(all.data + cut, SIZE - cut);
        assert_false(parts_are_refused(buf_bytes(&head), first, rest));
    }
    struct bytes half = bytes_of(all.data, SIZE / 2);
    assert_true(parts_are_refused(buf_bytes(&head), half, all)); /* too long */
    assert_true(parts_are_refused(buf_bytes(&head), half, bytes_of(NULL, 0)));
    assert_true(parts_are_refused(buf_bytes(&head), half, half));        /* The rows are damaged. */
    assert_true(is_refused(&box, PEERS_APPEND, FRAME_ENTRY_PART, half)); /* without a beginning */
    assert_false(is_refused(&box, PEERS_APPEND, FRAME_APPEND_LARGE, buf_bytes(&head)));
    head.data[head.size - 1] = ENTRY_MEMBERS;
    assert_true(is_refused(&box, PEERS_APPEND, FRAME_APPEND_LARGE, buf_bytes(&head)));
    head.data[head.size - 1] = ENTRY_ROWS;
    put_le32(head.data + head.size - 5, MESSAGE_ENTRY_MAX + 1);
    assert_true(is_refused(&box, PEERS_APPEND, FRAME_APPEND_LARGE, buf_bytes(&head)));
    put_le32(head.data + head.size - 5, ENTRY_STAMP_SIZE);
    assert_true(is_refused(&box, PEERS_APPEND, FRAME_APPEND_LARGE, buf_bytes(&head)));
    entry_release(entry);
    buf_free(&head);
}

/* ---- keepalive ---- */

static void a_keepalive_has_the_led_groups_and_is_answered(void **state)
{
    (void)state;
    struct peers *leader = box.nodes[0].peers;
    peers_set_leadership(leader, 3, 7);
    peers_set_leadership(leader, 9, 8);
    peers_set_leadership(leader, 10, 2);
    peers_set_leadership(leader, 10, 0);
    drain(&box);
    uint64_t turn_us = box.ahead_us;
    peers_send_due_keepalives(leader, turn_us + BOX_TICK_US);
    assert_int_equal(peers_counters(leader).keepalives_sent, 0);
    peers_send_due_keepalives(leader, turn_us + BOX_BUSY_US);
    assert_int_equal(peers_counters(leader).keepalives_sent, 0);
    peers_send_due_keepalives(leader, turn_us + BOX_BUSY_US - 1);
    peers_send_due_keepalives(leader, turn_us + BOX_TICK_US * 2);
    assert_int_equal(peers_counters(leader).keepalives_sent, 2);
    wire_move(&box, 0, 1, PEERS_CONTROL, 7);
    assert_int_equal(box_count(&box, 1, PEERS_IN_KEEPALIVE), 4);
    const struct peers_input *keepalive = &box_find(&box, 1, PEERS_IN_KEEPALIVE, 1)->input;
    assert_int_equal(keepalive->node, 1);
    assert_int_equal(keepalive->keepalive.group, 9);
    assert_int_equal(keepalive->keepalive.term, 8);
    wire_move(&box, 1, 0, PEERS_CONTROL, SIZE_MAX);
    assert_int_equal(box_count(&box, 0, PEERS_IN_KEEPALIVE_ANSWER), 4);
    keepalive = &box_find(&box, 0, PEERS_IN_KEEPALIVE_ANSWER, 0)->input;
    assert_int_equal(keepalive->node, 2);
    assert_int_equal(keepalive->keepalive.group, 3);
    assert_int_equal(keepalive->keepalive.term, 7);
}

static void a_notice_reaches_only_its_node(void **state)
{
    (void)state;
    drain(&box);
    peers_send_notice(box.nodes[0].peers, 77, (struct peers_notice){1, 2, 3});
    peers_send_notice(box.nodes[0].peers, 2, (struct peers_notice){UINT64_MAX, 5, 1});
    wire_move(&box, 0, 1, PEERS_CONTROL, 7);
    assert_int_equal(box_count(&box, 1, PEERS_IN_NOTICE), 1);
    struct peers_notice notice = box_find(&box, 1, PEERS_IN_NOTICE, 0)->input.notice;
    assert_true(notice.incarnation == UINT64_MAX && notice.number == 5 && notice.kind == 1);
}

/* Keepalives and frames of the loop may alternate in any order. */
static void keepalives_and_other_frames_share_a_link(void **state)
{
    (void)state;
    drain(&box);
    for (int i = 0; i < 5; i++) {
        struct raft_message message = message_of(RAFT_VOTE);
        peers_send_message(box.nodes[0].peers, 0, &message);
        peers_send_due_keepalives(box.nodes[0].peers, box.ahead_us + BOX_TICK_US * 2);
    }
    wire_move(&box, 0, 1, PEERS_CONTROL, 3);
    assert_int_equal(box_count(&box, 1, PEERS_IN_MESSAGE), 5);
    assert_int_equal(box_count(&box, 1, PEERS_IN_LINK_DOWN), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(appends_arrive_however_the_bytes_are_divided),
        TEST(entries_beyond_one_frame_are_not_sent),
        TEST(heartbeats_of_all_groups_share_a_frame),
        TEST(heartbeats_measure_clocks_and_round_trips),
        TEST(control_messages_beyond_the_limit_are_dropped_and_counted),
        TEST(entries_beyond_the_limit_of_a_tick_are_sent_in_the_next),
        TEST(entries_are_on_their_way_until_the_other_node_has_received_them),
        TEST(a_large_entry_is_sent_in_parts),
        TEST(a_large_entry_ends_with_its_link),
        TEST(refused_entries_are_requested_again_when_the_link_breaks),
        TEST(without_a_link_messages_are_dropped_and_counted),
        TEST(a_flipped_bit_ends_the_link),
        TEST(a_repeated_or_missing_frame_ends_the_link),
        TEST(frames_with_wrong_content_are_refused),
        TEST(parts_with_wrong_content_are_refused),
        TEST(a_keepalive_has_the_led_groups_and_is_answered),
        TEST(a_notice_reaches_only_its_node),
        TEST(keepalives_and_other_frames_share_a_link),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
