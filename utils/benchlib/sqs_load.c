/* Load generator for the messages of one queue (aws_load.h). KIND is sqs or stream.
 *
 * The steps are s (send), r (receive) and d (delete), or XADD, XREADGROUP and XACK. A delete takes
 * the oldest receipts of this process. The queue, or the stream and its group "group", must exist.
 */
#include "aws_load.h"

enum {
    BATCH_MAX = 10,
    /* The reply of XREADGROUP with one entry has this many lines, and one of them is the id. */
    ENTRY_LINES = 13,
    ENTRY_ID_LINE = 7,
};

static void keep_receipt(struct load *load, struct bytes receipt)
{
    ASSERT(receipt.size > 0 && receipt.size <= UINT8_MAX);
    if (load->receipts_begin > load->receipts.size / 2) {
        buf_consume(&load->receipts, load->receipts_begin);
        load->receipts_begin = 0;
    }
    buf_append_u8(&load->receipts, (uint8_t)receipt.size);
    buf_append(&load->receipts, receipt);
}

static struct bytes take_receipt(struct load *load)
{
    ASSERT(load->receipts_begin < load->receipts.size);
    const uint8_t *at = load->receipts.data + load->receipts_begin;
    load->receipts_begin += 1U + at[0];
    return bytes_of(at + 1, at[0]);
}

/* ---- streams ---- */

static void write_command(struct load *load, char step)
{
    struct buf *out = &load->out;
    APPEND(out, step == 's'   ? "*5\r\n$4\r\nXADD\r\n"
                : step == 'd' ? "*4\r\n$4\r\nXACK\r\n"
                              : "*9\r\n$10\r\nXREADGROUP\r\n$5\r\nGROUP\r\n$5\r\ngroup\r\n"
                                "$1\r\nc\r\n$5\r\nCOUNT\r\n$1\r\n1\r\n$7\r\nSTREAMS\r\n");
    append_bulk(out, bytes_of_string(load->name));
    APPEND(out, step == 's'   ? "$1\r\n*\r\n$1\r\nf\r\n"
                : step == 'd' ? "$5\r\ngroup\r\n"
                              : "$1\r\n>\r\n");
    if (step != 'r')
        append_bulk(out, step == 's' ? next_body(load) : take_receipt(load));
}

static bool read_replies(struct load *load, struct client *client)
{
    size_t lines = *client->step == 's' ? 2 : *client->step == 'r' ? ENTRY_LINES : 1;
    struct bytes rest = buf_bytes(&client->in), ids[BATCH_MAX];
    size_t id_count = 0;
    for (size_t i = 0; i < lines * client->missing; i++) {
        struct bytes line = take_until(&rest, BYTES_LITERAL("\n"));
        if (line.data == NULL)
            return false;
        if (line.data[0] == '-' || line.data[1] == '-' || bytes_equal(line, BYTES_LITERAL(":0\r")))
            fail("unexpected reply:", line);
        if (i % lines == ENTRY_ID_LINE)
            ids[id_count++] = bytes_of(line.data, line.size - 1);
    }
    for (size_t i = 0; i < id_count; i++)
        keep_receipt(load, ids[i]);
    client->missing = 0;
    return true;
}

/* ---- SQS ---- */

static void append_message_members(struct load *load, char step)
{
    struct buf *body = &load->body;
    APPEND(body, step == 's' ? "\"MessageBody\":\"" : "\"ReceiptHandle\":\"");
    buf_append(body, step == 's' ? next_body(load) : take_receipt(load));
    if (step == 's' && load->groups > 0) {
        APPEND(body, "\",\"MessageGroupId\":\"g");
        append_number(body, load->sent++ % load->groups);
        APPEND(body, "\",\"MessageDeduplicationId\":\"");
        append_random_id(load, body);
    }
    APPEND(body, "\"");
}

static const char *write_body(struct load *load, char step, size_t count)
{
    struct buf *body = &load->body;
    buf_clear(body);
    APPEND(body, "{\"QueueUrl\":\"http://", load->host, "/000000000000/", load->name, "\",");
    if (step == 'r') {
        APPEND(body, "\"MaxNumberOfMessages\":");
        append_number(body, count);
        APPEND(body, "}");
        return "ReceiveMessage";
    }
    if (load->batch == 1) {
        append_message_members(load, step);
        APPEND(body, "}");
        return step == 's' ? "SendMessage" : "DeleteMessage";
    }
    for (size_t i = 0; i < count; i++) {
        APPEND(body, i == 0 ? "\"Entries\":[" : "},", "{\"Id\":\"");
        append_number(body, i);
        APPEND(body, "\",");
        append_message_members(load, step);
    }
    APPEND(body, "}]}");
    return step == 's' ? "SendMessageBatch" : "DeleteMessageBatch";
}

static void read_body(struct load *load, struct client *client, struct bytes body)
{
    if (take_until(&body, BYTES_LITERAL("\"SenderFault\"")).data != NULL)
        fail("unexpected response:", buf_bytes(&client->in));
    if (*client->step != 'r')
        client->missing = 0;
    while (client->missing > 0 &&
           take_until(&body, BYTES_LITERAL("\"ReceiptHandle\":\"")).data != NULL) {
        keep_receipt(load, take_until(&body, BYTES_LITERAL("\"")));
        client->missing--;
    }
}

int main(int argc, char **argv)
{
    static const struct load_service service = {"sqs",        "AmazonSQS.",  "srd",
                                                BATCH_MAX,    write_body,    read_body,
                                                read_replies, write_command, NULL};
    run_load(&service, argc, argv);
}
