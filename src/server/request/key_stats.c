#include "server/request/key_stats.h"

#include "base/resp/resp_reader.h"
#include "server/request/requests.h"

/* The commands of a transaction count one by one. A script counts for the keys that it declares, as
 * in Redis, so the report of a leader needs nothing for this purpose. */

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

void key_stats_add_queue_sizes(struct session *session)
{
    struct hot_keys *hot_keys = &requests_of(session)->hot_keys;
    const struct request *request = session->request;
    if (!hot_keys->is_capturing || request->queue == NULL || session->is_closed)
        return;
    struct bytes rest = output_get_unfinished_reply(&session->output);
    size_t count;
    bool has_next = resp_read_head(&rest, RESP_ARRAY, &count);
    for (int i = 0; i < request->queue_count && has_next; i++) {
        const struct queued *queued = &request->queue[i];
        size_t size = resp_read_reply(&rest).size;
        has_next = size > 0;
        hot_keys_add_costs(hot_keys,
                           &(struct command_cost){.command = queued->command,
                                                  .argv = queued->argv,
                                                  .argc = queued->argc,
                                                  .net_size = size_in_resp(queued) + size});
    }
}

void key_stats_record_request(struct session *session, const struct request_record *record)
{
    struct hot_keys *hot_keys = &requests_of(session)->hot_keys;
    struct command_cost use = {.command = record->stats->command,
                               .argv = record->argv,
                               .argc = record->argc,
                               .database = record->database,
                               .busy_us = record->busy_us,
                               .net_size = record->request_size + record->reply_size};
    /* A session always waits for its EXEC, so EXEC is the current request. */
    if ((use.command->runs & RUN_QUEUE) != 0)
        key_stats_add_queue_sizes(session);
    hot_keys_record(hot_keys, &use);
}

void key_stats_record_queued(const struct exec_inner *inner)
{
    struct command_cost use = {.command = inner->command,
                               .argv = inner->argv,
                               .argc = inner->argc,
                               .database = inner->database,
                               .busy_us = inner->busy_us};
    hot_keys_record(&requests_of(inner->session)->hot_keys, &use);
}
