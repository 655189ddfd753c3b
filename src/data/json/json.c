/* The struct type of documents. fsm/store/FORMAT.md has their rows. */
#include "data/json/json.h"

#include "base/codec/change_writer.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "data/json/canonical.h"
#include "data/json/internal.h"

enum { NUMBER_SIZE = sizeof(uint64_t), HEAD_SIZE = sizeof(uint32_t) + sizeof(uint64_t) };

static bool is_contiguous(const struct value *value)
{
    return value->form == JSON_FORM_CONTIGUOUS;
}

static struct bytes contiguous_bytes(const struct value *value)
{
    const struct json_contiguous *json = (const void *)value;
    return bytes_of(json->bytes, json->size);
}

static const struct json_pieces *pieces_of(const struct value *value)
{
    ASSERT(!is_contiguous(value));
    return (const void *)value;
}

/* ---- creating and freeing ---- */

static struct value *new_contiguous(struct bytes text)
{
    struct json_contiguous *json = mem_alloc(sizeof(*json) + text.size);
    json->value =
        (struct value){.count = text.size > 0, .type = TYPE_JSON, .form = JSON_FORM_CONTIGUOUS};
    json->size = (uint16_t)text.size;
    if (text.size > 0)
        memcpy(json->bytes, text.data, text.size);
    return &json->value;
}

static struct json_pieces *new_pieces(void)
{
    struct json_pieces *json = mem_zero(sizeof(*json));
    json->value = (struct value){.type = TYPE_JSON, .form = JSON_FORM_PIECES};
    return json;
}

struct value *json_new(struct bytes canonical)
{
    ASSERT(canonical.size <= JSON_SIZE_MAX);
    if (canonical.size <= JSON_PIECE_SIZE_MAX)
        return new_contiguous(canonical);
    struct json_pieces *json = new_pieces();
    struct buf pieces = {0};
    json_piece_cut(&pieces, canonical, false);
    for (uint32_t i = 0; i < json_piece_count(&pieces); i++)
        json_piece_array(&pieces)[i].number = (i + 1) * JSON_NUMBER_STEP;
    json_replace_pieces(json, 0, 0, json_piece_array(&pieces), json_piece_count(&pieces));
    buf_free(&pieces);
    return &json->value;
}

static struct value *create(const struct type_env *env)
{
    (void)env;
    return new_contiguous(bytes_of(NULL, 0));
}

static void free_body(struct json_pieces *json, const struct json_piece *piece)
{
    if (piece->is_borrowed)
        return;
    json->bodies_memory -= mem_size(piece->body);
    mem_free(piece->body);
}

static void free_value(struct value *value)
{
    if (!is_contiguous(value)) {
        struct json_pieces *json = (void *)value;
        for (uint32_t i = 0; i < json_piece_count(&json->pieces); i++)
            free_body(json, &json_piece_array(&json->pieces)[i]);
        buf_free(&json->pieces);
    }
    mem_free(value);
}

static struct value *copy(const struct value *value)
{
    if (is_contiguous(value))
        return new_contiguous(contiguous_bytes(value));
    struct json_pieces *json = new_pieces();
    for (uint32_t i = 0; i < value->count; i++) {
        struct json_piece piece = json_piece_array(&pieces_of(value)->pieces)[i];
        size_t size = sizeof(*piece.body) + piece.size;
        piece.body = memcpy(mem_alloc(size), piece.body, size);
        piece.fate = JSON_PIECE_NEW;
        json_replace_pieces(json, i, i, &piece, 1);
    }
    return &json->value;
}

struct value *json_new_draft(const struct value *value)
{
    if (is_contiguous(value))
        return copy(value);
    struct json_pieces *json = new_pieces();
    json->value.count = value->count;
    json->totals = pieces_of(value)->totals;
    buf_append(&json->pieces, buf_bytes(&pieces_of(value)->pieces));
    for (uint32_t i = 0; i < value->count; i++)
        json_piece_array(&json->pieces)[i].is_borrowed = true;
    return &json->value;
}

/* ---- changing ---- */

static void add_to_totals(struct json_totals *totals, uint64_t number, uint32_t hash, size_t size)
{
    totals->size += size;
    totals->checksum += json_piece_checksum(number, hash);
}

/* The bodies that stay have the same order in both arrays. */
static void remove_old_pieces(struct json_pieces *json, uint32_t from, uint32_t to,
                              const struct json_piece *next, const struct json_piece *end)
{
    for (uint32_t i = from; i < to; i++) {
        const struct json_piece *old = &json_piece_array(&json->pieces)[i];
        while (next != end && next->fate == JSON_PIECE_NEW)
            next++;
        const struct json_piece *same = next != end && next->body == old->body ? next++ : NULL;
        if (same != NULL && same->fate == JSON_PIECE_KEPT)
            continue;
        json->totals.size -= old->size;
        json->totals.checksum -= json_piece_checksum(old->number, old->hash);
        if (same == NULL)
            free_body(json, old);
    }
}

static void resize_range(struct buf *pieces, uint32_t from, uint32_t to, uint32_t count)
{
    const size_t size = sizeof(struct json_piece);
    size_t tail_size = pieces->size - to * size;
    if (count > to - from)
        (void)buf_reserve(pieces, (count - (to - from)) * size);
    if (count != to - from)
        memmove(pieces->data + (from + count) * size, pieces->data + to * size, tail_size);
    pieces->size = (from + count) * size + tail_size;
    if (pieces->size > 0 && pieces->size < pieces->capacity / 4) {
        pieces->capacity = pieces->size;
        pieces->data = mem_realloc(pieces->data, pieces->capacity);
    }
}

void json_replace_pieces(struct json_pieces *json, uint32_t from, uint32_t to,
                         const struct json_piece *pieces, uint32_t count)
{
    remove_old_pieces(json, from, to, pieces, count == 0 ? pieces : pieces + count);
    resize_range(&json->pieces, from, to, count);
    for (uint32_t i = 0; i < count; i++) {
        struct json_piece piece = pieces[i];
        if (piece.fate != JSON_PIECE_KEPT)
            add_to_totals(&json->totals, piece.number, piece.hash, piece.size);
        if (piece.fate == JSON_PIECE_NEW)
            json->bodies_memory += mem_size(piece.body);
        piece.fate = JSON_PIECE_KEPT;
        json_piece_array(&json->pieces)[from + i] = piece;
    }
    if (json->head.size == 0) /* During a load, the count stays that of the K row. */
        json->value.count = json_piece_count(&json->pieces);
}

void json_replace_value(struct edit *edit, struct value *other)
{
    other->object_id = edit->value->object_id;
    other->is_edited = edit->value->is_edited;
    free_value(edit->value);
    edit->value = other;
}

/* ---- reading ---- */

uint32_t json_size(const struct value *value)
{
    if (is_contiguous(value))
        return (uint32_t)contiguous_bytes(value).size;
    const struct json_pieces *json = pieces_of(value);
    return (uint32_t)(json->head.size != 0 ? json->head.size : json->totals.size);
}

struct json_text json_text_of_value(const struct value *value, struct json_work *work)
{
    ASSERT(value->type == TYPE_JSON && value->form != VALUE_FORM_HEAD);
    if (is_contiguous(value))
        return json_text_of(contiguous_bytes(value), work);
    return (struct json_text){.pieces = json_piece_array(&pieces_of(value)->pieces),
                              .piece_count = value->count,
                              .work = work};
}

/* The row of a piece, or of a contiguous text. */
struct piece_row {
    uint64_t number;
    bool begins_in_string;
    struct bytes text;
};

static struct piece_row row_of_piece(const struct json_piece *piece)
{
    return (struct piece_row){piece->number, piece->begins_in_string, json_piece_bytes(piece)};
}

static struct piece_row row_at(const struct value *value, uint32_t index)
{
    if (is_contiguous(value))
        return (struct piece_row){JSON_NUMBER_STEP, false, contiguous_bytes(value)};
    return row_of_piece(&json_piece_array(&pieces_of(value)->pieces)[index]);
}

static void append_text(const struct value *value, struct buf *out)
{
    (void)buf_reserve(out, json_size(value));
    for (uint32_t i = 0; i < value->count; i++)
        buf_append(out, row_at(value, i).text);
}

static size_t memory(const struct value *value)
{
    if (is_contiguous(value))
        return mem_size(value);
    return mem_size(value) + mem_size(pieces_of(value)->pieces.data) +
           pieces_of(value)->bodies_memory;
}

static const char *encoding(const struct value *value)
{
    (void)value;
    return "raw";
}

static void describe(const struct value *value, struct change_writer *changes)
{
    struct buf text = {0};
    append_text(value, &text);
    change_begin(changes, "JSON.SET");
    change_add_word(changes, "$");
    change_add(changes, buf_bytes(&text));
    buf_free(&text);
}

static uint64_t digest(const struct value *value, enum digest_scope scope)
{
    (void)scope;
    struct hash_stream *stream = hash_stream_new();
    hash_stream_start(stream, 0);
    for (uint32_t i = 0; i < value->count; i++)
        hash_stream_add(stream, row_at(value, i).text);
    uint64_t hash = hash_stream_value(stream);
    hash_stream_free(stream);
    return hash;
}

static void check(const struct value *value)
{
    if (is_contiguous(value) || value->form == VALUE_FORM_HEAD)
        return;
    const struct json_pieces *json = pieces_of(value);
    struct json_totals totals = {0};
    size_t bodies_memory = 0;
    ASSERT(json_piece_count(&json->pieces) == value->count);
    for (uint32_t i = 0; i < value->count; i++) {
        const struct json_piece *piece = &json_piece_array(&json->pieces)[i];
        ASSERT(piece->fate == JSON_PIECE_KEPT && piece->number > (i == 0 ? 0 : piece[-1].number));
        ASSERT(piece->hash == json_piece_hash(json_piece_bytes(piece), piece->begins_in_string));
        add_to_totals(&totals, piece->number, piece->hash, piece->size);
        bodies_memory += mem_size(piece->body);
    }
    ASSERT(totals.size == json->totals.size && totals.checksum == json->totals.checksum);
    ASSERT(bodies_memory == json->bodies_memory);
}

/* ---- K rows ---- */

static size_t inline_size(const struct value *value)
{
    return json_size(value);
}

static struct value *decode_inline(struct bytes bytes, const struct type_env *env)
{
    struct buf text = {0};
    struct json_canonical result = {.seed = env->hash_seed, .memory_max = UINT64_MAX};
    bool is_valid =
        json_append_canonical(&text, bytes, &result) && bytes_equal(buf_bytes(&text), bytes);
    buf_free(&text);
    return is_valid ? json_new(bytes) : NULL;
}

static void add_row_to_totals(struct json_totals *totals, struct piece_row row)
{
    add_to_totals(totals, row.number, json_piece_hash(row.text, row.begins_in_string),
                  row.text.size);
}

static void encode_head(const struct value *value, struct buf *out)
{
    struct json_totals totals = {0};
    if (is_contiguous(value))
        add_row_to_totals(&totals, row_at(value, 0));
    else
        totals =
            pieces_of(value)->head.size != 0 ? pieces_of(value)->head : pieces_of(value)->totals;
    uint8_t *at = buf_extend(out, HEAD_SIZE);
    put_le32(at, (uint32_t)totals.size);
    put_le64(at + sizeof(uint32_t), totals.checksum);
}

static struct value *create_head(uint32_t count)
{
    struct json_pieces *json = new_pieces();
    json->value.form = VALUE_FORM_HEAD;
    json->value.count = count;
    return &json->value;
}

static bool decode_head(struct value *value, struct bytes bytes)
{
    struct json_pieces *json = (void *)value;
    if (bytes.size != HEAD_SIZE)
        return false;
    json->head.size = get_le32(bytes.data);
    json->head.checksum = get_le64(bytes.data + sizeof(uint32_t));
    return value->count <= json->head.size && json->head.size <= JSON_SIZE_MAX;
}

/* ---- element rows ---- */

struct encoded_row {
    uint8_t element[NUMBER_SIZE], value[1 + JSON_PIECE_SIZE_MAX];
};

static struct bytes encode_row(struct piece_row row, struct encoded_row *out)
{
    put_be64(out->element, row.number);
    out->value[0] = row.begins_in_string;
    memcpy(out->value + 1, row.text.data, row.text.size);
    return bytes_of(out->value, 1 + row.text.size);
}

static void put_row(struct edit *edit, struct piece_row row)
{
    if (edit->rows == NULL)
        return;
    struct encoded_row encoded;
    const struct bytes value = encode_row(row, &encoded);
    edit_put_row(edit, bytes_of(encoded.element, NUMBER_SIZE), value);
}

void json_put_piece_row(struct edit *edit, const struct json_piece *piece)
{
    put_row(edit, row_of_piece(piece));
}

void json_put_all_rows(struct edit *edit)
{
    for (uint32_t i = 0; i < edit->value->count; i++)
        put_row(edit, row_at(edit->value, i));
}

void json_delete_piece_row(struct edit *edit, uint64_t number)
{
    uint8_t element[NUMBER_SIZE];
    put_be64(element, number);
    edit_delete_row(edit, bytes_of(element, sizeof(element)));
}

static void emit(const struct value *value, struct buf *rows)
{
    struct encoded_row encoded;
    for (uint32_t i = 0; i < value->count; i++)
        value_put_row(rows, value->object_id, bytes_of(encoded.element, NUMBER_SIZE),
                      encode_row(row_at(value, i), &encoded));
}

/* value NULL: a delete, which has no text. */
static bool decode_row(struct bytes element, const struct bytes *value, struct piece_row *row)
{
    if (element.size != NUMBER_SIZE)
        return false;
    *row = (struct piece_row){.number = get_be64(element.data)};
    if (value != NULL) {
        if (value->size < 2 || value->size > 1 + JSON_PIECE_SIZE_MAX || value->data[0] > 1)
            return false;
        row->begins_in_string = value->data[0];
        row->text = bytes_skip(*value, 1);
    }
    return row->number != 0 && row->number != UINT64_MAX;
}

/* Returns the index of the first piece that has at least this number. */
static uint32_t find_piece(const struct json_pieces *json, uint64_t number)
{
    uint32_t low = 0, high = json_piece_count(&json->pieces);
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (json_piece_array(&json->pieces)[middle].number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* While the rows of one change are applied, the text may be larger than before and after it. */
static bool store_row(struct json_pieces *json, struct piece_row row)
{
    uint32_t count = json_piece_count(&json->pieces), index = find_piece(json, row.number);
    if (count == JSON_PIECE_COUNT_MAX || json->totals.size > 2 * (uint64_t)JSON_SIZE_MAX)
        return false;
    bool exists = index < count && json_piece_array(&json->pieces)[index].number == row.number;
    struct json_piece piece = {0};
    if (row.text.size > 0)
        piece = json_piece_new(row.text, row.begins_in_string);
    piece.number = row.number;
    if (exists || row.text.size > 0)
        json_replace_pieces(json, index, index + exists, &piece, row.text.size > 0);
    return true;
}

static bool fits_contiguous(struct piece_row row)
{
    return row.number == JSON_NUMBER_STEP && !row.begins_in_string;
}

static void begin_load(struct value **value, const struct type_env *env)
{
    (void)env;
    (*value)->form = JSON_FORM_PIECES;
}

static bool load_row(struct value **value, struct bytes element, struct bytes row_value,
                     const struct type_env *env)
{
    (void)env;
    struct piece_row row;
    return decode_row(element, &row_value, &row) && store_row((void *)*value, row);
}

bool json_pass_row(struct value *head, struct bytes element, struct bytes row, struct bytes *text)
{
    struct piece_row decoded;
    if (!decode_row(element, &row, &decoded))
        return false;
    add_row_to_totals(&((struct json_pieces *)(void *)head)->totals, decoded);
    *text = decoded.text;
    return true;
}

bool json_has_passed_all_rows(const struct value *head)
{
    const struct json_pieces *json = pieces_of(head);
    return json->totals.size == json->head.size && json->totals.checksum == json->head.checksum;
}

/* The checksum proves that these are the rows of one valid text, so the text is not parsed. */
static bool finish_load(struct value **value, const struct type_env *env)
{
    (void)env;
    struct json_pieces *json = (void *)*value;
    if (json_piece_count(&json->pieces) != json->value.count || !json_has_passed_all_rows(*value))
        return false;
    json->head = (struct json_totals){0};
    struct edit edit = {.value = *value};
    if (json->value.count == 1 && fits_contiguous(row_at(*value, 0)))
        json_replace_value(&edit, new_contiguous(row_at(*value, 0).text));
    *value = edit.value;
    return true;
}

static bool apply_row(struct edit *edit, struct bytes element, const struct bytes *row_value)
{
    struct piece_row row;
    if (!decode_row(element, row_value, &row))
        return false;
    if (is_contiguous(edit->value) && fits_contiguous(row)) {
        json_replace_value(edit, new_contiguous(row.text));
        return true;
    }
    if (is_contiguous(edit->value)) {
        struct json_pieces *json = new_pieces();
        (void)store_row(json, row_at(edit->value, 0));
        json_replace_value(edit, &json->value);
    }
    return store_row((void *)edit->value, row);
}

/* A new or deleted piece also moves the array of the others. */
static uint64_t row_work(const struct value *value, struct bytes element, struct bytes row_value)
{
    enum { BYTES_PER_WORK = 256, MOVED_PIECES_PER_WORK = 1024 };
    (void)element;
    return 1 + row_value.size / BYTES_PER_WORK + value->count / MOVED_PIECES_PER_WORK;
}

static void reserve(struct edit *edit, uint64_t count)
{
    (void)edit;
    (void)count;
}

const struct type json_type = {
    .name = "ReJSON-RL",
    .create = create,
    .free = free_value,
    .memory = memory,
    .copy = copy,
    .encoding = encoding,
    .inline_size = inline_size,
    .encode_inline = append_text,
    .decode_inline = decode_inline,
    .encode_head = encode_head,
    .decode_head = decode_head,
    .create_head = create_head,
    .emit = emit,
    .describe = describe,
    .begin_load = begin_load,
    .load_row = load_row,
    .finish_load = finish_load,
    .apply_row = apply_row,
    .reserve = reserve,
    .row_work = row_work,
    .digest = digest,
    .check = check,
};
