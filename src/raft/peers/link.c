/* One connection: reading, writing, and the limits of its frames. A link never closes itself. An
 * error is recorded by link_fail, and peers_tick frees the link. */
#include "raft/peers/link.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/util/mem.h"
#include "raft/peers/hello.h"
#include "raft/peers/message.h"

enum {
    READ_SIZE = 64 * 1024,   /* minimum free space in the buffer for a read */
    IDLE_CAPACITY = 1 << 20, /* maximum capacity of the buffers of an idle link */
    BUSY_CAPACITY = 8 << 20, /* maximum capacity of the buffers of a link that is in use */
    KEEPALIVE_S = 30,        /* TCP keepalive */
    GROUPS_SIZE = 12 * PEERS_GROUPS_MAX, /* maximum payload of a keepalive */
    HEARTBEATS_SIZE = 64 + MESSAGE_SIZE_MAX * PEERS_GROUPS_MAX,
};

/* The largest payload of each kind of frame. Before the proof is verified, a connection can make
 * this node buffer no more than one frame of the handshake. */
static const struct frame_limits handshake_limits = {{
    [FRAME_HELLO] = HELLO_SIZE,
    [FRAME_CHALLENGE] = HELLO_SIZE,
    [FRAME_PROOF] = HELLO_ADDRESS_SIZE_MAX + HELLO_VIEW_SIZE_MAX + HMAC_SIZE,
    [FRAME_VERDICT] = 1 + HELLO_ADDRESS_SIZE_MAX + HELLO_VIEW_SIZE_MAX + HMAC_SIZE,
    [FRAME_REFUSE] = 1,
}};

static const struct frame_limits limits[PEERS_CHANNELS] = {
    [PEERS_CONTROL] = {{
        [FRAME_HEARTBEATS] = HEARTBEATS_SIZE,
        [FRAME_HEARTBEAT_ANSWERS] = HEARTBEATS_SIZE,
        [FRAME_MESSAGE] = MESSAGE_SIZE_MAX,
        [FRAME_KEEPALIVE] = GROUPS_SIZE,
        [FRAME_KEEPALIVE_ANSWER] = GROUPS_SIZE,
        [FRAME_NOTICE] = 8 + 8 + 1,
    }},
    [PEERS_APPEND] = {{
        [FRAME_MESSAGE] = MESSAGE_SIZE_MAX,
        [FRAME_APPEND] = PEERS_WHOLE_ENTRY_MAX + (MESSAGE_ENTRIES_MAX + 8) * MESSAGE_ENTRY_SIZE,
        [FRAME_APPEND_LARGE] = MESSAGE_SIZE_MAX + MESSAGE_ENTRY_SIZE,
        [FRAME_ENTRY_PART] = PEERS_ENTRY_PART_MAX,
        [FRAME_NOOP] = 1,
    }},
    [PEERS_FORWARD] = {{
        [FRAME_REQUEST] = PEERS_REQUEST_MAX + 13,
        [FRAME_ANSWER] = PEERS_REQUEST_MAX + 13,
        [FRAME_NOOP] = 1,
    }},
    [PEERS_BULK] = {{
        [FRAME_STREAM_OPEN] = PEERS_OPEN_MAX + 12,
        [FRAME_STREAM_CHUNK] = PEERS_CHUNK_MAX + 8,
        [FRAME_STREAM_END] = 8,
        [FRAME_STREAM_STOP] = 9,
        [FRAME_STREAM_CREDIT] = 12,
        [FRAME_NOOP] = 1,
    }},
};

struct link *link_new(struct loop *loop, int fd, int kind, enum link_state state)
{
    struct link *link = mem_zero(sizeof(*link));
    link->state = state;
    link->loop = fd >= 0 ? loop : NULL;
    conn_init_closed(&link->conn);
    if (fd < 0)
        return link;
    conn_init(&link->conn, fd, kind, KEEPALIVE_S);
    if (conn_watch(&link->conn, loop, state == LINK_CONNECTING ? NET_WRITABLE : NET_READABLE))
        return link;
    int reason = errno;
    link->loop = NULL;
    link_free(link);
    errno = reason;
    return NULL;
}

void link_free(struct link *link)
{
    if (link == NULL)
        return;
    if (link->loop != NULL)
        loop_remove(link->loop, &link->conn.source);
    conn_close(&link->conn);
    entry_parts_free(&link->parts_out, &link->parts_in);
    mem_free(link->queued_entries);
    buf_free(&link->greetings);
    buf_free(&link->in);
    buf_free(&link->out);
    mem_free(link);
}

/* ---- ending a link ---- */

void link_fail(struct link *link, enum link_reason reason, const char *detail)
{
    ASSERT(reason != LINK_OK);
    if (link->reason != LINK_OK)
        return;
    link_lock(link);
    link->reason = reason;
    link_unlock(link);
    (void)snprintf(link->detail, sizeof(link->detail), "%s", detail == NULL ? "" : detail);
}

void link_append_reason(const struct link *link, struct buf *out)
{
    static const char *const texts[] = {
        [LINK_OK] = "no error",
        [LINK_ENDED] = "the other node closed the connection",
        [LINK_BROKEN] = "the connection failed",
        [LINK_UNREACHABLE] = "cannot connect",
        [LINK_TIMED_OUT] = "the handshake timed out",
        [LINK_SILENT] = "timeout: nothing was received",
        [LINK_DEAD] = "timeout: nothing was received while other connections to the node worked",
        [LINK_SUPERSEDED] = "replaced by a newer link",
        [LINK_DROPPED] = "closed by this node",
        [LINK_BAD_FRAME] = "received a damaged frame",
        [LINK_BAD_CONTENT] = "received a frame with invalid content",
        [LINK_LIMIT_EXCEEDED] = "the other node exceeded a limit",
        [LINK_TLS] = "TLS error",
        [LINK_REFUSED] = "refused",
        [LINK_REFUSED_BY_PEER] = "refused by the other node",
    };
    ASSERT(link->reason < COUNT_OF(texts));
    buf_append_string(out, texts[link->reason]);
    if (link->detail[0] != 0)
        buf_printf(out, ": %s", link->detail);
}

void link_lock(struct link *link)
{
    if (link->mutex == NULL)
        return;
    int result = pthread_mutex_lock(link->mutex);
    ASSERT(result == 0);
}

void link_unlock(struct link *link)
{
    if (link->mutex == NULL)
        return;
    int result = pthread_mutex_unlock(link->mutex);
    ASSERT(result == 0);
}

/* ---- sockets ---- */

void link_update_events(struct link *link)
{
    if (link->loop == NULL)
        return;
    uint32_t what = NET_READABLE;
    if (link->state == LINK_CONNECTING || link_unsent_bytes(link) > 0)
        what |= NET_WRITABLE;
    loop_change_events(link->loop, &link->conn.source, link->reason == LINK_OK ? what : 0);
}

/* Reduces the memory of a buffer that is mostly empty. Its content is kept. */
static void shrink_buffer(struct buf *buf, size_t capacity)
{
    if (buf->capacity <= capacity || buf->size > capacity / 2)
        return;
    struct buf small = {0};
    buf_append(&small, buf_bytes(buf));
    buf_free(buf);
    *buf = small;
}

/* Deletes processed frames from the input buffer. Bytes that are not processed yet remain. */
static void discard_processed_input(struct link *link)
{
    if (link->in_processed > 0)
        buf_consume(&link->in, link->in_processed);
    link->in_processed = 0;
    shrink_buffer(&link->in, BUSY_CAPACITY);
}

/* Frees memory of the buffers if the link was idle since the last call. Called once per tick, not
 * after each use: under load the buffers are needed again in the next turn, and allocating them
 * anew would cost more than copying the data. */
void link_shrink_buffers(struct link *link)
{
    link_lock(link);
    uint64_t moved = link->received_bytes + link->sent_bytes;
    if (moved == link->moved_bytes) {
        discard_processed_input(link);
        shrink_buffer(&link->in, IDLE_CAPACITY);
        shrink_buffer(&link->out, IDLE_CAPACITY);
    }
    link->moved_bytes = moved;
    link_unlock(link);
}

void link_read(struct link *link, size_t bound)
{
    bool is_over = link->reason != LINK_OK || link->read_end != LINK_OK;
    if (link->loop == NULL || is_over)
        return;
    discard_processed_input(link);
    link_lock(link);
    enum conn_err err = CONN_OK;
    size_t total = 0;
    while (err == CONN_OK && total < bound) {
        size_t got;
        uint8_t *room = buf_reserve(&link->in, READ_SIZE);
        size_t size = link->in.capacity - link->in.size;
        err = conn_read(&link->conn, room, size < bound - total ? size : bound - total, &got);
        link->in.size += got;
        total += got;
    }
    link->received_bytes += total;
    link->has_contact |= total > 0;
    link->has_more = err == CONN_OK;
    if (err == CONN_ENDED || err == CONN_BROKEN)
        link->read_end = err == CONN_ENDED ? LINK_ENDED : LINK_BROKEN;
    link_unlock(link);
}

static void discard_sent_output(struct link *link)
{
    if (link->out_sent == link->out.size) {
        buf_clear(&link->out);
        link->out_sent = 0;
    } else if (link->out_sent > link->out.size / 2) {
        buf_consume(&link->out, link->out_sent);
        link->out_sent = 0;
    }
    if (link->out_sent == 0)
        shrink_buffer(&link->out, BUSY_CAPACITY);
}

enum conn_err link_write_some(struct link *link)
{
    enum conn_err err = CONN_OK;
    while (err == CONN_OK && link->out_sent < link->out.size) {
        size_t put;
        err = conn_write(&link->conn, link->out.data + link->out_sent,
                         link->out.size - link->out_sent, &put);
        link->out_sent += put;
        link->sent_bytes += put;
    }
    discard_sent_output(link);
    return err;
}

void link_write(struct link *link)
{
    if (link->loop == NULL || link->reason != LINK_OK || link->state == LINK_CONNECTING ||
        link->state == LINK_SECURING)
        return;
    link_lock(link);
    enum conn_err err = link_write_some(link);
    /* The last notice of a node that has crashed may still be unread. So a control link fails only
     * when the next read finds its end. */
    bool must_be_read = link->state == LINK_UP && link->channel == PEERS_CONTROL;
    if ((err == CONN_BROKEN || err == CONN_ENDED) && !must_be_read)
        link_fail(link, LINK_BROKEN, NULL);
    link_update_events(link);
    link_unlock(link);
}

void link_add_input(struct link *link, struct bytes bytes)
{
    discard_processed_input(link);
    buf_append(&link->in, bytes);
    link->received_bytes += bytes.size;
    link->has_contact = true;
}

/* ---- frames ---- */

size_t link_unsent_bytes(struct link *link)
{
    link_lock(link);
    size_t queued = link->out.size - link->out_sent;
    link_unlock(link);
    return queued;
}

/* With TLS, the kernel counts slightly more bytes than sent_bytes. So this function may return
 * false for a little longer while later bytes are on their way. */
bool link_has_delivered(struct link *link, uint64_t end)
{
    if (end <= link->delivered_bytes)
        return true;
    size_t undelivered = conn_undelivered_bytes(&link->conn);
    if (link->sent_bytes > link->delivered_bytes + undelivered)
        link->delivered_bytes = link->sent_bytes - undelivered;
    return end <= link->delivered_bytes;
}

struct buf *link_begin_frame(struct link *link)
{
    link_lock(link);
    link->frame_at = frame_begin(&link->out);
    return &link->out;
}

void link_end_frame(struct link *link, enum frame_kind kind)
{
    frame_end(&link->out, link->frame_at, (uint8_t)kind, link->out_number++);
    link_unlock(link);
}

static const char *frame_err_text(enum frame_err err)
{
    switch (err) {
    case FRAME_BAD_VERSION:
        return "unknown version";
    case FRAME_BAD_KIND:
        return "unexpected kind";
    case FRAME_TOO_BIG:
        return "too large";
    case FRAME_BAD_SUM:
        return "wrong checksum";
    case FRAME_OK:
    case FRAME_MORE:
        break;
    }
    UNREACHABLE();
}

bool link_next_frame(struct link *link, struct frame *out)
{
    if (link->reason != LINK_OK)
        return false;
    bool is_up = link->state == LINK_UP;
    struct bytes rest = {0};
    if (link->in_processed < link->in.size)
        rest = bytes_of(link->in.data + link->in_processed, link->in.size - link->in_processed);
    enum frame_err err =
        frame_read(rest, link->in_number, is_up ? &limits[link->channel] : &handshake_limits, out);
    if (err == FRAME_MORE && link->read_end != LINK_OK)
        link_fail(link, link->read_end, NULL);
    if (err == FRAME_MORE)
        return false;
    if (err != FRAME_OK) {
        link_fail(link, LINK_BAD_FRAME, frame_err_text(err));
        return false;
    }
    link->in_processed += out->size;
    link->in_number++;
    return true;
}
