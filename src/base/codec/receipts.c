#include "base/codec/receipts.h"

#include <stdlib.h>

#include "base/codec/fields.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "base/util/mem.h"

enum { KEY_SIZE = 25, NUMBER_SIZE = 8 };

struct origin_receipts {
    struct origin_receipts *next; /* the one with the next higher id */
    uint64_t origin;
    struct buf bytes; /* the receipts in the order of the log */
    bool is_changed;  /* since the last receipts_take_changes */
};

struct receipts {
    struct origin_receipts *first;
    size_t size;
};

struct receipts *receipts_new(void)
{
    return mem_zero(sizeof(struct receipts));
}

static void remove_origin(struct origin_receipts **link)
{
    struct origin_receipts *own = *link;
    *link = own->next;
    buf_free(&own->bytes);
    mem_free(own);
}

void receipts_free(struct receipts *receipts)
{
    if (receipts == NULL)
        return;
    while (receipts->first != NULL)
        remove_origin(&receipts->first);
    mem_free(receipts);
}

size_t receipts_size(const struct receipts *receipts)
{
    return receipts->size;
}

uint64_t receipts_next_origin(const struct receipts *receipts, uint64_t after)
{
    for (const struct origin_receipts *own = receipts->first; own != NULL; own = own->next) {
        if (own->origin > after && own->bytes.size > 0)
            return own->origin;
    }
    return 0;
}

static struct bytes bytes_of_origin(const struct receipts *receipts, uint64_t origin)
{
    for (const struct origin_receipts *own = receipts->first; own != NULL; own = own->next) {
        if (own->origin == origin)
            return buf_bytes(&own->bytes);
    }
    return bytes_of(NULL, 0);
}

static struct origin_receipts *find_or_add_origin(struct receipts *receipts, uint64_t origin)
{
    struct origin_receipts **link = &receipts->first;
    while (*link != NULL && (*link)->origin < origin)
        link = &(*link)->next;
    if (*link == NULL || (*link)->origin != origin) {
        struct origin_receipts *added = mem_zero(sizeof(*added));
        *added = (struct origin_receipts){.next = *link, .origin = origin};
        *link = added;
    }
    return *link;
}

/* ---- one receipt ---- */

bool receipt_next(struct bytes *rest, struct receipt *out)
{
    if (rest->size < RECEIPT_HEAD_SIZE)
        return false;
    const uint8_t *at = rest->data;
    size_t size = get_le32(at + 32), left = rest->size - RECEIPT_HEAD_SIZE;
    if (size == 0 || size > left)
        return false;
    *out = (struct receipt){.incarnation = get_le64(at),
                            .number = get_le64(at + 8),
                            .term = get_le64(at + 16),
                            .index = get_le64(at + 24),
                            .value = bytes_of(at + RECEIPT_HEAD_SIZE, size)};
    *rest = bytes_of(out->value.data + size, left - size);
    return true;
}

static void append_receipt(struct buf *out, const struct receipt *receipt)
{
    uint8_t *at = buf_extend(out, RECEIPT_HEAD_SIZE + receipt->value.size);
    put_le64(at, receipt->incarnation);
    put_le64(at + 8, receipt->number);
    put_le64(at + 16, receipt->term);
    put_le64(at + 24, receipt->index);
    put_le32(at + 32, (uint32_t)receipt->value.size);
    memcpy(at + RECEIPT_HEAD_SIZE, receipt->value.data, receipt->value.size);
}

/* ---- open requests ---- */

bool open_requests_contain(const struct open_requests *open, uint64_t number)
{
    if (number >= open->bound)
        return true;
    size_t from = 0, to = open->numbers.size / NUMBER_SIZE;
    /* Most receipts are older than all open requests. */
    if (to == 0 || number < get_le64(open->numbers.data))
        return false;
    while (to - from > 1) {
        size_t middle = from + (to - from) / 2;
        if (get_le64(open->numbers.data + middle * NUMBER_SIZE) <= number)
            from = middle;
        else
            to = middle;
    }
    return get_le64(open->numbers.data + from * NUMBER_SIZE) == number;
}

static bool is_of_process(const struct receipt *receipt, uint64_t incarnation)
{
    return incarnation != 0 &&
           (receipt->incarnation == incarnation || receipt->number == RECEIPT_TOMBSTONE);
}

static bool is_open(const struct receipt *receipt, const struct open_requests *open)
{
    return is_of_process(receipt, open->incarnation) &&
           open_requests_contain(open, receipt->number);
}

void receipts_append_open(const struct receipts *receipts, const struct open_requests *open,
                          struct buf *out)
{
    struct receipt receipt;
    for (struct bytes rest = bytes_of_origin(receipts, open->origin);
         receipt_next(&rest, &receipt);) {
        if (is_open(&receipt, open))
            append_receipt(out, &receipt);
    }
}

static bool has_needless_receipt(const struct receipts *receipts, const struct open_requests *open)
{
    struct receipt receipt;
    for (struct bytes rest = bytes_of_origin(receipts, open->origin);
         receipt_next(&rest, &receipt);) {
        bool stays = open->incarnation == 0 && receipt.number == RECEIPT_TOMBSTONE;
        if (!stays && !is_open(&receipt, open))
            return true;
    }
    return false;
}

static int compare_numbers(const void *a, const void *b)
{
    uint64_t first = get_le64(a), second = get_le64(b);
    return (first > second) - (first < second);
}

/* The row lists only the open requests that have a receipt, and not the many that may be blocked.
 * Any of those may have one in an entry that is not applied yet, so the row spares these
 * entries. */
void receipts_append_deletion(const struct receipts *receipts, const struct open_requests *open,
                              uint64_t applied_index, struct buf *rows)
{
    if (!has_needless_receipt(receipts, open))
        return;
    struct buf key = {0}, value = {0};
    struct receipt receipt;
    put_u64(&value, applied_index);
    put_u64(&value, open->bound);
    size_t head_size = value.size;
    for (struct bytes rest = bytes_of_origin(receipts, open->origin);
         receipt_next(&rest, &receipt);) {
        if (receipt.number < open->bound && is_open(&receipt, open))
            put_u64(&value, receipt.number);
    }
    qsort(value.data + head_size, (value.size - head_size) / NUMBER_SIZE, NUMBER_SIZE,
          compare_numbers);
    row_key_append_request(&key, open->origin, open->incarnation, 0);
    rows_append(rows, ROW_PUT, buf_bytes(&key), buf_bytes(&value));
    buf_free(&key);
    buf_free(&value);
}

/* ---- applying entries ---- */

static void add_receipt(struct receipts *receipts, uint64_t origin, struct receipt receipt)
{
    uint8_t flags = receipt.value.data[0] | RECEIPT_LACKS_REPLY;
    if (receipt.value.size > RECEIPT_SHORT_SIZE &&
        receipts->size + RECEIPT_HEAD_SIZE + receipt.value.size > RECEIPTS_SIZE_MAX)
        receipt.value = bytes_of(&flags, 1);
    struct origin_receipts *own = find_or_add_origin(receipts, origin);
    append_receipt(&own->bytes, &receipt);
    own->is_changed = true;
    receipts->size += RECEIPT_HEAD_SIZE + receipt.value.size;
}

/* `row` has the fields of the S row with the deletion. */
static void delete_receipts(struct receipts *receipts, uint64_t origin, const struct receipt *row)
{
    struct fields fields = fields_of(row->value);
    uint64_t last_index = read_u64(&fields), bound = read_u64(&fields);
    struct open_requests open = {origin, row->incarnation, bound, fields.rest};
    if (fields.is_short)
        return;
    struct origin_receipts *own = find_or_add_origin(receipts, origin);
    struct buf kept = {0};
    struct receipt receipt;
    for (struct bytes rest = buf_bytes(&own->bytes); receipt_next(&rest, &receipt);) {
        if (is_of_process(&receipt, open.incarnation) &&
            (receipt.index > last_index || open_requests_contain(&open, receipt.number)))
            append_receipt(&kept, &receipt);
    }
    if (open.incarnation == 0) {
        const uint8_t flags = RECEIPT_LACKS_REPLY;
        append_receipt(&kept, &(struct receipt){0, RECEIPT_TOMBSTONE, row->term, row->index,
                                                bytes_of(&flags, 1)});
    }
    receipts->size = receipts->size - own->bytes.size + kept.size;
    buf_free(&own->bytes);
    own->bytes = kept;
    own->is_changed = true;
}

void receipts_apply(struct receipts *receipts, uint64_t term, uint64_t index, struct bytes rows)
{
    struct row row;
    while (rows.size > ROWS_HEADER_SIZE && rows.data[ROWS_HEADER_SIZE] == ROW_KIND_REQUEST &&
           rows_next(&rows, &row) == ROWS_OK) {
        uint64_t origin = row.key.size == KEY_SIZE ? get_be64(row.key.data + 1) : 0;
        if (origin == 0 || row.value.size == 0)
            continue;
        struct receipt receipt = {.incarnation = get_be64(row.key.data + 9),
                                  .number = get_be64(row.key.data + 17),
                                  .term = term,
                                  .index = index,
                                  .value = row.value};
        if (receipt.number == 0)
            delete_receipts(receipts, origin, &receipt);
        else
            add_receipt(receipts, origin, receipt);
    }
}

/* ---- the rows in LevelDB ---- */

void receipts_append_key(struct buf *out, uint64_t origin)
{
    row_key_append_request(out, origin, 0, 0);
}

static void append_stored_row(struct buf *rows, uint64_t origin, struct bytes value)
{
    struct buf key = {0};
    receipts_append_key(&key, origin);
    rows_append(rows, value.size == 0 ? ROW_DELETE : ROW_PUT, buf_bytes(&key), value);
    buf_free(&key);
}

void receipts_take_changes(struct receipts *receipts, struct buf *rows)
{
    struct buf origins = {0};
    size_t size_before = rows->size;
    for (struct origin_receipts **link = &receipts->first; *link != NULL;) {
        struct origin_receipts *own = *link;
        if (own->is_changed)
            append_stored_row(rows, own->origin, buf_bytes(&own->bytes));
        own->is_changed = false;
        if (own->bytes.size == 0) {
            remove_origin(link);
            continue;
        }
        put_u64(&origins, own->origin);
        link = &own->next;
    }
    if (rows->size > size_before)
        append_stored_row(rows, 0, buf_bytes(&origins));
    buf_free(&origins);
}

bool receipts_load_origin(struct receipts *receipts, uint64_t origin, struct bytes value)
{
    struct receipt receipt;
    struct bytes rest = value;
    while (receipt_next(&rest, &receipt))
        continue;
    if (rest.size > 0 || origin == 0 || bytes_of_origin(receipts, origin).size > 0)
        return false;
    buf_append(&find_or_add_origin(receipts, origin)->bytes, value);
    receipts->size += value.size;
    return true;
}
