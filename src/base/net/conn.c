#include "base/net/conn.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <limits.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

static enum conn_err error_from_errno(void)
{
    return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR ? CONN_AGAIN : CONN_BROKEN;
}

static enum conn_err plain_read(struct conn *conn, void *out, size_t size, size_t *got)
{
    ASSERT(size > 0);
    ssize_t result = recv(conn->source.fd, out, size, 0);
    if (result > 0) {
        *got = (size_t)result;
        return CONN_OK;
    }
    *got = 0;
    return result == 0 ? CONN_ENDED : error_from_errno();
}

static enum conn_err plain_write(struct conn *conn, const void *data, size_t size, size_t *put)
{
    ASSERT(size > 0);
    /* MSG_NOSIGNAL: writing to a closed connection returns an error instead of raising SIGPIPE. */
    ssize_t result = send(conn->source.fd, data, size, MSG_NOSIGNAL);
    if (result > 0) {
        *put = (size_t)result;
        return CONN_OK;
    }
    *put = 0;
    return error_from_errno();
}

static const struct conn_io plain_io = {.read = plain_read, .write = plain_write};

static void set_socket_option(int fd, int level, int option, int value)
{
    (void)setsockopt(fd, level, option, &value, sizeof(value));
}

/* Sets the times of the keep-alive probes. The first probe is sent after keepalive_s seconds
 * without data, and two more at intervals of a third of this time. Redis interprets tcp-keepalive
 * in the same way. */
void conn_set_keepalive(struct conn *conn, uint32_t keepalive_s)
{
    if (conn->is_unix)
        return;
    int fd = conn->source.fd;
    set_socket_option(fd, SOL_SOCKET, SO_KEEPALIVE, keepalive_s > 0);
    if (keepalive_s == 0)
        return;
    /* TCP_KEEPIDLE accepts at most 32767 seconds. */
    int idle_s = keepalive_s > INT16_MAX ? INT16_MAX : (int)keepalive_s;
    set_socket_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, idle_s);
    set_socket_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, idle_s / 3 > 0 ? idle_s / 3 : 1);
    set_socket_option(fd, IPPROTO_TCP, TCP_KEEPCNT, 3);
}

/* Sets *address to the address of the peer. A client of a unix socket has no address of its own, so
 * the path of the listener is used. */
static bool get_peer_address(const struct conn *conn, struct sockaddr_storage *address)
{
    socklen_t size = sizeof(*address);
    *address = (struct sockaddr_storage){0};
    if (conn->is_unix)
        return getsockname(conn->source.fd, (struct sockaddr *)address, &size) == 0;
    if (getpeername(conn->source.fd, (struct sockaddr *)address, &size) == 0)
        return true;
    /* The last requests of a peer that has reset its connection are still executed. This option has
     * its address even then, but needs the exact size. */
    return getsockname(conn->source.fd, (struct sockaddr *)address, &size) == 0 &&
           getsockopt(conn->source.fd, SOL_SOCKET, SO_PEERNAME, address, &size) == 0;
}

static bool get_local_address(const struct conn *conn, struct sockaddr_storage *address)
{
    socklen_t size = sizeof(*address);
    *address = (struct sockaddr_storage){0};
    return getsockname(conn->source.fd, (struct sockaddr *)address, &size) == 0;
}

void conn_init(struct conn *conn, int fd, int kind, uint32_t keepalive_s)
{
    ASSERT(fd >= 0);
    *conn = (struct conn){.source = {.fd = fd, .kind = kind}, .io = &plain_io};
    struct sockaddr_storage address;
    conn->is_unix = get_local_address(conn, &address) && address.ss_family == AF_UNIX;
    /* A peer that has disconnected has no address and is treated as remote. */
    conn->is_loopback = get_peer_address(conn, &address) && net_address_is_loopback(&address);
    (void)fcntl(fd, F_SETFL, O_NONBLOCK);
    if (!conn->is_unix)
        set_socket_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    conn_set_keepalive(conn, keepalive_s);
}

size_t conn_undelivered_bytes(const struct conn *conn)
{
    int size = 0;
    return conn->source.fd < 0 || ioctl(conn->source.fd, SIOCOUTQ, &size) != 0 ? 0 : (size_t)size;
}

void conn_init_closed(struct conn *conn)
{
    conn->source.fd = -1;
}

bool conn_watch(struct conn *conn, struct loop *loop, uint32_t what)
{
    conn->source.what = what;
    return loop_add(loop, &conn->source);
}

void conn_end_output(struct conn *conn)
{
    if (conn->session == NULL)
        (void)shutdown(conn->source.fd, SHUT_WR);
}

void conn_close(struct conn *conn)
{
    if (conn->source.fd >= 0 && conn->io->close != NULL)
        conn->io->close(conn);
    if (conn->source.fd >= 0)
        (void)close(conn->source.fd);
    conn->source.fd = -1;
}

void conn_format_peer_address(const struct conn *conn, char text[static NET_ADDRESS_TEXT_SIZE])
{
    struct sockaddr_storage address;
    if (!get_peer_address(conn, &address))
        address.ss_family = AF_UNSPEC;
    net_format_address(&address, text);
}

void conn_format_local_address(const struct conn *conn, char text[static NET_ADDRESS_TEXT_SIZE])
{
    struct sockaddr_storage address;
    if (!get_local_address(conn, &address))
        address.ss_family = AF_UNSPEC;
    net_format_address(&address, text);
}

bool conn_has_hung_up(const struct conn *conn)
{
    return poll(&(struct pollfd){.fd = conn->source.fd, .events = POLLRDHUP}, 1, 0) > 0;
}

size_t conn_unread_size(const struct conn *conn)
{
    int size;
    return ioctl(conn->source.fd, FIONREAD, &size) == 0 ? (size_t)size : 0;
}

/* Linux enlarges the buffer so that the low-water mark can be reached. Unlike SO_RCVBUF, this is
 * not limited by net.core.rmem_max. A read makes the kernel announce the new window. */
void conn_open_receive_window(const struct conn *conn)
{
    uint8_t byte;
    (void)setsockopt(conn->source.fd, SOL_SOCKET, SO_RCVLOWAT, &(int){INT_MAX}, sizeof(int));
    (void)setsockopt(conn->source.fd, SOL_SOCKET, SO_RCVLOWAT, &(int){1}, sizeof(int));
    (void)recv(conn->source.fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
}

void conn_limit_unsent_size(const struct conn *conn, int size)
{
    (void)setsockopt(conn->source.fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &size, sizeof(size));
}

uint64_t conn_input_age_us(const struct conn *conn)
{
    struct tcp_info info;
    socklen_t size = sizeof(info);
    bool is_known = getsockopt(conn->source.fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0;
    return is_known ? (uint64_t)info.tcpi_last_data_recv * 1000 : 0;
}
