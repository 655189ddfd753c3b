/* Load generator for the objects of one bucket (aws_load.h). KIND is s3.
 *
 * The bucket has --groups objects of --size bytes. The steps are g (GetObject), p (PutObject) and
 * l (a listing of 1,000 keys) at random places, and f, which fills the bucket in order. */
#include "aws_load.h"

#define OBJECT_SIGNED_HEADERS "host;x-amz-content-sha256;x-amz-date"

enum { PAGE_KEYS = 1000, FIRST_NUMBER = 100000000 };

static void append_target(struct load *load, char step, struct buf *out)
{
    uint64_t number = step == 'f' ? load->sent++ : prng_next(&load->prng);
    APPEND(out, "/", load->name);
    if (step == 'l')
        APPEND(out, "?list-type=2&start-after=k");
    else
        APPEND(out, "/k");
    append_number(out, FIRST_NUMBER + number % (load->groups - (step == 'l' ? PAGE_KEYS : 0)));
}

static void write_object_request(struct load *load, char step)
{
    const char *method = step == 'g' || step == 'l' ? "GET" : "PUT";
    struct bytes body = method[0] == 'P' ? next_body(load) : (struct bytes){0};
    struct buf *out = &load->out, *text = &load->text, *digits = &load->body;
    buf_clear(digits);
    append_digest(digits, body);
    buf_append_u8(digits, 0);
    APPEND(out, method, " ");
    size_t target_at = out->size;
    append_target(load, step, out);
    struct bytes query = buf_bytes_from(out, target_at), path = bytes_take_until(&query, '?');
    buf_clear(text);
    APPEND(text, method, "\n");
    buf_append(text, path);
    APPEND(text, "\n");
    buf_append(text, query);
    APPEND(text, "\nhost:", load->host, "\nx-amz-content-sha256:", (const char *)digits->data,
           "\nx-amz-date:", load->time, "\n\n" OBJECT_SIGNED_HEADERS "\n",
           (const char *)digits->data);
    APPEND(out, " HTTP/1.1\r\nX-Amz-Content-Sha256: ", (const char *)digits->data);
    end_request(load, OBJECT_SIGNED_HEADERS, body);
}

static void read_body(struct load *load, struct client *client, struct bytes body)
{
    char step = *client->step;
    if ((step == 'g' && body.size != load->size) ||
        (step == 'l' && take_until(&body, BYTES_LITERAL("<KeyCount>1000<")).data == NULL))
        fail("unexpected response:", buf_bytes(&client->in));
    client->missing = 0;
}

int main(int argc, char **argv)
{
    static const struct load_service service = {.name = "s3",
                                                .steps = "gplf",
                                                .batch_max = 1,
                                                .read_body = read_body,
                                                .write_request = write_object_request};
    run_load(&service, argc, argv);
}
