#include "sim_master.h"

#include <errno.h>
#include <linux/sockios.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../node/op.h"
#include "base/util/number.h"

#define HISTORY "5151515151515151515151515151515151515151"

enum { SENT_SIZE_MAX = 4096, READ_SIZE = 4096, WORDS_MAX = 5 };

const struct sim_master_state *sim_master_states(const struct sim_master *master, size_t *count)
{
    *count = master->states.size / sizeof(struct sim_master_state);
    return (const struct sim_master_state *)(const void *)master->states.data;
}

const struct sim_master_state *sim_master_newest(const struct sim_master *master)
{
    size_t count;
    const struct sim_master_state *states = sim_master_states(master, &count);
    return &states[count - 1];
}

static void keep_state(struct sim_master *master, struct sim_master_state state)
{
    state.offset = master->stream.size;
    buf_append(&master->states, bytes_of(&state, sizeof(state)));
}

void sim_master_init(struct sim_master *master, struct prng *prng)
{
    *master = (struct sim_master){.prng = prng};
    for (int i = 0; i < SIM_MASTER_LINKS_MAX; i++)
        master->links[i].fd = -1;
    keep_state(master, (struct sim_master_state){0});
}

void sim_master_fini(struct sim_master *master)
{
    sim_master_close_links(master);
    buf_free(&master->stream);
    buf_free(&master->states);
}

/* ---- commands ---- */

static void emit(struct sim_master *master, const char *format, ...) PRINTF_LIKE(2, 3);

/* Appends a command to the stream. Its words are the text, divided at spaces. */
static void emit(struct sim_master *master, const char *format, ...)
{
    char text[4096];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(text, sizeof(text), format, arguments), count = 1;
    va_end(arguments);
    ASSERT(size > 0 && (size_t)size < sizeof(text));
    for (int i = 0; i < size; i++)
        count += text[i] == ' ';
    buf_printf(&master->stream, "*%d\r\n", count);
    for (const char *word = text; count > 0; count--) {
        int length = (int)strcspn(word, " ");
        buf_printf(&master->stream, "$%d\r\n%.*s\r\n", length, length, word);
        word += length + 1;
    }
}

static void add(struct sim_master *master, struct sim_master_state *state, int key, int amount)
{
    emit(master, "INCRBY k%d %d", key, amount);
    state->values[key] += amount;
    state->exists[key] = true;
}

static void transfer(struct sim_master *master, struct sim_master_state *state)
{
    int amount = (int)prng_between(master->prng, 1, 1000);
    add(master, state, (int)prng_below(master->prng, SIM_MASTER_ACCOUNTS), -amount);
    add(master, state, (int)prng_below(master->prng, SIM_MASTER_ACCOUNTS), amount);
}

static void change_counter(struct sim_master *master, struct sim_master_state *state)
{
    int a = (int)prng_between(master->prng, SIM_MASTER_ACCOUNTS, SIM_MASTER_KEYS - 1);
    int b = (int)prng_between(master->prng, SIM_MASTER_ACCOUNTS, SIM_MASTER_KEYS - 1);
    if (a == b || !state->exists[a] || prng_below(master->prng, 4) != 0) {
        add(master, state, a, (int)prng_between(master->prng, 1, 1000));
        return;
    }
    emit(master, "RENAME k%d k%d", a, b);
    state->values[b] = state->values[a];
    state->exists[b] = true;
    state->values[a] = 0;
    state->exists[a] = false;
}

void sim_master_write(struct sim_master *master)
{
    struct sim_master_state state = *sim_master_newest(master);
    uint64_t drawn = prng_below(master->prng, 200);
    if (drawn == 0 && master->flushes) {
        emit(master, "FLUSHALL");
        state = (struct sim_master_state){0};
    } else if (drawn < 20) {
        emit(master, drawn < 10 ? "PING" : "REPLCONF GETACK *");
    } else if (drawn < 70) {
        emit(master, "MULTI");
        for (uint64_t left = prng_between(master->prng, 1, 2); left > 0; left--)
            transfer(master, &state);
        if (drawn < 30)
            change_counter(master, &state);
        emit(master, "EXEC");
    } else {
        change_counter(master, &state);
    }
    keep_state(master, state);
}

/* The long keys fit into a log entry, but not together with their locks. The result of BITOP fits,
 * too, but not together with a copy of its source. The keys are deleted at once, so that no full
 * sync has them. */
void sim_master_write_large(struct sim_master *master, bool fails)
{
    enum { LONG_KEYS = 7, KEY_SIZE = SIM_MASTER_ENTRY_MAX / 18 };
    struct sim_master_state state = *sim_master_newest(master);
    emit(master, "SETRANGE a %d x", fails ? SIM_MASTER_ENTRY_MAX * 3 / 5 : 1);
    master->large_begin = master->stream.size;
    emit(master, "MULTI");
    for (int i = 0; i < LONG_KEYS; i++)
        emit(master, "SET {a}%0*d 1 PXAT 4000000000000", KEY_SIZE, i);
    transfer(master, &state);
    emit(master, "BITOP NOT b a");
    emit(master, "EXEC");
    master->large_end = master->stream.size;
    for (int i = 0; i < LONG_KEYS; i++)
        emit(master, "DEL {a}%0*d", KEY_SIZE, i);
    emit(master, "DEL a b");
    keep_state(master, state);
}

/* ---- links ---- */

static void close_link(struct sim_master_link *link)
{
    if (link->fd >= 0)
        (void)close(link->fd);
    buf_free(&link->input);
    buf_free(&link->output);
    *link = (struct sim_master_link){.fd = -1};
}

void sim_master_close_links(struct sim_master *master)
{
    for (int i = 0; i < SIM_MASTER_LINKS_MAX; i++)
        close_link(&master->links[i]);
}

void sim_master_accept(struct sim_master *master, int fd)
{
    for (int i = 0; i < SIM_MASTER_LINKS_MAX; i++) {
        if (master->links[i].fd < 0) {
            master->links[i].fd = fd;
            return;
        }
    }
    (void)close(fd);
}

/* An RDB file of version 9 with short strings. The checksum 0 means that it has none. */
static void append_file(struct buf *out, const struct sim_master_state *state)
{
    struct buf file = {0};
    buf_append(&file, BYTES_LITERAL("REDIS0009\xfe\0"));
    for (int key = 0; key < SIM_MASTER_KEYS; key++) {
        char name[16], value[32];
        int name_size = snprintf(name, sizeof(name), "k%d", key);
        int value_size = snprintf(value, sizeof(value), "%lld", (long long)state->values[key]);
        if (state->exists[key])
            buf_printf(&file, "%c%c%s%c%s", 0, name_size, name, value_size, value);
    }
    buf_append(&file, BYTES_LITERAL("\xff\0\0\0\0\0\0\0\0"));
    buf_printf(out, "$%zu\r\n", file.size);
    buf_append(out, buf_bytes(&file));
    buf_free(&file);
}

static void answer_psync(struct sim_master *master, struct sim_master_link *link,
                         const struct bytes *words)
{
    uint64_t next;
    link->is_streaming = true;
    if (bytes_equal(words[1], BYTES_LITERAL(HISTORY)) && number_parse_u64(words[2], &next) &&
        next > master->backlog_offset) {
        ASSERT(next - 1 <= master->stream.size);
        buf_append_string(&link->output, "+CONTINUE " HISTORY "\r\n");
        link->offset = next - 1;
        master->partial_syncs++;
        return;
    }
    link->offset = master->stream.size;
    buf_printf(&link->output, "+FULLRESYNC " HISTORY " %zu\r\n", master->stream.size);
    append_file(&link->output, sim_master_newest(master));
    master->full_syncs++;
}

static void handle_request(struct sim_master *master, struct sim_master_link *link,
                           struct bytes request)
{
    struct bytes words[WORDS_MAX] = {0};
    int64_t count = 0;
    uint64_t offset;
    bool is_valid = reply_take_count(&request, &count) && count <= WORDS_MAX;
    for (int64_t i = 0; is_valid && i < count; i++)
        is_valid = reply_take_bulk(&request, &words[i]);
    ASSERT(is_valid);
    if (bytes_is_word(words[0], "psync"))
        answer_psync(master, link, words);
    else if (!bytes_is_word(words[1], "ack"))
        buf_append_string(&link->output, "+OK\r\n");
    else if (number_parse_u64(words[2], &offset) && offset > master->acknowledged)
        master->acknowledged = offset;
}

/* Returns false if the replica has closed the connection. */
static bool receive(struct sim_master *master, struct sim_master_link *link)
{
    ssize_t got = recv(link->fd, buf_reserve(&link->input, READ_SIZE), READ_SIZE, 0);
    if (got <= 0)
        return got < 0 && errno == EAGAIN;
    (void)buf_extend(&link->input, (size_t)got);
    for (size_t size = 1; size > 0 && link->input.size > 0;) {
        size = link->input.data[0] == '\n' ? 1 : reply_size(buf_bytes(&link->input));
        if (size > 1)
            handle_request(master, link, bytes_of(link->input.data, size));
        if (size > 0)
            buf_consume(&link->input, size);
    }
    return true;
}

/* Sends only while the replica has read everything, so the buffers of the kernel are never full,
 * and their size does not change the run. */
static void send_some(struct sim_master *master, struct sim_master_link *link)
{
    int unread = 0;
    if (link->is_streaming) {
        buf_append(&link->output, buf_bytes_from(&master->stream, link->offset));
        link->offset = master->stream.size;
    }
    size_t size = prng_below(master->prng, SENT_SIZE_MAX >> prng_below(master->prng, 6));
    size = size < link->output.size ? size : link->output.size;
    if (size == 0 || ioctl(link->fd, SIOCOUTQ, &unread) != 0 || unread > 0)
        return;
    if (send(link->fd, link->output.data, size, MSG_NOSIGNAL) == (ssize_t)size)
        buf_consume(&link->output, size);
    else
        close_link(link);
}

void sim_master_step(struct sim_master *master)
{
    for (int i = 0; i < SIM_MASTER_LINKS_MAX; i++) {
        struct sim_master_link *link = &master->links[i];
        if (link->fd >= 0 && receive(master, link))
            send_some(master, link);
        else
            close_link(link);
    }
}
