/* Damages the rows of a valid queue, and then uses it as the commands do. No assertion may fail,
 * and no loop may be endless (L11).
 *
 *   input := kind:u8 (what:u8 row:u8 at:u8 byte:u8)*
 *   kind  := bit 0: a FIFO queue; bit 1: the page index is built again from the damaged rows
 *   what  := mod 5: 0 changes a byte of a row's key, 1 of its value, 2 of the K row,
 *            3 deletes the row, 4 truncates its value */
#include "base/codec/rows.h"
#include "paged_box.h"
#include "data/queue/queue.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { NOW_MS = 1000000000, ELEMENT_AT = 9, CHANGES_MAX = 8 };

static void add(struct edit *edit, size_t number, int64_t now_ms)
{
    bool has_group = queue_attributes(edit->value)->is_fifo || number % 3 > 0;
    struct bytes name = bytes_of(&"abcd"[number % 4], 1);
    struct queue_message message = queue_new_message(bytes_of(name.data, has_group), now_ms);
    message.visible_ms += (int64_t)(number % 2) * 500;
    queue_add(edit, &message, &(struct queue_content){.body = name, .sender = name});
    queue_put_original(edit, name, name, now_ms, &(struct queue_original){0});
}

static void receive(struct edit *edit, int count, int64_t now_ms)
{
    struct queue_message message, previous;
    struct queue_content content;
    for (int i = 0;
         i < count && queue_next(edit->value, i == 0 ? NULL : &previous, now_ms, &message); i++) {
        message.attempt = 5;
        message.attempt_index = (uint8_t)i;
        queue_receive(edit, &message, now_ms, now_ms + 1000);
        (void)queue_read_content(edit->value, message.position, &content);
        previous = message;
    }
}

static void fill(struct paged_box *box, bool is_fifo)
{
    struct queue_attributes attributes = queue_default_attributes(NOW_MS);
    attributes.is_fifo = is_fifo;
    paged_box_create(box);
    struct edit edit = paged_box_begin(box);
    queue_init(&edit, &attributes, 1);
    queue_put_setting(&edit, QUEUE_TAG, BYTES_LITERAL("name"), BYTES_LITERAL("text"));
    for (size_t i = 0; i < 8; i++)
        add(&edit, i, NOW_MS);
    receive(&edit, 3, NOW_MS);
    ASSERT(paged_box_end(box, &edit));
    paged_box_apply(box);
}

static void damage(struct row_map *rows, struct buf *k_row, const uint8_t *change)
{
    const struct row_map_item *item = &rows->items[change[1] % rows->count];
    struct buf key = {0}, value = {0}, out = {0};
    int what = change[0] % 5;
    buf_append(&key, buf_bytes(&item->key));
    buf_append(&value, buf_bytes(&item->value));
    rows_append(&out, ROW_DELETE, buf_bytes(&key), bytes_of(NULL, 0));
    if (what == 0)
        key.data[ELEMENT_AT + change[2] % (key.size - ELEMENT_AT)] = change[3];
    if (what == 1 && value.size > 0)
        value.data[change[2] % value.size] = change[3];
    if (what == 2)
        k_row->data[k_row->size - 1 - change[2] % k_row->size] = change[3];
    if (what == 4 && value.size > 0)
        value.size = change[2] % value.size;
    if (what != 3)
        rows_append(&out, ROW_PUT, buf_bytes(&key), buf_bytes(&value));
    row_map_fold(rows, buf_bytes(&out));
    buf_free(&key);
    buf_free(&value);
    buf_free(&out);
}

/* Returns NULL if the damage is noticed. */
static struct value *load(struct paged_box *box, bool builds_index)
{
    struct fields fields = fields_of(buf_bytes(&box->k_row));
    struct value *head = queue_type.create_head(read_u32(&fields));
    struct paged *paged = paged_decode(queue_type.paged, PAGED_BOX_ID, PAGED_BOX_INDEX_ID, &fields);
    value_set_object_id(head, PAGED_BOX_ID);
    if (paged != NULL && builds_index) {
        paged_free(paged);
        paged = paged_box_build(&box->rows, queue_type.paged, box->pager.limits, 7);
    }
    if (paged != NULL && queue_type.decode_head(head, fields.rest)) {
        paged_attach(paged, &box->pager);
        return queue_type.paged->adopt(head, paged, &box->env);
    }
    paged_free(paged);
    queue_type.free(head);
    return NULL;
}

static void use(struct edit *edit)
{
    struct queue_message messages[QUEUE_RECEIVE_MAX];
    struct buf saved = {0};
    struct bytes name, text;
    (void)queue_depth(edit->value, NOW_MS);
    (void)queue_next_change_ms(edit->value, NOW_MS);
    (void)queue_setting_at(edit->value, QUEUE_TAG, 0, &name, &text);
    (void)queue_type.digest(edit->value, DIGEST_ELEMENTS);
    queue_save_settings(edit->value, &saved);
    buf_free(&saved);
    int count = queue_find_attempt(edit->value, 5, NOW_MS, messages);
    for (int i = 0; i < count; i++)
        queue_hide(edit, &messages[i], NOW_MS);
    if (queue_length(edit->value) < QUEUE_MESSAGES_MAX)
        add(edit, 1, NOW_MS + 1);
    receive(edit, QUEUE_RECEIVE_MAX, NOW_MS + 600);
    if (queue_message_at(edit->value, 2, NOW_MS, &messages[0]))
        queue_remove(edit, &messages[0]);
    (void)queue_type.expire(edit, 2LL * NOW_MS);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct type_env env = type_env_default(1);
    struct paged_box box;
    if (size == 0)
        return 0;
    bool builds_index = (data[0] & 2) != 0;
    paged_box_init(&box, &queue_type, &env, 1);
    fill(&box, (data[0] & 1) != 0);
    if (builds_index) {
        struct row_map elements = {0};
        paged_box_element_rows(&box, &elements);
        row_map_free(&box.rows);
        box.rows = elements;
    }
    size_t change_count = (size - 1) / 4 % CHANGES_MAX;
    for (size_t i = 0; i < change_count; i++)
        damage(&box.rows, &box.k_row, data + 1 + 4 * i);
    queue_type.free(box.value);
    box.value = load(&box, builds_index);
    if (box.value != NULL) {
        struct edit edit = paged_box_begin(&box);
        use(&edit);
        ASSERT(change_count > 0 || (!box.pager.has_failed && box.value->count == 1));
        pager_end_command(&box.pager);
    }
    paged_box_fini(&box);
    return 0;
}
