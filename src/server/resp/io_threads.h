/* Threads that read, parse and write the connections of clients (the directive io-threads).
 *
 *              requests                        replies
 *   client --> I/O thread --> loop (executes) --> I/O thread --> client
 *
 * Each connection belongs to one I/O thread, which alone uses its socket and its TLS session. The
 * loop alone uses the struct client. The two sides share no data, but pass it on:
 *
 *   - The input (input.h) belongs to the I/O thread while it waits for a request, and to the loop
 *     while the loop executes the requests. So at most one batch of requests is on its way.
 *   - The loop passes replies on as copies, or as complete buffers if they are large.
 *
 * The loop collects its orders to each thread, and passes them on at the end of the turn. A thread
 * collects its reports in the same way. So a turn takes one mutex per thread, however many clients
 * there are. Only the loop calls the functions of this header. */
#pragma once

#include "base/net/conn.h"
#include "base/util/buf.h"
#include "server/resp/input.h"

struct connection;
struct io_link;
struct io_threads;

enum { IO_THREADS_MAX = 256 };

/* What has happened to a connection. */
enum io_event {
    IO_HAS_INPUT = 1 << 0, /* There are requests, an error, or too many bytes in the input, which
                              io_link_take_input returns. */
    IO_INPUT_ENDED = 1 << 1,
    IO_BROKEN = 1 << 2,  /* The connection is lost. */
    IO_WRITTEN = 1 << 3, /* All output is written (io_link_notify_written). */
    IO_CLOSED = 1 << 4,  /* private to io_threads.c */
};

struct io_report {
    struct connection *connection;
    uint32_t events;
};

/* What the threads have done since the last call of io_threads_collect_counters. */
struct io_counters {
    uint64_t reads, writes; /* successful system calls */
    uint64_t bytes_in, bytes_out;
};

/* Starts `count` threads. Returns NULL, with errno set, if the kernel refuses a descriptor. */
MUST_USE struct io_threads *io_threads_new(int count);

/* Ends the threads after they have executed all orders. Each thread tries to write all output. */
void io_threads_stop(struct io_threads *io);
void io_threads_free(struct io_threads *io); /* NULL is legal */

/* Returns an event source that is readable when there are reports. `kind` is its kind. The caller
 * must watch it, and call io_threads_next_report in each turn with an event of this source. */
struct net_source *io_threads_wake_source(struct io_threads *io, int kind);

/* Passes the collected orders on to the threads. To be called at the end of each turn. */
void io_threads_publish(struct io_threads *io);

/* Sets *report to the next report. Returns false after the last one. */
MUST_USE bool io_threads_next_report(struct io_threads *io, struct io_report *report);

struct io_counters io_threads_collect_counters(struct io_threads *io);

/* Passes a connection on to the thread with the fewest connections. Takes ownership of the socket
 * and of the TLS session; the caller may use a copy of *conn only to query addresses. */
struct io_link *io_link_new(struct io_threads *io, struct connection *connection,
                            const struct conn *conn);

/* Closes the connection. Output that is not written is lost. No report about it follows. */
void io_link_close(struct io_link *link);

/* Passes the input on to the thread, and empties *input except for its rules. The thread returns
 * the input when it has a request or more than size_max bytes. REQUIRES: no parsed request is left.
 */
void io_link_read(struct io_link *link, struct input *input, size_t size_max);
void io_link_take_input(struct io_link *link, struct input *input); /* after IO_HAS_INPUT */

/* Reports IO_BROKEN when the peer disconnects, until the next io_link_read. */
void io_link_watch_hangup(struct io_link *link);

/* io_link_write copies the bytes. io_link_write_buf takes the memory of the buffer. */
void io_link_write(struct io_link *link, struct bytes bytes);
void io_link_write_buf(struct io_link *link, struct buf *buf);

/* io_link_unwritten_size returns the bytes that the thread has not written yet, and
 * io_link_output_memory the memory that they take. */
size_t io_link_unwritten_size(const struct io_link *link);
size_t io_link_output_memory(const struct io_link *link);

/* Reports IO_WRITTEN once when all output is written. */
void io_link_notify_written(struct io_link *link);

/* Returns whether output was passed on since the last io_link_notify_written. */
bool io_link_has_unreported_output(const struct io_link *link);

/* Frees the memory that an idle connection does not need. */
void io_link_shrink(struct io_link *link);
