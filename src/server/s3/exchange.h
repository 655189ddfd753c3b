/* One request of S3, from its head to the end of its response. Its action is a chain of functions:
 * `begin` sends the first command, and the function that gets a reply sends the next one, or makes
 * the response. Each of them returns false after it has set the error of the exchange. */
#pragma once

#include "server/aws/exchange.h"
#include "server/s3/attributes.h"
#include "server/s3/body.h"
#include "server/s3/transfers.h"

struct exchange;
struct worker;

/* What the exchanges of a port share. */
struct s3_port {
    const struct config *config;
    const struct exec *exec;
    struct worker *worker;
    struct transfers transfers;
};

/* Gets a reply that is no error, and may be any bytes (L11). The result false without an error
 * means that the reply is invalid. */
typedef bool reply_fn(struct exchange *x, struct bytes reply);

/* An upload or a download, which continues between the replies. */
struct flow_functions {
    /* Does what is possible now. Returns whether the flow has ended. REQUIRES: no command is
     * pending then. */
    bool (*advance)(struct exchange *x);
    void (*free)(void *flow); /* at any time */
};

struct s3_action {
    const char *method;
    enum s3_target { TARGET_SERVICE, TARGET_BUCKET, TARGET_OBJECT } target;
    const char *subresource; /* the parameter that selects it; "": none */
    bool (*begin)(struct exchange *x);
    reply_fn *handle_reply; /* of its first command */
    const char *constant;   /* for functions that serve several actions */
    bool takes_content;     /* Its body has the bytes of an object. */
};

struct exchange {
    struct s3_port *port;
    struct aws_exchange_start start;
    struct s3_request request;
    const struct s3_action *action;
    struct buf error;         /* of aws_refuse; empty: there is none */
    struct buf error_details; /* its further elements of XML */
    struct buf error_name;    /* the object that an error names; empty: that of the request */

    struct body body;
    struct buf content; /* the checked body, unless the action takes it itself */
    struct xml_document document;
    const struct xml_node *root; /* of exchange_read_xml */

    /* The present command, without its name. */
    struct buf arguments; /* an array of struct argument */
    reply_fn *handle_reply;
    bool takes_token, ignores_reply, has_command, has_begun, has_lost_session;
    bool has_token;  /* The request has an invocation id. Valid from the first reply on. */
    bool ends_error; /* If the command succeeds, the exchange has not failed after all. */
    int varying_count;
    const uint8_t *varying_argument; /* as in struct aws_call */

    struct transfer transfer;
    const struct flow_functions *flow_functions;
    void *flow;        /* NULL: there is none */
    int restart_count; /* of source_forgive_replacement */
    bool is_blocked;  /* The connection has returned HTTP_FLOW_WAITS, and has not notified since. */
    bool is_streamed; /* The response has begun with exchange_begin_stream. */

    int status;
    struct buf headers, out;
    bool has_own_type; /* `headers` has the Content-Type of `out`, which is XML otherwise. */
};

/* Sets the error, unless there is one. An empty message stands for the usual one. Returns false. */
bool exchange_fail(struct exchange *x, const char *code, const char *message);

/* Fails with PreconditionFailed, for this result of attributes_judge_conditions. */
bool exchange_fail_condition(struct exchange *x, const char *prefix, enum verdict verdict);

static inline bool exchange_has_failed(const struct exchange *x)
{
    return x->error.size > 0;
}

static inline struct bytes exchange_parameter(const struct exchange *x, const char *name)
{
    return s3_parameter(&x->request, name);
}

static inline struct bytes exchange_header(const struct exchange *x, const char *name)
{
    return s3_header(&x->request, name);
}

/* Returns the root of the body, or fails with MalformedXML. */
const struct xml_node *exchange_read_xml(struct exchange *x, const char *root);

bool exchange_is_encrypted(const struct exchange *x);
void exchange_note_encryption(struct exchange *x); /* adds its header */

/* ---- commands ---- */

enum command_kind {
    COMMAND_PLAIN,
    COMMAND_ONCE,
    COMMAND_IGNORED, /* Its reply changes nothing, even if it is an error. */
};

/* Begins a command. It borrows the key and the bytes of exchange_add until its reply, and copies
 * the other arguments. */
void exchange_begin_command(struct exchange *x, const char *name, struct bytes key,
                            enum command_kind kind);
void exchange_add(struct exchange *x, struct bytes argument);
void exchange_add_copy(struct exchange *x, struct bytes argument);
void exchange_add_number(struct exchange *x, int64_t number);
void exchange_add_record(struct exchange *x, const struct s3_record *record);
void exchange_mark_varying(struct exchange *x); /* The last argument may differ in a retry. */
void exchange_add_upload_id(struct exchange *x, struct bytes digits); /* `data` NULL: none */

/* Always returns true. handle_reply NULL: the function of the action, which may be NULL, too. */
bool exchange_send_command(struct exchange *x, reply_fn *handle_reply);

/* ---- flows ---- */

void exchange_begin_flow(struct exchange *x, const struct flow_functions *functions, void *flow);
struct transfer_permit exchange_permit_of_name(const struct exchange *x, struct bytes name,
                                               bool is_write);
void exchange_set_memory(struct exchange *x, size_t parked_size, size_t busy_size);

/* Sends `status` and `headers`. From now on, an error ends the connection. */
void exchange_begin_stream(struct exchange *x, uint64_t size);

/* ---- for the struct aws_exchange_functions of service.c ---- */

void exchange_init_port(struct s3_port *port, const struct config *config, const struct exec *exec,
                        struct worker *worker);
void *exchange_begin(const struct aws_exchange_start *start);
bool exchange_answer_preflight(void *exchange);
void exchange_handle_reply(void *exchange, struct bytes reply);
void exchange_abort(void *exchange, struct bytes reply);

/* Fills the call with the present command, or sets `error` if the action has failed to begin. */
MUST_USE bool exchange_make_call(struct exchange *x, struct aws_call *call,
                                 const struct aws_additions *additions, struct buf *error);
