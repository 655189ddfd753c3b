/* The pending writes are one list in the order of their numbers. They are sent and answered in this
 * order, so the list has three parts: WRITTEN, SENT and QUEUED. */
#include "exec/catalog/writer.h"

#include "base/resp/resp_reader.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "router/forward/home.h"

#define NO_LEADER "CLUSTERDOWN Shard 0 had no leader within forward-timeout; nothing was changed"
#define UNKNOWN   "INDETERMINATE This node could not find out whether the change was committed"

struct record_writer {
    struct home *home; /* NULL: the node has no links */
    struct list pending;
    /* The first write that is SENT or QUEUED, and the first that is QUEUED; &pending: none. */
    struct list *unanswered, *unsent;
    struct hash_index by_name;
    uint64_t last_number;
    uint64_t count, counts[RECORD_CHANGE_COUNT]; /* of the pending writes */
    size_t size;                                 /* bytes of their arguments and users */
};

const char *record_change_name(enum record_change change)
{
    static const char *const names[RECORD_CHANGE_COUNT] = {
        [RECORD_CHANGE_EVAL_SCRIPT] = "eval-script",
        [RECORD_CHANGE_LOAD_SCRIPT] = "load-script",
        [RECORD_CHANGE_FLUSH_SCRIPTS] = "flush-scripts",
        [RECORD_CHANGE_BACKUP] = "backup",
        [RECORD_CHANGE_READER] = "reader",
        [RECORD_CHANGE_UPSTREAM] = "upstream",
        [RECORD_CHANGE_SETTINGS] = "settings",
        [RECORD_CHANGE_PAUSE] = "pause",
    };
    return names[change];
}

static struct record_write *write_of_link(struct list *link)
{
    return CONTAINER_OF(link, struct record_write, link);
}

static void free_unused_write(struct record_write *write)
{
    if (write->is_held || !list_is_empty(&write->link))
        return;
    buf_free(&write->name);
    buf_free(&write->argument);
    buf_free(&write->user);
    buf_free(&write->error);
    mem_free(write);
}

/* error is empty if the write is applied. */
static void end_write(struct record_writer *writer, struct record_write *write, struct bytes error)
{
    size_t size = write->argument.size + write->user.size;
    ASSERT(!list_is_empty(&write->link) && writer->size >= size);
    if (writer->unanswered == &write->link)
        writer->unanswered = write->link.next;
    if (writer->unsent == &write->link)
        writer->unsent = write->link.next;
    list_remove(&write->link);
    if (write->name.size > 0)
        hash_index_remove(&writer->by_name, &write->by_name);
    writer->count--;
    writer->counts[write->change]--;
    writer->size -= size;
    write->state = error.size == 0 ? RECORD_WRITE_APPLIED : RECORD_WRITE_FAILED;
    buf_append(&write->error, error);
    buf_append_u8(&write->error, 0);
    free_unused_write(write);
}

struct record_writer *record_writer_new(void)
{
    struct record_writer *writer = mem_zero(sizeof(*writer));
    list_init(&writer->pending);
    writer->unanswered = writer->unsent = &writer->pending;
    return writer;
}

void record_writer_free(struct record_writer *writer)
{
    if (writer == NULL)
        return;
    while (!list_is_empty(&writer->pending)) {
        ASSERT(!write_of_link(writer->pending.next)->is_held);
        end_write(writer, write_of_link(writer->pending.next), bytes_of_string(UNKNOWN));
    }
    hash_index_fini(&writer->by_name);
    mem_free(writer);
}

void record_writer_set_home(struct record_writer *writer, struct home *home)
{
    ASSERT(writer->home == NULL && writer->last_number == 0);
    writer->home = home;
}

/* ---- submitting and sending ---- */

static void send_write(struct home *home, const struct record_write *write)
{
    const struct record_author *author = &write->author;
    struct bytes argv[4] = {bytes_of_string(record_change_name(write->change)),
                            buf_bytes(&write->argument)};
    struct forward_command command = {argv, 2};
    struct forward_request request = {.protocol = 2,
                                      .flags = author->has_no_login ? FORWARD_HAS_NO_LOGIN : 0,
                                      .user = BYTES_LITERAL("default"),
                                      .commands = &command,
                                      .command_count = 1};
    if (author->command != NULL) {
        request.user = author->user;
        argv[command.argc++] = bytes_of_string(author->command);
        argv[command.argc++] = bytes_of_string(author->subcommand);
    }
    (void)home_send(home, 0, RECORD_WRITER_CLIENT, &request);
}

static void send_writes(struct record_writer *writer)
{
    while (writer->home != NULL && writer->unsent != &writer->pending &&
           home_accepts(writer->home, RECORD_WRITER_CLIENT)) {
        struct record_write *write = write_of_link(writer->unsent);
        send_write(writer->home, write);
        write->state = RECORD_WRITE_SENT;
        writer->unsent = write->link.next;
    }
}

static bool is_full(const struct record_writer *writer, enum record_change change, size_t size)
{
    if (change == RECORD_CHANGE_EVAL_SCRIPT)
        return writer->count >= RECORD_EVAL_WRITES_MAX ||
               writer->size + size > RECORD_EVAL_WRITES_SIZE_MAX;
    return writer->count >= RECORD_WRITES_MAX || writer->size + size > RECORD_WRITES_SIZE_MAX;
}

struct record_write *record_writer_submit(struct record_writer *writer, enum record_change change,
                                          struct bytes name, struct bytes argument,
                                          const struct record_author *author)
{
    size_t size = argument.size + (author == NULL ? 0 : author->user.size);
    if (is_full(writer, change, size))
        return NULL;
    struct record_write *write = mem_zero(sizeof(*write));
    write->change = change;
    write->number = ++writer->last_number;
    write->is_held = true;
    buf_append(&write->name, name);
    buf_append(&write->argument, argument);
    if (author != NULL) {
        buf_append(&write->user, author->user);
        write->author = *author;
        write->author.user = buf_bytes(&write->user);
    }
    list_init(&write->link);
    list_push_back(&writer->pending, &write->link);
    if (name.size > 0)
        hash_index_add(&writer->by_name, &write->by_name, hash_bytes(name, 0));
    if (writer->unanswered == &writer->pending)
        writer->unanswered = &write->link;
    if (writer->unsent == &writer->pending)
        writer->unsent = &write->link;
    writer->count++;
    writer->counts[change]++;
    writer->size += size;
    send_writes(writer);
    return write;
}

void record_write_release(struct record_write *write)
{
    if (write == NULL)
        return;
    ASSERT(write->is_held);
    write->is_held = false;
    free_unused_write(write);
}

void record_writer_cancel(struct record_writer *writer, struct record_write *write,
                          const char *error)
{
    ASSERT(write->state == RECORD_WRITE_QUEUED);
    end_write(writer, write, bytes_of_string(error));
}

/* ---- pending writes ---- */

const struct record_write *record_writer_find(const struct record_writer *writer, struct bytes name,
                                              uint64_t after)
{
    struct hash_node *node = hash_index_find(&writer->by_name, hash_bytes(name, 0));
    for (; node != NULL; node = hash_index_find_next(&writer->by_name, node)) {
        const struct record_write *write = CONTAINER_OF(node, struct record_write, by_name);
        if (write->number > after && bytes_equal(buf_bytes(&write->name), name))
            return write;
    }
    return NULL;
}

uint64_t record_writer_count(const struct record_writer *writer, enum record_change change)
{
    return writer->counts[change];
}

uint64_t record_writer_last_number(const struct record_writer *writer)
{
    return writer->last_number;
}

uint64_t record_writer_ended_number(const struct record_writer *writer)
{
    return list_is_empty(&writer->pending) ? writer->last_number
                                           : write_of_link(writer->pending.next)->number - 1;
}

/* ---- results ---- */

struct record_write *record_writer_next_unsent(const struct record_writer *writer)
{
    bool has_one = writer->home == NULL && writer->unsent != &writer->pending;
    return has_one ? write_of_link(writer->unsent) : NULL;
}

void record_writer_set_result(struct record_writer *writer, struct record_write *write,
                              uint64_t index, struct bytes error)
{
    ASSERT(writer->unanswered == &write->link);
    if (error.size > 0) {
        end_write(writer, write, error);
        return;
    }
    write->state = RECORD_WRITE_WRITTEN;
    write->index = index;
    writer->unanswered = write->link.next;
    if (writer->unsent == &write->link)
        writer->unsent = write->link.next;
}

/* Returns the error without '-' and the line end, or no bytes if the write has succeeded. */
static struct bytes error_of_answer(const struct home_answer *answer)
{
    if (answer->result == HOME_NOT_EXECUTED || answer->result == HOME_NOT_REPEATED)
        return bytes_of_string(NO_LEADER);
    struct bytes error = resp_error_text(answer->reply);
    bool is_unknown = answer->result == HOME_UNKNOWN || answer->reply.size == 0 ||
                      (answer->has_failed && error.size == 0);
    return is_unknown ? bytes_of_string(UNKNOWN) : error;
}

void record_writer_handle_answer(struct record_writer *writer, const struct home_answer *answer)
{
    ASSERT(writer->unanswered != writer->unsent); /* The home answers each request once. */
    record_writer_set_result(writer, write_of_link(writer->unanswered), answer->index,
                             error_of_answer(answer));
}

void record_writer_update(struct record_writer *writer, uint64_t applied_index)
{
    while (writer->pending.next != writer->unanswered &&
           write_of_link(writer->pending.next)->index <= applied_index)
        end_write(writer, write_of_link(writer->pending.next), bytes_of(NULL, 0));
    send_writes(writer);
}
