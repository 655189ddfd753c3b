#include "commands/sqs/tasks.h"

#include "codec/fields.h"
#include "commands/queue/move.h"

enum {
    /* A step takes a few milliseconds. All running tasks share these limits. */
    STEP_MESSAGES_MAX = 500,
    STEP_SIZE_MAX = 4 << 20,
    /* After a delay, a task moves at once what its rate permits in this time. */
    CATCH_UP_US = 250 * 1000,
    TASK_SIZE_MAX = 64 + QUEUE_NAME_MAX,   /* in the catalog */
    DURATION_MAX_MS = 36 * 60 * 60 * 1000, /* the limit of Amazon SQS */
};

/* ---- the tasks in the catalog (store/FORMAT.md) ---- */

static bool read_task(struct fields *fields, struct move_task *task)
{
    struct bytes id = read_bytes(fields, QUEUE_ID_SIZE);
    uint8_t state = read_u8(fields);
    task->rate = read_u32(fields);
    task->started_ms = (int64_t)read_u64(fields);
    task->next_us = (int64_t)read_u64(fields);
    task->moved = read_u64(fields);
    task->to_move = read_u64(fields);
    task->destination = sqs_copy_name(read_bytes(fields, read_u8(fields)));
    if (fields->is_short || state > MOVE_TASK_TIMED_OUT)
        return false;
    task->state = (enum move_task_state)state;
    memcpy(task->id, id.data, id.size);
    return true;
}

void move_tasks_load(struct call *c, struct bytes source, struct move_tasks *tasks)
{
    struct buf text = {0};
    (void)catalog_read_note(c, CATALOG_TASKS, source, &text);
    struct fields fields = fields_of(buf_bytes(&text));
    tasks->count = 0;
    while (tasks->count < MOVE_TASKS_KEPT && read_task(&fields, &tasks->at[tasks->count]))
        tasks->count++;
    buf_free(&text);
}

static void append_task(struct buf *out, const struct move_task *task)
{
    buf_append(out, bytes_of(task->id, QUEUE_ID_SIZE));
    put_u8(out, (uint8_t)task->state);
    put_u32(out, task->rate);
    put_u64(out, (uint64_t)task->started_ms);
    put_u64(out, (uint64_t)task->next_us);
    put_u64(out, task->moved);
    put_u64(out, task->to_move);
    put_u8(out, task->destination.size);
    buf_append(out, sqs_name_bytes(&task->destination));
}

void move_tasks_store(struct call *c, struct bytes source, const struct move_tasks *tasks)
{
    struct buf text = {0};
    for (int i = 0; i < tasks->count; i++)
        append_task(&text, &tasks->at[i]);
    if (move_tasks_are_running(tasks))
        catalog_add(c, CATALOG_MOVING, (struct bytes){0}, source);
    else
        catalog_remove(c, CATALOG_MOVING, (struct bytes){0}, source);
    if (tasks->count > 0)
        catalog_write_note(c, CATALOG_TASKS, source, buf_bytes(&text), CALL_NO_EXPIRE);
    else
        catalog_delete_note(c, CATALOG_TASKS, source);
    buf_free(&text);
}

int move_tasks_list_running(struct call *c, struct sqs_name sources[MOVE_TASKS_RUNNING_MAX])
{
    const struct bytes none = {0};
    struct catalog_walk walk = catalog_begin_walk(c, CATALOG_MOVING, none, none, none);
    int count = 0;
    while (count < MOVE_TASKS_RUNNING_MAX && catalog_next_name(&walk, &sources[count]))
        count++;
    return count;
}

/* ---- steps ---- */

static bool end_task(struct move_task *task, enum move_task_state state)
{
    task->state = state;
    return true;
}

static bool remove_expired_message(struct call *c, struct bytes source,
                                   const struct queue_message *message)
{
    struct edit edit;
    if (!call_edit_begin(c, source, TYPE_QUEUE, &edit))
        return false;
    queue_remove(&edit, message);
    call_edit_end(c, source, &edit, true);
    return true;
}

static bool has_dead_letter_queue(const struct value *queue, struct bytes name)
{
    struct bytes target;
    return queue_get_setting(queue, QUEUE_TEXT, QUEUE_DEAD_LETTER_TARGET, &target) &&
           bytes_equal(target, name);
}

/* Moves the next message or ends the task. Returns false if the task must wait. */
static bool advance_task(struct call *c, struct bytes source, struct move_task *task, size_t *size)
{
    const struct value *queue = sqs_look_up_queue(c, source);
    struct queue_message message;
    struct queue_content content;
    if (task->moved >= task->to_move || queue == NULL ||
        !queue_next(queue, NULL, c->now_ms, &message))
        return end_task(task, MOVE_TASK_COMPLETED);
    if (task->started_ms < c->now_ms - DURATION_MAX_MS)
        return end_task(task, MOVE_TASK_TIMED_OUT);
    if (queue_has_expired(queue, &message, c->now_ms))
        return remove_expired_message(c, source, &message);
    if (task->next_us > c->now_us || !queue_read_content(queue, message.position, &content))
        return false;
    bool is_fifo = queue_attributes(queue)->is_fifo;
    struct sqs_name name =
        task->destination.size > 0 ? task->destination : sqs_copy_name(content.source);
    if (name.size == 0 || bytes_equal(sqs_name_bytes(&name), source))
        return end_task(task, MOVE_TASK_NO_ORIGIN);
    const struct value *destination = sqs_look_up_queue(c, sqs_name_bytes(&name));
    if (destination == NULL || queue_attributes(destination)->is_fifo != is_fifo)
        return end_task(task, MOVE_TASK_NO_DESTINATION);
    /* The start of the task has checked no permission for a former source. */
    if (task->destination.size == 0 && !has_dead_letter_queue(destination, source))
        return end_task(task, MOVE_TASK_NO_ORIGIN);
    if (!sqs_move_message(c, source, sqs_name_bytes(&name), &message, SQS_MOVE_AS_NEW, size))
        return false;
    task->moved++;
    if (task->next_us < c->now_us - CATCH_UP_US)
        task->next_us = c->now_us - CATCH_UP_US;
    task->next_us += task->rate == 0 ? 0 : 1000 * 1000 / task->rate;
    return true;
}

static void continue_task(struct call *c, struct bytes source, int messages_max, size_t *size)
{
    struct move_tasks tasks;
    int done = 0;
    move_tasks_load(c, source, &tasks);
    while (move_tasks_are_running(&tasks) && done < messages_max && *size < STEP_SIZE_MAX &&
           advance_task(c, source, &tasks.at[0], size))
        done++;
    if (done > 0 || !move_tasks_are_running(&tasks))
        move_tasks_store(c, source, &tasks);
}

/* Begins with a random task, so that one with large messages does not stop the others. */
static void continue_tasks(struct call *c)
{
    struct sqs_name sources[MOVE_TASKS_RUNNING_MAX];
    int count = move_tasks_list_running(c, sources);
    size_t size = 0;
    for (int i = 0; i < count && !c->has_failed && !c->is_aborted; i++) {
        const struct sqs_name *source = &sources[(c->random / 2 + (uint64_t)i) % (uint64_t)count];
        if (call_may_store_result(c, MOVE_TASKS_KEPT * TASK_SIZE_MAX))
            continue_task(c, sqs_name_bytes(source), STEP_MESSAGES_MAX / count, &size);
    }
    if (!c->has_failed)
        reply_ok(&c->reply);
}

const struct command move_tasks_step_command = {
    .name = "sqs-move-step",
    .arity = 1,
    .flags = CMD_WRITE,
    .runs = RUN_SQS | RUN_SUSPENDS,
    .function = continue_tasks,
};
