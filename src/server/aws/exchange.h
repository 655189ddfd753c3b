/* For a service whose requests need several commands, or stream their bodies. An *exchange* is the
 * state of one such request. It has the connection, and responds by itself.
 *
 *   begin --> login --> decode --> handle_reply --> aws_client_end_request, and the response
 *               ^                       |
 *               +-- aws_client_submit --+       now or later
 *
 * The signature of such a service does not cover the body, but only the header
 * x-amz-content-sha256 (server/aws/signature.h). So the exchange must compare the two. */
#pragma once

#include "server/aws/service.h"

struct aws_client;
struct gateway_context;
struct http_connection;

/* The pointers are valid until the response has ended. */
struct aws_exchange_start {
    void *shared;
    struct aws_client *client;
    struct http_connection *connection;
    const struct http_request *request;
    char request_id[UUID_TEXT_SIZE + 1];
};

struct aws_exchange_functions {
    /* The state that all exchanges of the port share. */
    void *(*open)(const struct gateway_context *context);
    void (*close)(void *shared);

    bool (*streams_body)(const struct http_request *head);

    /* Returns the error for a request that proves no secret and may come from a page of another
     * site, or NULL. */
    const char *(*refuse_browser)(void *shared, const struct http_request *request);

    /* Appends the string that a URL with Signature Version 2 has signed. With is_second_form, it is
     * another string that a client may have signed for this request, or nothing. */
    void (*append_version_2_text)(void *shared, const struct http_request *request,
                                  bool is_second_form, struct buf *out);

    /* Returns a new exchange. It must not respond, and reads only the head. */
    void *(*begin)(const struct aws_exchange_start *start);

    /* May respond to a request that needs no login, and then returns true. */
    bool (*answer_without_login)(void *exchange);

    /* Like aws_service.decode, for the first command and after each aws_client_submit. It must not
     * respond. After a failure, no further command is executed for this request. */
    bool (*decode)(void *exchange, struct aws_call *call, const struct aws_additions *additions,
                   struct buf *error);

    /* Gets any reply, also the errors of the login and of `decode`. */
    void (*handle_reply)(void *exchange, struct bytes reply);

    /* The session has ended. The exchange must end now, with this error if it can still respond. */
    void (*abort)(void *exchange, struct bytes reply);
};

/* Requests the next command. size: of its data, besides the request. REQUIRES: the previous command
 * has its reply. */
void aws_client_submit(struct aws_client *client, size_t size);

/* Returns whether a known access key has signed the request. Valid from the first reply on. */
bool aws_client_is_verified(const struct aws_client *client);

/* To be called directly before http_respond or http_end_stream, which may free the client. */
void aws_client_end_request(struct aws_client *client);
