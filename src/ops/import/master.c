#include "ops/import/master.h"

#include <errno.h>
#include <poll.h>

#include "base/net/dial.h"
#include "base/os/clock.h"
#include "base/resp/resp_reply.h"

enum { READ_SIZE = 256 << 10, LINE_SIZE_MAX = 4096, KEEPALIVE_S = 30 };

static bool wait_for_socket(struct master *master, short events)
{
    if (clock_boot_us() - master->progress_us > master->attempt->settings.timeout_us)
        return attempt_fail(master->attempt, "the master has not answered within repl-timeout");
    return shard_queues_wait(master->queues, master->conn.source.fd, events) &&
           !attempt_must_end(master->attempt);
}

/* ---- moving bytes ---- */

static void write_output(struct master *master)
{
    size_t put;
    while (master->output.size > 0 &&
           conn_write(&master->conn, master->output.data, master->output.size, &put) == CONN_OK)
        buf_consume(&master->output, put);
}

void master_send(struct master *master, struct bytes bytes)
{
    buf_append(&master->output, bytes);
    write_output(master);
}

void master_send_command(struct master *master, const char *const *words)
{
    struct reply out = {.out = &master->output, .protocol = 2};
    size_t count = 0;
    while (words[count] != NULL)
        count++;
    reply_array(&out, count);
    for (size_t i = 0; i < count; i++)
        reply_bulk_string(&out, words[i]);
    write_output(master);
}

static bool report_end(struct master *master)
{
    struct buf reason = {0};
    if (master->attempt->settings.tls != NULL) {
        buf_append_string(&reason, ": ");
        tls_append_reason(&master->conn, &reason);
    }
    buf_append_u8(&reason, 0);
    (void)attempt_fail(master->attempt, "the connection has ended%s", (const char *)reason.data);
    buf_free(&reason);
    return false;
}

bool master_receive(struct master *master)
{
    if (master->input.size == 0 && master->input.capacity > (size_t)4 * READ_SIZE)
        buf_free(&master->input);
    master->progress_us = clock_boot_us();
    while (!attempt_must_end(master->attempt)) {
        size_t got;
        write_output(master);
        enum conn_err err =
            conn_read(&master->conn, buf_reserve(&master->input, READ_SIZE), READ_SIZE, &got);
        if (err == CONN_OK) {
            (void)buf_extend(&master->input, got);
            return true;
        }
        if (err != CONN_AGAIN)
            return report_end(master);
        if (!wait_for_socket(master, master->conn.read_needs_write ? POLLOUT : POLLIN))
            return false;
    }
    return false;
}

/* A master sends empty lines while it prepares a snapshot. */
bool master_read_line(struct master *master, struct buf *line)
{
    struct buf *input = &master->input;
    for (buf_clear(line); line->size == 0;) {
        const uint8_t *end = input->size == 0 ? NULL : memchr(input->data, '\n', input->size);
        if (end == NULL && input->size > LINE_SIZE_MAX)
            return attempt_fail(master->attempt, "the master does not use the Redis protocol");
        if (end == NULL && !master_receive(master))
            return false;
        if (end == NULL)
            continue;
        size_t size = (size_t)(end - input->data);
        buf_append(line, bytes_of(input->data, size > 0 && end[-1] == '\r' ? size - 1 : size));
        buf_consume(input, size + 1);
    }
    buf_append_u8(line, 0);
    return true;
}

/* ---- opening ---- */

static bool connect_socket(struct master *master)
{
    const struct attempt_settings *settings = &master->attempt->settings;
    const char *host = (const char *)settings->text.data;
    struct sockaddr_storage address;
    if (!dial_parse_address(host, settings->target.port, &address) &&
        !dial_resolve_host(host, settings->target.port, &address))
        return attempt_fail(master->attempt, "the name of the master cannot be resolved");
    int fd = dial_begin(&address), result = errno;
    if (fd >= 0)
        conn_init(&master->conn, fd, 0, KEEPALIVE_S);
    while (fd >= 0 && (result = dial_result(fd)) == EINPROGRESS) {
        if (!wait_for_socket(master, POLLOUT))
            return false;
    }
    return result == 0 || attempt_fail(master->attempt, "cannot connect: %s", strerror(result));
}

static bool begin_tls(struct master *master)
{
    if (master->attempt->settings.tls == NULL)
        return true;
    tls_begin(master->attempt->settings.tls, &master->conn, true);
    for (enum tls_err err; (err = tls_handshake(&master->conn)) != TLS_OK;) {
        if (err == TLS_ENDED || err == TLS_FAILED)
            return report_end(master);
        if (!wait_for_socket(master, err == TLS_WANTS_READ ? POLLIN : POLLOUT))
            return false;
    }
    return true;
}

static bool log_in(struct master *master, struct buf *line)
{
    const struct attempt_settings *settings = &master->attempt->settings;
    struct reply out = {.out = &master->output, .protocol = 2};
    if (settings->password.size == 0)
        return true;
    reply_array(&out, settings->user.size > 0 ? 3 : 2);
    reply_bulk_string(&out, "AUTH");
    if (settings->user.size > 0)
        reply_bulk(&out, buf_bytes(&settings->user));
    reply_bulk(&out, buf_bytes(&settings->password));
    if (!master_read_line(master, line))
        return false;
    /* A server without AUTH repeats the arguments in quotes, and any user may read the problem. */
    const char *text = (const char *)line->data;
    return text[0] == '+' ||
           attempt_fail(master->attempt, "the master has refused masterauth: %.*s",
                        (int)strcspn(text, "'`\""), text);
}

/* Old masters refuse these options, which does no harm. Valkey 9 needs the version before it sends
 * the expiries of fields.
 *
 * The option listening-port is left out on purpose, so the master lists this replica with port 0.
 * Sentinel then cannot contact it. Otherwise Sentinel would make it a replica again after REPLICAOF
 * NO ONE, and the full sync would delete all writes since then. */
static bool name_capabilities(struct master *master, struct buf *line)
{
    static const char *const capabilities[] = {"REPLCONF", "capa", "eof", "capa", "psync2", NULL};
    static const char *const version[] = {"REPLCONF", "version", "9.0.0", NULL};
    master_send_command(master, capabilities);
    if (!master_read_line(master, line))
        return false;
    master_send_command(master, version);
    return master_read_line(master, line);
}

bool master_open(struct master *master, struct attempt *attempt, struct shard_queues *queues)
{
    struct buf line = {0};
    *master = (struct master){.attempt = attempt, .queues = queues, .progress_us = clock_boot_us()};
    conn_init_closed(&master->conn);
    /* The attempt begins with a problem if the files of TLS cannot be read. */
    bool is_open = attempt->problem[0] == 0 && connect_socket(master) && begin_tls(master) &&
                   log_in(master, &line) && name_capabilities(master, &line);
    buf_free(&line);
    return is_open;
}

void master_close(struct master *master)
{
    conn_close(&master->conn);
    buf_free(&master->input);
    buf_free(&master->output);
}
