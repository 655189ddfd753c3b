/* The pending writes are one list in the order of their numbers. They are sent and answered in this
 * order, so the list has three parts: WRITTEN, SENT and QUEUED. */
#include "exec/catalog/writer.h"

#include "base/resp/resp_reader.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "router/forward/origin.h"

#define NO_LEADER "CLUSTERDOWN Shard 0 had no leader within forward-timeout; nothing was changed"
#define UNKNOWN   "INDETERMINATE This node could not find out whether the change was committed"

struct catalog_writer {
    struct list pending;
    /* The first write that is SENT or QUEUED, and the first that is QUEUED; &pending: none. */
    struct list *unanswered, *unsent;
    struct hash_index by_name;
    uint64_t last_number;
    uint64_t count, counts[CATALOG_CHANGE_COUNT]; /* of the pending writes */
    size_t size;                                  /* bytes of their arguments and users */
};

const char *catalog_change_name(enum catalog_change change)
{
    static const char *const names[CATALOG_CHANGE_COUNT] = {
        [CATALOG_CHANGE_EVAL_SCRIPT] = "eval-script",
        [CATALOG_CHANGE_LOAD_SCRIPT] = "load-script",
        [CATALOG_CHANGE_FLUSH_SCRIPTS] = "flush-scripts",
        [CATALOG_CHANGE_BACKUP] = "backup",
        [CATALOG_CHANGE_READER] = "reader",
        [CATALOG_CHANGE_UPSTREAM] = "upstream",
        [CATALOG_CHANGE_SPLIT] = "split",
        [CATALOG_CHANGE_PLACEMENT] = "placement",
        [CATALOG_CHANGE_USERS] = "users",
        [CATALOG_CHANGE_SETTINGS] = "settings",
        [CATALOG_CHANGE_PAUSE] = "pause",
    };
    return names[change];
}

static struct catalog_write *write_of_link(struct list *link)
{
    return CONTAINER_OF(link, struct catalog_write, link);
}

static void free_unused_write(struct catalog_write *write)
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
static void end_write(struct catalog_writer *writer, struct catalog_write *write,
                      struct bytes error)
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
    write->state = error.size == 0 ? CATALOG_WRITE_APPLIED : CATALOG_WRITE_FAILED;
    buf_append(&write->error, error);
    buf_append_u8(&write->error, 0);
    free_unused_write(write);
}

struct catalog_writer *catalog_writer_new(void)
{
    struct catalog_writer *writer = mem_zero(sizeof(*writer));
    list_init(&writer->pending);
    writer->unanswered = writer->unsent = &writer->pending;
    return writer;
}

void catalog_writer_free(struct catalog_writer *writer)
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

/* ---- submitting ---- */

static bool is_full(const struct catalog_writer *writer, enum catalog_change change, size_t size)
{
    if (change == CATALOG_CHANGE_EVAL_SCRIPT)
        return writer->count >= CATALOG_EVAL_WRITES_MAX ||
               writer->size + size > CATALOG_EVAL_WRITES_SIZE_MAX;
    return writer->count >= CATALOG_WRITES_MAX || writer->size + size > CATALOG_WRITES_SIZE_MAX;
}

struct catalog_write *catalog_writer_submit(struct catalog_writer *writer,
                                            enum catalog_change change, struct bytes name,
                                            struct bytes argument,
                                            const struct catalog_author *author)
{
    size_t size = argument.size + (author == NULL ? 0 : author->user.size);
    if (is_full(writer, change, size))
        return NULL;
    struct catalog_write *write = mem_zero(sizeof(*write));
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
    return write;
}

void catalog_write_release(struct catalog_write *write)
{
    if (write == NULL)
        return;
    ASSERT(write->is_held);
    write->is_held = false;
    free_unused_write(write);
}

void catalog_writer_cancel(struct catalog_writer *writer, struct catalog_write *write,
                           const char *error)
{
    ASSERT(write->state == CATALOG_WRITE_QUEUED);
    end_write(writer, write, bytes_of_string(error));
}

/* ---- pending writes ---- */

const struct catalog_write *catalog_writer_find(const struct catalog_writer *writer,
                                                struct bytes name, uint64_t after)
{
    struct hash_node *node = hash_index_find(&writer->by_name, hash_bytes(name, 0));
    for (; node != NULL; node = hash_index_find_next(&writer->by_name, node)) {
        const struct catalog_write *write = CONTAINER_OF(node, struct catalog_write, by_name);
        if (write->number > after && bytes_equal(buf_bytes(&write->name), name))
            return write;
    }
    return NULL;
}

uint64_t catalog_writer_count(const struct catalog_writer *writer, enum catalog_change change)
{
    return writer->counts[change];
}

uint64_t catalog_writer_last_number(const struct catalog_writer *writer)
{
    return writer->last_number;
}

uint64_t catalog_writer_ended_number(const struct catalog_writer *writer)
{
    return list_is_empty(&writer->pending) ? writer->last_number
                                           : write_of_link(writer->pending.next)->number - 1;
}

/* ---- sending, and results ---- */

bool catalog_writer_has_unsent(const struct catalog_writer *writer)
{
    return writer->unsent != &writer->pending;
}

const struct catalog_write *catalog_writer_take_unsent(struct catalog_writer *writer)
{
    ASSERT(catalog_writer_has_unsent(writer));
    struct catalog_write *write = write_of_link(writer->unsent);
    write->state = CATALOG_WRITE_SENT;
    writer->unsent = write->link.next;
    return write;
}

/* Returns the error without '-' and the line end, or no bytes if the write has succeeded. */
static struct bytes error_of_answer(const struct origin_answer *answer)
{
    if (answer->result == ORIGIN_NOT_EXECUTED || answer->result == ORIGIN_NOT_REPEATED)
        return bytes_of_string(NO_LEADER);
    struct bytes error = resp_error_text(answer->reply);
    bool is_unknown = answer->result == ORIGIN_UNKNOWN || answer->reply.size == 0 ||
                      (answer->has_failed && error.size == 0);
    return is_unknown ? bytes_of_string(UNKNOWN) : error;
}

void catalog_writer_handle_answer(struct catalog_writer *writer, const struct origin_answer *answer)
{
    ASSERT(writer->unanswered != writer->unsent); /* Each write gets one answer. */
    struct catalog_write *write = write_of_link(writer->unanswered);
    struct bytes error = error_of_answer(answer);
    if (error.size > 0) {
        end_write(writer, write, error);
        return;
    }
    write->state = CATALOG_WRITE_WRITTEN;
    write->index = answer->index;
    writer->unanswered = write->link.next;
}

void catalog_writer_update(struct catalog_writer *writer, uint64_t applied_index)
{
    while (writer->pending.next != writer->unanswered &&
           write_of_link(writer->pending.next)->index <= applied_index)
        end_write(writer, write_of_link(writer->pending.next), bytes_of(NULL, 0));
}
