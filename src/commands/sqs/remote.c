#include "commands/sqs/remote.h"

#include <stdlib.h>

#include "base/util/mem.h"

enum { QUERIES_MAX = 1000 }; /* of one run; the next run has the further ones */

static int compare_answers(const void *a, const void *b)
{
    return bytes_compare(((const struct sqs_answer *)a)->query,
                         ((const struct sqs_answer *)b)->query);
}

void sqs_remote_init(struct sqs_remote *remote, struct bytes subject, bool permits_all,
                     struct bytes answers)
{
    *remote = (struct sqs_remote){.subject = subject, .permits_all = permits_all};
    if (answers.size == 0)
        return;
    /* An answer has at least the sizes of its two texts. */
    remote->answers = mem_zero((answers.size / 8 + 1) * sizeof(*remote->answers));
    for (struct fields fields = fields_of(answers); fields.rest.size > 0 && !fields.is_short;) {
        struct sqs_answer *answer = &remote->answers[remote->answer_count];
        answer->query = sqs_read_text(&fields);
        answer->answer = sqs_read_text(&fields);
        remote->answer_count += !fields.is_short;
    }
    qsort(remote->answers, remote->answer_count, sizeof(*remote->answers), compare_answers);
}

void sqs_remote_fini(struct sqs_remote *remote)
{
    mem_free(remote->answers);
    buf_free(&remote->queries);
    buf_free(&remote->orders);
}

static void append_operation(struct buf *out, const struct sqs_operation *operation,
                             struct bytes key, struct bytes data)
{
    sqs_put_text(out, bytes_of_string(operation->name));
    sqs_put_text(out, key);
    sqs_put_text(out, data);
}

/* Returns NULL if the query has no answer yet, and then collects it. */
static const struct sqs_answer *find_answer(struct sqs_remote *remote,
                                            const struct sqs_operation *operation, struct bytes key,
                                            struct bytes data)
{
    struct buf *queries = &remote->queries;
    size_t begin = queries->size;
    append_operation(queries, operation, key, data);
    struct sqs_answer wanted = {.query = bytes_of(queries->data + begin, queries->size - begin)};
    const struct sqs_answer *found = remote->answer_count == 0
                                         ? NULL
                                         : bsearch(&wanted, remote->answers, remote->answer_count,
                                                   sizeof(wanted), compare_answers);
    if (found == NULL && remote->query_count < QUERIES_MAX)
        remote->query_count++;
    else
        queries->size = begin;
    return found;
}

static bool is_plain_call(const struct call *c, struct bytes key)
{
    return c->remote == NULL || bytes_equal(key, c->remote->subject);
}

bool sqs_query(struct call *c, const struct sqs_operation *operation, struct bytes key,
               struct bytes data, struct buf *answer)
{
    if (is_plain_call(c, key)) {
        operation->function(c, key, data, answer);
        return !c->is_aborted;
    }
    const struct sqs_answer *found = find_answer(c->remote, operation, key, data);
    if (found != NULL)
        buf_append(answer, found->answer);
    return found != NULL;
}

void sqs_order(struct call *c, const struct sqs_operation *operation, struct bytes key,
               struct bytes data)
{
    struct buf ignored = {0};
    if (c->has_failed)
        return;
    if (is_plain_call(c, key))
        operation->function(c, key, data, &ignored);
    else
        append_operation(&c->remote->orders, operation, key, data);
    buf_free(&ignored);
}

static void check_permission(struct call *c, struct bytes name, struct bytes data,
                             struct buf *answer)
{
    struct fields fields = fields_of(data);
    if (call_permits_queue(c, name, read_u32(&fields)))
        put_u8(answer, 1);
}

const struct sqs_operation sqs_permission_query = {"permits", check_permission};

bool sqs_permits_queue(struct call *c, struct bytes name, uint32_t key_flags)
{
    if (c->remote == NULL)
        return call_permits_queue(c, name, key_flags);
    if (c->remote->permits_all)
        return true;
    uint8_t data[sizeof(key_flags)];
    put_le32(data, key_flags);
    const struct sqs_answer *found =
        find_answer(c->remote, &sqs_permission_query, name, bytes_of(data, sizeof(data)));
    return found != NULL && found->answer.size > 0;
}

const struct object *sqs_find_key(struct call *c, struct bytes key)
{
    if (c->remote == NULL && c->env->has_many_shards && !call_check_queue_key(c, key))
        return NULL;
    return call_find_again(c, key);
}

void sqs_note_wait(struct call *c, int64_t wait_ms)
{
    c->remote->wait_ms = wait_ms;
}
