#include "teller.h"

#include "base/util/mem.h"
#include "cluster.h"
#include "linearize.h"
#include "server/server.h"

enum {
    REQUESTS_MAX = 1500,
    LAST_READS_MAX = 500, /* further requests, because each read may be refused and sent again */
    /* The search tries all orders of the lost writes. So from this number on, all writes have
     * tokens, and are repeated until their outcome is known. */
    LOST_MAX = 3,
    STEPS_MAX = 5000000,
    OVERTAKEN_MAX = 300,
    LEAVE_CHANCE = 500,
    FIRST_TOKEN = 1000000000, /* above the tokens of the callers */
};

enum teller_fate { TELLER_UNKNOWN, TELLER_ANSWERED, TELLER_REFUSED };

struct teller_request {
    struct op *op;
    int teller, database;
    enum teller_fate fate;
    struct buf reply;
    uint64_t called, returned;
    uint64_t called_us, returned_us;
    uint64_t stopwatch_us;              /* at the call */
    const struct teller_request *after; /* must take effect before; NULL: none */
    const struct teller_request *guard; /* the MGET after WATCH, whose reply must still be right */
    int missing_replies;
    bool watches, had_error, is_repeated, is_last_read;
};

void tellers_init(struct tellers *tellers, struct cluster *cluster, enum teller_reach reach)
{
    static const uint32_t sends[] = {1000000, 200000, 30000};
    struct prng *prng = &cluster->modes.prng;
    tellers->source = (struct serial_source){.prng = prng,
                                             .prefix = (char)('a' + prng_below(prng, 26)),
                                             .has_wholes = reach >= TELLER_COUNTS,
                                             .has_flushes = reach >= TELLER_DATABASES,
                                             .has_flushall = reach == TELLER_EVERYTHING};
    tellers->requests = mem_zero((REQUESTS_MAX + LAST_READS_MAX) * sizeof(*tellers->requests));
    tellers->count = (int)prng_between(prng, 3, TELLERS_MAX);
    for (int i = 0; i < tellers->count; i++)
        tellers->all[i] = (struct teller){.database = i == 1 ? 2 : 1,
                                          .send = sends[prng_below(prng, COUNT_OF(sends))],
                                          .depth = prng_below(prng, 4) == 0 ? TELLER_DEPTH_MAX : 1,
                                          .uses_tokens = prng_below(prng, 3) == 0};
}

void tellers_fini(struct tellers *tellers)
{
    for (size_t i = 0; i < tellers->request_count; i++) {
        op_free(tellers->requests[i].op);
        buf_free(&tellers->requests[i].reply);
    }
    mem_free(tellers->requests);
}

/* The client does not know the outcome. */
static void lose(struct tellers *tellers, struct teller *teller, struct teller_request *request)
{
    ASSERT(teller->repeat_count < TELLER_DEPTH_MAX);
    if (request->op->token != 0)
        teller->repeats[teller->repeat_count++] = request;
    else
        tellers->lost_count += serial_writes(request->op);
}

static void hang_up(struct tellers *tellers, struct teller *teller)
{
    talk_hang_up(&teller->talk);
    for (uint32_t i = 0; i < teller->due_count; i++)
        lose(tellers, teller, teller->due[i]);
    teller->due_count = teller->overtaken = 0;
    teller->has_selected = false;
    teller->watch = NULL;
}

void tellers_hang_up(struct tellers *tellers, int node)
{
    for (int i = 0; i < tellers->count; i++) {
        if (tellers->all[i].talk.origin == node)
            hang_up(tellers, &tellers->all[i]);
    }
}

/* ---- requests ---- */

static void send_request(struct teller *teller, struct teller_request *request)
{
    request->missing_replies = op_reply_count(request->op) + request->watches;
    request->had_error = false;
    teller->due[teller->due_count++] = request;
    op_append_wire(request->op, &teller->talk.unsent);
}

static struct teller_request *add_request(struct tellers *tellers, struct teller *teller,
                                          const struct cluster *cluster, struct op *op)
{
    ASSERT(tellers->request_count < REQUESTS_MAX + LAST_READS_MAX);
    struct teller_request *request = &tellers->requests[tellers->request_count++];
    *request = (struct teller_request){.op = op,
                                       .teller = (int)(teller - tellers->all),
                                       .database = teller->database,
                                       .called = ++tellers->moment,
                                       .called_us = cluster->now_us,
                                       .stopwatch_us = world_stopwatch_us(),
                                       .returned = UINT64_MAX};
    return request;
}

static void ask_watch(struct tellers *tellers, struct teller *teller, struct cluster *cluster)
{
    struct bytes argv[OP_ARGS_MAX];
    struct teller_request *request =
        add_request(tellers, teller, cluster, serial_draw_mget(&tellers->source));
    (void)op_argv(request->op, 0, argv);
    buf_printf(&teller->talk.unsent, "WATCH %.2s %.2s\r\n", (const char *)argv[1].data,
               (const char *)argv[2].data);
    request->watches = true;
    send_request(teller, request);
}

/* After a read error, a script may have run in part. Only its reply shows which part. */
static bool may_lose(const struct tellers *tellers, const struct cluster *cluster, bool is_block)
{
    return tellers->lost_count < LOST_MAX &&
           (!is_block || cluster->nodes[0].world.options.kv_read == 0);
}

static void ask_something(struct tellers *tellers, struct teller *teller, struct cluster *cluster)
{
    if (prng_below(tellers->source.prng, 10) == 0 && may_lose(tellers, cluster, true)) {
        ask_watch(tellers, teller, cluster);
        return;
    }
    struct op *op = serial_draw(&tellers->source, teller->database);
    bool needs_token = serial_writes(op) && !may_lose(tellers, cluster, op_is_block(op));
    if (serial_uses_whole_shards(op) && needs_token) {
        op_free(op); /* ONCE accepts only commands with keys. */
        return;
    }
    if (needs_token || (teller->uses_tokens && serial_writes(op) && !serial_uses_whole_shards(op)))
        op->token = FIRST_TOKEN + tellers->request_count;
    send_request(teller, add_request(tellers, teller, cluster, op));
}

static void ask_more(struct tellers *tellers, struct teller *teller, struct cluster *cluster)
{
    struct teller_request *request = NULL;
    if (teller->due_count > 0 && teller->due[teller->due_count - 1]->watches)
        return;
    if (teller->watch != NULL) {
        request = add_request(tellers, teller, cluster,
                              serial_draw_multi(&tellers->source, teller->database));
        request->guard = teller->watch;
        teller->watch = NULL;
    } else if (teller->repeat_count > 0) {
        request = teller->repeats[--teller->repeat_count];
        request->is_repeated = true;
    } else if (teller->needs_last_read && teller->due_count == 0) {
        request = add_request(tellers, teller, cluster, serial_read_all(&tellers->source));
        request->is_last_read = true;
    } else if (!cluster->is_quiet && teller->due_count < teller->depth &&
               tellers->request_count < REQUESTS_MAX) {
        ask_something(tellers, teller, cluster);
    }
    if (request != NULL)
        send_request(teller, request);
}

/* ---- replies ---- */

static void describe(const struct teller_request *request, struct buf *out)
{
    static const char *const fates[] = {"?", "", "refused: "};
    buf_printf(out, "%.3f..%.3f teller %d, database %d%s%s%s: ", (double)request->called_us / 1e6,
               (double)request->returned_us / 1e6, request->teller, request->database,
               request->op->token == 0 ? ""
               : request->is_repeated  ? ", repeated"
                                       : ", ONCE",
               request->guard != NULL ? ", WATCH" : "",
               request->op->hides_keys ? ", undeclared" : "");
    op_describe(request->op, out);
    buf_printf(out, " -> %s", fates[request->fate]);
    for (size_t i = 0; i < request->reply.size; i++) {
        if (request->reply.data[i] != '\r')
            buf_append_u8(out, request->reply.data[i] == '\n' ? ' ' : request->reply.data[i]);
    }
}

static void report(struct cluster *cluster, const struct teller_request *request, const char *what)
{
    struct buf text = {0};
    describe(request, &text);
    cluster_violation(cluster, "%s: %.*s", what, (int)text.size, (const char *)text.data);
}

static bool contains(struct bytes reply, const char *text)
{
    return memmem(reply.data, reply.size, text, strlen(text)) != NULL;
}

static bool may_be_slow_script(const struct cluster *cluster, const struct teller_request *request)
{
    uint64_t threshold_us = (uint64_t)cluster->nodes[0].world.config.busy_reply_threshold_ms * 1000;
    bool has_script = request->op->kind == OP_SCRIPT;
    struct bytes argv[OP_ARGS_MAX];
    for (int i = 0; i < request->op->command_count; i++)
        has_script |= op_argv(request->op, i, argv) > 0 && bytes_is_word(argv[0], "eval");
    return has_script && world_stopwatch_us() - request->stopwatch_us >= threshold_us;
}

static enum teller_fate find_fate(struct cluster *cluster, const struct teller_request *request)
{
    struct bytes reply = buf_bytes(&request->reply);
    if ((contains(reply, "IOERR ") && !cluster->had_read_fault) ||
        (contains(reply, "MISCONF ") && !cluster->had_full))
        report(cluster, request, "an error without a fault of a disk");
    if (request->guard != NULL && reply_starts(reply, "*-1\r\n"))
        return TELLER_REFUSED;
    if (reply.data[0] != '-' || reply_starts(reply, "-WRONGTYPE ") ||
        reply_starts(reply, "-ERR no such key"))
        return TELLER_ANSWERED;
    bool was_slow = reply_starts(reply, "-ABORTED ") &&
                    (cluster->nodes[0].world.config.busy_reply_threshold_ms < 1000 ||
                     may_be_slow_script(cluster, request));
    if (cluster->storm.is_drawn && !reply_is_busy(reply) && !was_slow)
        report(cluster, request, "an error in a storm");
    if (reply_starts(reply, "-INDETERMINATE "))
        return TELLER_UNKNOWN;
    if (!contains(reply, "CLUSTERDOWN ") && !reply_starts(reply, "-ABORTED ") &&
        !reply_is_busy(reply) && !contains(reply, "IOERR ") && !contains(reply, "MISCONF ") &&
        !(reply_starts(reply, "-EXECABORT ") && request->had_error))
        report(cluster, request, "an unexpected error");
    return TELLER_REFUSED;
}

static void note_progress(struct tellers *tellers, struct cluster *cluster)
{
    for (struct teller *other = tellers->all; other < tellers->all + tellers->count; other++) {
        if (other->due_count > 0 && cluster->storm.is_calm && !serial_blocks(other->due[0]->op) &&
            ++other->overtaken > OVERTAKEN_MAX)
            report(cluster, other->due[0], "a request starves");
    }
}

static void end_request(struct tellers *tellers, struct teller *teller, struct cluster *cluster,
                        struct teller_request *request)
{
    enum teller_fate fate = find_fate(cluster, request);
    /* An error is not stored under the token, so the earlier request may still take effect. */
    if (fate == TELLER_ANSWERED && request->is_repeated && request->reply.data[0] == '-') {
        tellers->lost_count++;
        return;
    }
    if (fate == TELLER_UNKNOWN || (fate == TELLER_REFUSED && request->is_repeated)) {
        lose(tellers, teller, request);
        return;
    }
    request->fate = fate;
    if (fate == TELLER_REFUSED)
        return;
    request->returned = ++tellers->moment;
    cluster->modes.checked++;
    teller->needs_last_read &= !request->is_last_read;
    if (request->watches && !request->had_error)
        teller->watch = request;
    if (!request->is_repeated) {
        request->after = teller->previous;
        teller->previous = request;
    }
}

/* Returns false if the client must close its connection. */
static bool receive(struct tellers *tellers, struct teller *teller, struct cluster *cluster,
                    struct bytes reply)
{
    if (!teller->has_selected) {
        teller->has_selected = reply_starts(reply, "+OK");
        return teller->has_selected;
    }
    if (teller->due_count == 0)
        cluster_violation(cluster, "a teller gets a reply without a request");
    struct teller_request *request = teller->due[0];
    if (--request->missing_replies > 0) {
        request->had_error |= reply.data[0] == '-';
        return true;
    }
    for (uint32_t i = 1; i < teller->due_count; i++)
        teller->due[i - 1] = teller->due[i];
    teller->due_count--;
    teller->overtaken = 0;
    buf_clear(&request->reply);
    buf_append(&request->reply, reply);
    request->returned_us = cluster->now_us;
    end_request(tellers, teller, cluster, request);
    note_progress(tellers, cluster);
    /* It is unknown which keys are watched, or the node may have been removed. */
    return !(request->watches && teller->watch == NULL) &&
           !(contains(reply, "CLUSTERDOWN ") &&
             !cluster_is_member(cluster, 0, teller->talk.origin));
}

static void step_teller(struct tellers *tellers, struct teller *teller, struct cluster *cluster)
{
    struct prng *prng = tellers->source.prng;
    struct bytes reply;
    if (teller->talk.client == NULL) {
        if (!talk_connect(&teller->talk, cluster, prng,
                          (uint32_t)prng_below(prng, cluster->shards)))
            return;
        buf_printf(&teller->talk.unsent, "SELECT %d\r\n", teller->database);
    }
    bool stays = true;
    while (stays && talk_next_reply(&teller->talk, &reply))
        stays = receive(tellers, teller, cluster, reply);
    if (!stays || server_client_is_closed(teller->talk.client) ||
        (!cluster->is_quiet && prng_chance(prng, LEAVE_CHANCE))) {
        hang_up(tellers, teller);
        return;
    }
    if (teller->has_selected && (cluster->is_quiet || prng_chance(prng, teller->send)))
        ask_more(tellers, teller, cluster);
    talk_send(&teller->talk);
}

void tellers_step(struct tellers *tellers, struct cluster *cluster)
{
    for (int i = 0; i < tellers->count; i++)
        step_teller(tellers, &tellers->all[i], cluster);
}

/* ---- the end ---- */

void tellers_read_back(struct tellers *tellers)
{
    /* The first two tellers use different databases. */
    for (int i = 0; i < tellers->count && i < 2; i++)
        tellers->all[i].needs_last_read = true;
}

bool tellers_are_idle(const struct tellers *tellers)
{
    for (const struct teller *t = tellers->all; t < tellers->all + tellers->count; t++) {
        if (t->due_count > 0 || t->repeat_count > 0 || t->watch != NULL || t->needs_last_read)
            return false;
    }
    return true;
}

static bool execute(void *ctx, size_t at, int choice, void *state)
{
    const struct teller_request *request = &((const struct tellers *)ctx)->requests[at];
    const struct teller_request *guard = request->guard;
    struct bytes reply =
        request->fate == TELLER_ANSWERED ? buf_bytes(&request->reply) : (struct bytes){0};
    return (guard == NULL ||
            serial_execute(state, guard->op, guard->database, 0, buf_bytes(&guard->reply))) &&
           serial_execute(state, request->op, request->database, choice, reply);
}

static void trace_requests(const struct tellers *tellers, const struct cluster *cluster)
{
    struct buf text = {0};
    for (size_t i = 0; cluster->is_traced && i < tellers->request_count; i++) {
        buf_clear(&text);
        describe(&tellers->requests[i], &text);
        cluster_trace(cluster, "%.*s", (int)text.size, (const char *)text.data);
    }
    buf_free(&text);
}

void tellers_check(struct tellers *tellers, struct cluster *cluster)
{
    struct linearize_op *ops = mem_zero((tellers->request_count + 1) * sizeof(*ops));
    for (size_t i = 0; i < tellers->request_count; i++) {
        const struct teller_request *request = &tellers->requests[i];
        if (request->fate == TELLER_ANSWERED ||
            (request->fate == TELLER_UNKNOWN && serial_writes(request->op)))
            ops[i] = (struct linearize_op){
                .called = request->called,
                .returned = request->returned,
                .after = request->after == NULL ? SIZE_MAX
                                                : (size_t)(request->after - tellers->requests),
                .choices = serial_choices(request->op)};
    }
    struct linearize_problem problem = {.ops = ops,
                                        .count = tellers->request_count,
                                        .state_size = sizeof(struct serial_state),
                                        .steps_max = STEPS_MAX,
                                        .step = execute,
                                        .ctx = tellers};
    size_t stuck;
    enum linearize_verdict verdict = LINEARIZE_IMPOSSIBLE;
    /* Each wrong turn of the search is tried with all orders of the lost writes that may still
     * take effect. So it first assumes that few of them have. */
    for (; verdict == LINEARIZE_IMPOSSIBLE && problem.unknown_max <= tellers->lost_count;
         problem.unknown_max++)
        verdict = linearize(&problem, &stuck);
    mem_free(ops);
    if (verdict == LINEARIZE_FOUND)
        return;
    trace_requests(tellers, cluster);
    report(cluster, &tellers->requests[stuck],
           verdict == LINEARIZE_IMPOSSIBLE ? "L13: no serial order explains"
                                           : "L13: a long search finds no serial order for");
}
