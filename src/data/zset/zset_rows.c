#include "data/zset/zset_rows.h"

#include "base/codec/change_writer.h"
#include "base/util/endian.h"
#include "base/util/number.h"

void zset_encode_row(struct bytes member, double score, struct buf *element, struct buf *row_value)
{
    buf_clear(element);
    buf_clear(row_value);
    value_encode_name(0, member, element, row_value);
    put_le64(buf_extend(row_value, ZSET_SCORE_SIZE), zset_score_to_bits(score));
}

bool zset_decode_row(struct bytes element, struct bytes row_value, struct zset_item *item)
{
    uint8_t prefix;
    struct bytes rest;
    if (!value_decode_name(element, row_value, &prefix, &item->member, &rest) || prefix != 0 ||
        rest.size != ZSET_SCORE_SIZE)
        return false;
    item->score = zset_score_from_bits(get_le64(rest.data));
    return item->score == item->score;
}

/* zset_put does not distinguish 0 and -0 in every form, so a stored zero is compared. */
bool zset_apply_row(struct edit *edit, struct bytes element, const struct bytes *row_value)
{
    struct zset_item item;
    double stored;
    if (row_value == NULL)
        return value_decode_deleted_name(element, &item.member) && zset_remove(edit, item.member);
    if (!zset_decode_row(element, *row_value, &item))
        return false;
    (void)zset_put(edit, item.member, item.score);
    return item.score != 0 || (zset_score(edit->value, item.member, &stored) &&
                               zset_score_to_bits(stored) == zset_score_to_bits(item.score));
}

void zset_put_row(struct edit *edit, struct bytes member, double score)
{
    if (edit->rows == NULL)
        return;
    struct buf element = {0}, row_value = {0};
    zset_encode_row(member, score, &element, &row_value);
    edit_put_row(edit, buf_bytes(&element), buf_bytes(&row_value));
    buf_free(&element);
    buf_free(&row_value);
}

void zset_delete_row(struct edit *edit, struct bytes member)
{
    if (edit->rows == NULL)
        return;
    struct buf element = {0}, ignored = {0};
    value_encode_name(0, member, &element, &ignored);
    edit_delete_row(edit, buf_bytes(&element));
    buf_free(&element);
    buf_free(&ignored);
}

void zset_describe_put(struct edit *edit, struct bytes member, double score)
{
    char text[NUMBER_DOUBLE_SIZE_MAX];
    if (edit->changes == NULL)
        return;
    edit_describe_element(edit, "ZADD", bytes_of(text, number_format_double(text, score)));
    change_add(edit->changes, member);
}

void zset_describe_removal(struct edit *edit, struct bytes member)
{
    if (edit->changes != NULL)
        edit_describe_element(edit, "ZREM", member);
}
