/* A blocking connection of quoin-admin to the client port of a server, in RESP 2.
 *
 *   -u redis[s]://[[USER:]PASSWORD@]HOST[:PORT]     %XX in USER and PASSWORD is decoded
 *
 * The password may also be in the variable REDISCLI_AUTH, where other users cannot read it. With
 * rediss://, the certificate of the server must be valid for HOST, or for the name in --sni. */
#pragma once

#include "tool.h"
#include "url.h"

extern const struct tool_option client_options[];      /* the address and the login */
extern const struct tool_option client_link_options[]; /* the timeout and the certificates */

enum { CLIENT_TIMEOUT_S = 30, CLIENT_TIMEOUT_MAX_S = 86400 }; /* of --timeout */

struct client;

enum client_err {
    CLIENT_OK = 0,
    CLIENT_BROKEN,  /* no connection, a timeout, or bytes that are not RESP; connect again */
    CLIENT_REFUSED, /* the server replied with an error; the connection is still usable */
};

enum client_type { CLIENT_NULL, CLIENT_STRING, CLIENT_INTEGER, CLIENT_ARRAY, CLIENT_ERROR };

struct client_reply {
    enum client_type type;
    struct bytes text; /* of a string or an error; empty otherwise */
    int64_t integer;   /* 0 unless the type is CLIENT_INTEGER */
    size_t count;      /* number of elements; 0 unless the type is CLIENT_ARRAY */
    struct client_reply *elements;
};

/* Reads the options and the files of TLS, but does not connect. Returns NULL with one line in
 * `error` if they are invalid. */
MUST_USE struct client *client_new(const struct tool *tool, struct buf *error);
void client_free(struct client *client); /* NULL is legal */

struct client_origin {
    const char *option; /* for errors */
    const char *url;
    const char *password_variable; /* is read before REDISCLI_AUTH; borrowed until client_free */
};

/* Like client_new, for a subcommand that has URLs in options of its own. A URL without TLS is
 * accepted even if certificates are given, because they may be meant for another URL. */
MUST_USE struct client *client_new_for_url(const struct tool *tool, struct client_origin origin,
                                           struct buf *error);
bool client_has_certificate_options(const struct tool *tool);

const struct url *client_url(const struct client *client); /* with the password of a variable */

/* Closes the present connection, connects, and logs in. address is "host:port", for example from
 * RAFT MEMBERS; NULL means the address of -u. On failure, appends one line to `error`. After
 * CLIENT_REFUSED, the login has failed, and there is no connection. */
MUST_USE enum client_err client_connect(struct client *client, const char *address,
                                        struct buf *error);

const char *client_address(const struct client *client); /* of the last client_connect */

/* Each operation fails after so long without progress. The default is the value of --timeout. */
void client_set_timeout(struct client *client, uint32_t timeout_ms);

/* Sends a command and receives its reply. *reply is valid until the next call of client_call or
 * client_connect. After CLIENT_REFUSED, it is the error reply. On any failure, appends one line
 * with the address to `error`. */
MUST_USE enum client_err client_call(struct client *client, const struct bytes *words, size_t count,
                                     const struct client_reply **reply, struct buf *error);

/* Like client_call. The words of the command are the formatted text, divided at spaces. */
MUST_USE enum client_err client_call_text(struct client *client, const struct client_reply **reply,
                                          struct buf *error, const char *format, ...)
    PRINTF_LIKE(4, 5);

/* For pipelines: client_exchange sends any number of encoded commands, also none, and receives one
 * reply like client_call. A server may stop reading until its replies are read, so several commands
 * must together have at most CLIENT_PIPELINE_SIZE_MAX bytes, which the kernel buffers. */
enum { CLIENT_PIPELINE_SIZE_MAX = 16 << 10 };
void client_append_command(struct buf *out, const struct bytes *words, size_t count);
MUST_USE enum client_err client_exchange(struct client *client, struct bytes commands,
                                         const struct client_reply **reply, struct buf *error);

/* Returns the value of a name in an array of names and values, which is a map in RESP 2. Returns a
 * reply of the type CLIENT_NULL if there is no such name. */
const struct client_reply *client_field(const struct client_reply *map, const char *name);
