#include "raft/rpc/sessions.h"

#include "base/codec/fields.h"
#include "base/util/hash_index.h"
#include "base/util/list.h"
#include "base/util/mem.h"

enum request_kind { REQUEST_NEW, REQUEST_NEXT_PART, REQUEST_END };
enum answer_kind { ANSWER_LAST_PART, ANSWER_PART, ANSWER_UNKNOWN };

struct rpc_session {
    struct hash_node by_id;
    struct rpc_sessions *sessions;
    uint64_t id, node;
    enum rpc_session_state state;
    struct buf answer;
};

struct served {
    struct hash_node by_id;
    struct list link;         /* in sessions->served */
    struct list waiting_link; /* in sessions->waiting, until `message` is answered */
    uint64_t id;
    struct rpc_message message; /* without its payload */
    struct buf request, answer;
    size_t sent_size; /* of `answer` */
    void *state;
};

struct rpc_sessions {
    struct rpc *rpc;
    enum rpc_kind kind;
    struct rpc_handler handler;
    const struct rpc_service *service;
    void *ctx;
    struct hash_index own, served_by_id;
    struct list served, waiting;
    uint64_t last_id, progress;
};

/* ---- the server ---- */

static struct served *find_served(const struct rpc_sessions *sessions, uint64_t node, uint64_t id)
{
    struct hash_node *at = hash_index_find(&sessions->served_by_id, id);
    while (at != NULL && CONTAINER_OF(at, struct served, by_id)->message.node != node)
        at = hash_index_find_next(&sessions->served_by_id, at);
    return at == NULL ? NULL : CONTAINER_OF(at, struct served, by_id);
}

static struct served *add_served(struct rpc_sessions *sessions, uint64_t id)
{
    struct served *served = mem_zero(sizeof(*served));
    served->id = id;
    list_init(&served->waiting_link);
    list_push_back(&sessions->served, &served->link);
    hash_index_add(&sessions->served_by_id, &served->by_id, id);
    return served;
}

static void end_served(struct rpc_sessions *sessions, struct served *served)
{
    if (!list_is_empty(&served->waiting_link))
        rpc_answer(sessions->rpc, &served->message, bytes_of(NULL, 0));
    if (served->state != NULL)
        sessions->service->close(sessions->ctx, served->state);
    list_remove(&served->waiting_link);
    list_remove(&served->link);
    hash_index_remove(&sessions->served_by_id, &served->by_id);
    buf_free(&served->request);
    buf_free(&served->answer);
    mem_free(served);
}

static void append_next_part(struct served *served, struct buf *out)
{
    size_t left = served->answer.size - served->sent_size;
    size_t size = left < RPC_SESSION_PART_SIZE ? left : RPC_SESSION_PART_SIZE;
    put_u64(out, served->id);
    put_u8(out, size == left ? ANSWER_LAST_PART : ANSWER_PART);
    if (size > 0)
        buf_append(out, bytes_of(served->answer.data + served->sent_size, size));
    served->sent_size += size;
    if (size < left)
        return;
    served->sent_size = 0;
    buf_free(&served->answer);
}

void rpc_sessions_serve(struct rpc_sessions *sessions)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &sessions->waiting) {
        struct served *served = CONTAINER_OF(at, struct served, waiting_link);
        if (!sessions->service->serve(sessions->ctx, &served->state, buf_bytes(&served->request),
                                      &served->answer))
            continue;
        struct buf part = {0};
        append_next_part(served, &part);
        rpc_answer(sessions->rpc, &served->message, buf_bytes(&part));
        buf_free(&part);
        buf_free(&served->request);
        list_remove(at);
    }
}

static enum rpc_outcome receive_request(void *ctx, const struct rpc_message *request,
                                        struct buf *answer)
{
    struct rpc_sessions *sessions = ctx;
    struct fields fields = fields_of(request->payload);
    uint64_t id = read_u64(&fields);
    uint8_t kind = read_u8(&fields);
    if (fields.is_short || kind > REQUEST_END)
        return RPC_MALFORMED;
    struct served *served = find_served(sessions, request->node, id);
    if (served != NULL && kind == REQUEST_END) {
        end_served(sessions, served);
        return RPC_ANSWERED;
    }
    if (served == NULL &&
        (kind != REQUEST_NEW || sessions->served_by_id.count == RPC_SESSIONS_MAX)) {
        put_u64(answer, id);
        put_u8(answer, ANSWER_UNKNOWN);
        return RPC_ANSWERED;
    }
    if (served == NULL)
        served = add_served(sessions, id);
    if (!list_is_empty(&served->waiting_link) || (kind == REQUEST_NEW) != (served->sent_size == 0))
        return RPC_MALFORMED;
    if (kind == REQUEST_NEXT_PART) {
        append_next_part(served, answer);
        return RPC_ANSWERED;
    }
    served->message =
        (struct rpc_message){.node = request->node, .id = request->id, .kind = request->kind};
    buf_append(&served->request, fields.rest);
    list_push_back(&sessions->waiting, &served->waiting_link);
    return RPC_DEFERRED;
}

/* ---- the client ---- */

static void end_wait(struct rpc_session *session, enum rpc_session_state state)
{
    session->state = state;
    session->sessions->progress++;
}

static void send_request(struct rpc_session *session, enum request_kind kind, struct bytes payload)
{
    struct buf request = {0};
    put_u64(&request, session->id);
    put_u8(&request, (uint8_t)kind);
    buf_append(&request, payload);
    if (!rpc_send(session->sessions->rpc, session->node, session->sessions->kind,
                  buf_bytes(&request)))
        end_wait(session, RPC_SESSION_FAILED);
    buf_free(&request);
}

struct rpc_session *rpc_session_new(struct rpc_sessions *sessions, uint64_t node)
{
    struct rpc_session *session = mem_zero(sizeof(*session));
    *session = (struct rpc_session){.sessions = sessions, .id = ++sessions->last_id, .node = node};
    hash_index_add(&sessions->own, &session->by_id, session->id);
    return session;
}

void rpc_session_free(struct rpc_session *session)
{
    if (session == NULL)
        return;
    send_request(session, REQUEST_END, bytes_of(NULL, 0));
    hash_index_remove(&session->sessions->own, &session->by_id);
    buf_free(&session->answer);
    mem_free(session);
}

enum rpc_session_state rpc_session_state(const struct rpc_session *session)
{
    return session->state;
}

void rpc_session_send(struct rpc_session *session, struct bytes request)
{
    if (session->state == RPC_SESSION_FAILED)
        return;
    ASSERT(session->state == RPC_SESSION_IDLE);
    session->state = RPC_SESSION_WAITING;
    send_request(session, REQUEST_NEW, request);
}

struct buf rpc_session_take_answer(struct rpc_session *session)
{
    ASSERT(session->state == RPC_SESSION_ANSWERED);
    struct buf answer = session->answer;
    session->answer = (struct buf){0};
    session->state = RPC_SESSION_IDLE;
    return answer;
}

static void receive_answer(void *ctx, const struct rpc_message *answer)
{
    struct rpc_sessions *sessions = ctx;
    struct fields fields = fields_of(answer->payload);
    struct hash_node *found = hash_index_find(&sessions->own, read_u64(&fields));
    uint8_t kind = read_u8(&fields);
    if (fields.is_short || found == NULL)
        return;
    struct rpc_session *session = CONTAINER_OF(found, struct rpc_session, by_id);
    if (session->node != answer->node || session->state != RPC_SESSION_WAITING)
        return;
    buf_append(&session->answer, fields.rest);
    if (kind == ANSWER_PART)
        send_request(session, REQUEST_NEXT_PART, bytes_of(NULL, 0));
    else
        end_wait(session, kind == ANSWER_LAST_PART ? RPC_SESSION_ANSWERED : RPC_SESSION_FAILED);
}

/* ---- both ---- */

static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    struct rpc_sessions *sessions = ctx;
    if (is_up)
        return;
    for (struct hash_node *at = NULL; (at = hash_index_next(&sessions->own, at)) != NULL;) {
        if (CONTAINER_OF(at, struct rpc_session, by_id)->node == node)
            end_wait(CONTAINER_OF(at, struct rpc_session, by_id), RPC_SESSION_FAILED);
    }
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &sessions->served) {
        if (CONTAINER_OF(at, struct served, link)->message.node == node)
            end_served(sessions, CONTAINER_OF(at, struct served, link));
    }
}

struct rpc_sessions *rpc_sessions_new(struct rpc *rpc, enum rpc_kind kind,
                                      const struct rpc_service *service, void *ctx)
{
    struct rpc_sessions *sessions = mem_zero(sizeof(*sessions));
    *sessions = (struct rpc_sessions){
        .rpc = rpc,
        .kind = kind,
        .handler = {service->name, receive_request, receive_answer, handle_link},
        .service = service,
        .ctx = ctx,
    };
    list_init(&sessions->served);
    list_init(&sessions->waiting);
    rpc_register(rpc, kind, &sessions->handler, sessions);
    return sessions;
}

void rpc_sessions_free(struct rpc_sessions *sessions)
{
    ASSERT(sessions->own.count == 0);
    while (!list_is_empty(&sessions->served))
        end_served(sessions, CONTAINER_OF(sessions->served.next, struct served, link));
    hash_index_fini(&sessions->own);
    hash_index_fini(&sessions->served_by_id);
    mem_free(sessions);
}

uint64_t rpc_sessions_progress(const struct rpc_sessions *sessions)
{
    return sessions->progress;
}
