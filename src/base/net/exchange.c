#include "base/net/exchange.h"

#include <errno.h>
#include <poll.h>

#include "base/net/dial.h"
#include "base/os/clock.h"

enum {
    SLICE_MS = 100,
    READ_SIZE = 16 << 10,
};

static bool is_cancelled(const struct exchange *exchange)
{
    return exchange->is_given_up != NULL && atomic_load(exchange->is_given_up);
}

/* Waits until the socket has one of `events` (of poll), and returns those that occurred. Returns 0
 * after a timeout, or if the exchange was cancelled. */
static short wait_for_socket(struct exchange *exchange, short events)
{
    uint64_t until_us = clock_boot_us() + (uint64_t)exchange->patience_ms * 1000;
    for (;;) {
        uint64_t now_us = clock_boot_us();
        if (is_cancelled(exchange) || now_us >= until_us)
            return 0;
        uint64_t left_ms = (until_us - now_us + 999) / 1000;
        struct pollfd watched = {.fd = exchange->conn.source.fd, .events = events};
        int count = poll(&watched, 1, left_ms < SLICE_MS ? (int)left_ms : SLICE_MS);
        if (count > 0)
            return watched.revents;
        if (count < 0 && errno != EINTR)
            return 0;
    }
}

static enum exchange_err connect_to_address(struct exchange *exchange,
                                            const struct sockaddr_storage *address)
{
    int fd = dial_begin(address);
    if (fd < 0)
        return EXCHANGE_REFUSED;
    conn_init(&exchange->conn, fd, 0, 0);
    if (wait_for_socket(exchange, POLLOUT) == 0)
        return EXCHANGE_UNREACHABLE;
    return dial_result(fd) == 0 ? EXCHANGE_OK : EXCHANGE_REFUSED;
}

static enum exchange_err begin_tls(struct exchange *exchange, struct tls *tls)
{
    tls_begin(tls, &exchange->conn, true);
    for (enum tls_err err; (err = tls_handshake(&exchange->conn)) != TLS_OK;) {
        if (err == TLS_ENDED || err == TLS_FAILED ||
            wait_for_socket(exchange, err == TLS_WANTS_READ ? POLLIN : POLLOUT) == 0)
            return EXCHANGE_UNREACHABLE;
    }
    return EXCHANGE_OK;
}

enum exchange_err exchange_open(struct exchange *exchange, const char *host, uint16_t port,
                                struct tls *tls, uint32_t patience_ms,
                                const atomic_bool *is_given_up)
{
    *exchange = (struct exchange){.patience_ms = patience_ms, .is_given_up = is_given_up};
    conn_init_closed(&exchange->conn);
    struct sockaddr_storage address;
    if (!dial_parse_address(host, port, &address) && !dial_resolve_host(host, port, &address))
        return EXCHANGE_UNREACHABLE;
    enum exchange_err err = connect_to_address(exchange, &address);
    return err == EXCHANGE_OK && tls != NULL ? begin_tls(exchange, tls) : err;
}

void exchange_close(struct exchange *exchange)
{
    conn_close(&exchange->conn);
    buf_free(&exchange->unread);
}

static short poll_event_of(uint32_t event)
{
    return event == NET_READABLE ? POLLIN : POLLOUT;
}

static enum conn_err receive_input(struct exchange *exchange)
{
    struct buf *unread = &exchange->unread;
    size_t got;
    if (exchange->taken > 0) {
        buf_consume(unread, exchange->taken);
        exchange->taken = 0;
    }
    enum conn_err err = conn_read(&exchange->conn, buf_reserve(unread, READ_SIZE), READ_SIZE, &got);
    if (err == CONN_OK)
        unread->size += got;
    return err;
}

/* Waits until the connection may take more bytes, and reads responses in the meantime. Otherwise
 * both sides could block for ever with full buffers. */
static bool wait_for_room(struct exchange *exchange)
{
    short events = poll_event_of(conn_write_event(&exchange->conn));
    if (exchange->unread.size - exchange->taken < EXCHANGE_UNREAD_MAX) {
        enum conn_err err = receive_input(exchange);
        if (err != CONN_AGAIN)
            return err == CONN_OK;
        events = (short)(events | poll_event_of(conn_read_event(&exchange->conn)));
    }
    return wait_for_socket(exchange, events) != 0;
}

enum exchange_err exchange_send(struct exchange *exchange, struct bytes bytes)
{
    for (size_t sent = 0, put; sent < bytes.size;) {
        enum conn_err err = conn_write(&exchange->conn, bytes.data + sent, bytes.size - sent, &put);
        if (err == CONN_OK)
            sent += put;
        else if (err != CONN_AGAIN || !wait_for_room(exchange))
            return EXCHANGE_BROKEN;
        if (is_cancelled(exchange))
            return EXCHANGE_BROKEN;
    }
    return EXCHANGE_OK;
}

static bool wait_for_input(struct exchange *exchange)
{
    enum conn_err err = receive_input(exchange);
    if (err != CONN_AGAIN)
        return err == CONN_OK && !is_cancelled(exchange);
    return wait_for_socket(exchange, poll_event_of(conn_read_event(&exchange->conn))) != 0;
}

/* Removes the first complete line from the unread input and sets *line to it. Returns false if no
 * line is complete yet. */
static bool remove_line(struct exchange *exchange, struct bytes *line)
{
    if (exchange->unread.size == exchange->taken)
        return false;
    const uint8_t *begin = exchange->unread.data + exchange->taken;
    size_t size = exchange->unread.size - exchange->taken;
    const uint8_t *end = memchr(begin, '\n', size);
    if (end == NULL)
        return false;
    exchange->taken += (size_t)(end - begin) + 1;
    if (end > begin && end[-1] == '\r')
        end--;
    *line = bytes_of(begin, (size_t)(end - begin));
    return true;
}

enum exchange_err exchange_read_line(struct exchange *exchange, struct bytes *line)
{
    while (!remove_line(exchange, line)) {
        bool is_long = exchange->unread.size - exchange->taken > EXCHANGE_LINE_MAX;
        if (is_long || !wait_for_input(exchange))
            return EXCHANGE_BROKEN;
    }
    return EXCHANGE_OK;
}
