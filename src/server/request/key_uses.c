#include "server/request/key_uses.h"

#include "codec/resp_size.h"
#include "server/request/command_stats.h"
#include "server/request/requests.h"

/* Returns the size of a line of RESP with a type and a number, such as "$12\r\n". */
static size_t size_of_head(size_t number)
{
    size_t size = 4;
    for (; number >= 10; number /= 10)
        size++;
    return size;
}

static size_t size_in_resp(const struct queued *queued)
{
    size_t size = size_of_head((size_t)queued->argc);
    for (int i = 0; i < queued->argc; i++)
        size += size_of_head(queued->argv[i].size) + queued->argv[i].size + 2;
    return size;
}

void key_uses_add_sizes_of_transaction(struct session *session)
{
    struct hot_keys *hot_keys = &requests_of(session)->hot_keys;
    const struct request *request = session->request;
    if (!hot_keys->is_capturing || request->queue == NULL || session->is_closed)
        return;
    struct bytes rest = output_get_unfinished_reply(&session->output);
    size_t count, size = resp_array_head_size(rest, &count);
    for (int i = 0; i < request->queue_count && size > 0; i++) {
        const struct queued *queued = &request->queue[i];
        rest = bytes_of(rest.data + size, rest.size - size);
        size = resp_reply_size(rest);
        hot_keys_add_costs(hot_keys, &(struct key_use){.command = queued->command,
                                                       .argv = queued->argv,
                                                       .argc = queued->argc,
                                                       .net_size = size_in_resp(queued) + size});
    }
}

void key_uses_record_request(struct session *session, const struct request_record *record)
{
    struct hot_keys *hot_keys = &requests_of(session)->hot_keys;
    struct key_use use = {.command = record->stats->command,
                          .argv = record->argv,
                          .argc = record->argc,
                          .database = record->database,
                          .busy_us = record->busy_us,
                          .net_size = record->request_size + record->reply_size};
    /* A session always waits for its EXEC, so EXEC is the current request. */
    if ((use.command->runs & RUN_QUEUE) != 0)
        key_uses_add_sizes_of_transaction(session);
    hot_keys_record(hot_keys, &use);
}

void key_uses_record_queued(const struct exec_inner *inner)
{
    struct key_use use = {.command = inner->command,
                          .argv = inner->argv,
                          .argc = inner->argc,
                          .database = inner->database,
                          .busy_us = inner->busy_us};
    hot_keys_record(&requests_of(inner->session)->hot_keys, &use);
}
