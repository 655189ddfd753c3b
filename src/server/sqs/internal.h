/* The structs of the component. */
#pragma once

#include "base/util/prng.h"
#include "server/sqs/decode.h"
#include "server/sqs/signature.h"
#include "server/sqs/sqs.h"

struct session;

enum {
    /* JSON may escape each byte of a message of 1 MiB with six bytes. */
    SQS_BODY_MAX = 7 * 1024 * 1024,
    SQS_MEMORY_MAX = 256 * 1024 * 1024,
    SQS_TOKEN_SIZE = 32, /* hexadecimal digits */
};

struct sqs {
    const struct config *config;
    struct server *server;
    struct http_port port;
    struct bytes once_name, sqs_name; /* the names of these commands after rename-command */
    struct prng prng;
    struct sqs_verifier *verifier;
    struct sqs_document document;
    struct buf token_source;
};

/* A connection and its session. The struct is freed when both have ended. */
struct sqs_client {
    struct sqs *sqs;
    struct http_connection *connection;      /* NULL: it has ended */
    struct gateway_session *gateway_session; /* NULL: the session has ended */
    struct sqs_signing_key signing_key;

    /* The current request. */
    const struct http_request *request; /* NULL: there is none */
    struct sqs_signature signature;
    struct sqs_call call;
    char token[SQS_TOKEN_SIZE];
    /* Each is empty, or has an error of sqs_refuse. An error of the login takes precedence. */
    struct buf signature_error, call_error;
    struct buf login_error;
};

/* client.c */
extern const struct http_owner sqs_connection_functions;
http_handler_fn sqs_handle_request;

/* login.c: see gateway_session_functions.log_in. */
const char *sqs_log_in(struct sqs_client *client, struct session *session);
http_screen_fn sqs_screen_request;
