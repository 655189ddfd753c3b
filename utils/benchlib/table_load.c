/* Load generator for the items of one table (aws_load.h). KIND is dynamodb or keys.
 *
 * The table has the keys "id" (S) and "n" (N), and --groups partitions of 20 items. The steps are
 * g (GetItem or GET), p (PutItem or ONCE ... SET) and q (Query of a partition) at random places,
 * and f, which fills the table in order. Each put draws the attributes "a" and "b" anew. */
#include "aws_load.h"

enum { BATCH_MAX = 25, PARTITION_ITEMS = 20 };

static uint64_t next_number(struct load *load, char step)
{
    return (step == 'f' ? load->sent++ : prng_next(&load->prng)) % (load->groups * PARTITION_ITEMS);
}

/* ---- keys ---- */

static void write_command(struct load *load, char step)
{
    struct buf *out = &load->out;
    APPEND(out, step == 'g' ? "*2\r\n$3\r\nGET\r\n" : "*5\r\n$4\r\nONCE\r\n$32\r\n");
    if (step != 'g') {
        append_random_id(load, out);
        APPEND(out, "\r\n$3\r\nSET\r\n");
    }
    buf_clear(&load->text);
    APPEND(&load->text, load->name);
    append_number(&load->text, next_number(load, step));
    append_bulk(out, buf_bytes(&load->text));
    if (step != 'g')
        append_bulk(out, next_body(load));
}

static bool read_replies(struct load *load, struct client *client)
{
    (void)load;
    struct bytes rest = buf_bytes(&client->in);
    for (size_t i = 0; i < (*client->step == 'g' ? 2 : 1) * client->missing; i++) {
        struct bytes line = take_until(&rest, BYTES_LITERAL("\n"));
        if (line.data == NULL)
            return false;
        if (line.data[0] == '-' || line.data[1] == '-')
            fail("unexpected reply:", line);
    }
    client->missing = 0;
    return true;
}

/* ---- DynamoDB ---- */

static void append_partition(struct load *load, uint64_t number)
{
    APPEND(&load->body, "{\"S\":\"p");
    append_number(&load->body, number / PARTITION_ITEMS);
    APPEND(&load->body, "\"}");
}

static void append_item(struct load *load, char step)
{
    struct buf *body = &load->body;
    uint64_t number = next_number(load, step);
    APPEND(body, step == 'g' ? "\"Key\"" : "\"Item\"", ":{\"id\":");
    append_partition(load, number);
    APPEND(body, ",\"n\":{\"N\":\"");
    append_number(body, number % PARTITION_ITEMS);
    for (int i = 0; step != 'g' && i < 2; i++) {
        APPEND(body, "\"},\"", i == 0 ? "a" : "b", "\":{\"S\":\"");
        append_number(body, 1000000 + prng_next(&load->prng) % 1000000);
    }
    if (step != 'g') {
        APPEND(body, "\"},\"body\":{\"S\":\"");
        buf_append(body, next_body(load));
    }
    APPEND(body, "\"}}");
}

static const char *write_body(struct load *load, char step, size_t count)
{
    struct buf *body = &load->body;
    buf_clear(body);
    if (step == 'f') {
        APPEND(body, "{\"RequestItems\":{\"", load->name, "\":[");
        for (size_t i = 0; i < count; i++) {
            APPEND(body, i == 0 ? "" : ",", "{\"PutRequest\":{");
            append_item(load, step);
            APPEND(body, "}}");
        }
        APPEND(body, "]}}");
        return "BatchWriteItem";
    }
    APPEND(body, "{\"TableName\":\"", load->name, "\",");
    if (step == 'q') {
        APPEND(body,
               "\"KeyConditionExpression\":\"id = :id\",\"ExpressionAttributeValues\":{\":id\":");
        append_partition(load, next_number(load, step));
        APPEND(body, "}}");
        return "Query";
    }
    append_item(load, step);
    APPEND(body, "}");
    return step == 'g' ? "GetItem" : "PutItem";
}

static void read_body(struct load *load, struct client *client, struct bytes body)
{
    (void)load;
    const char *expected = *client->step == 'g'   ? "\"Item\""
                           : *client->step == 'q' ? "\"Count\":20"
                                                  : "{}";
    if (take_until(&body, bytes_of_string(expected)).data == NULL)
        fail("unexpected response:", buf_bytes(&client->in));
    client->missing = 0;
}

int main(int argc, char **argv)
{
    static const struct load_service service = {"dynamodb",   "DynamoDB_20120810.", "gpqf",
                                                BATCH_MAX,    write_body,           read_body,
                                                read_replies, write_command,        NULL};
    run_load(&service, argc, argv);
}
