/* Reads any bytes as JSON, as a stored item, as a number and as terms, and changes of valid
 * samples. Whatever is accepted is canonical: it has the same bytes after it is written and read
 * again. */
#include "changed_sample.h"
#include "data/item/decimal.h"
#include "item_box.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char SAMPLE[] =
    "{'m':{'M':{'b':{'BS':['AA==','']},'a':{'L':[{'NULL':true},{'BOOL':false}]}}},"
    "'n':{'NS':['-1.5e10','0','99e124']},'s':{'SS':['b','a']},'t':{'S':'\\u00e9'},'b':{'B':'AP8A'}"
    "}";

/* commands/expression/update.c relies on this bound. */
static void check_sizes(struct bytes item)
{
    struct bytes name;
    struct attribute attribute;
    for (size_t before = item.size; item_next(&item, &name, &attribute); before = item.size)
        ASSERT(before - item.size - name.size - 1 < 4 * (name.size + attribute_size(attribute)));
}

static void check_stored(struct bytes item)
{
    if (!item_is_valid(item))
        return;
    struct json_box box = {0};
    struct buf again = {0};
    struct dynamo_failure failure;
    size_t end;
    item_append_json(&box.text, item);
    const struct json_limits limits = {.values_max = UINT32_MAX - 1, .depth_max = JSON_DEPTH_MAX};
    ASSERT(json_read(&box.document, buf_bytes(&box.text), limits, &box.unescaped, &end) == JSON_OK);
    ASSERT(item_from_json(&box.document, box.document.values, &again, &failure));
    ASSERT(bytes_equal(item, buf_bytes(&again)));
    check_sizes(item);
    json_box_free(&box);
    buf_free(&again);
}

static bool check_json(struct bytes json, struct bytes changes)
{
    struct buf item = {0};
    struct dynamo_failure failure;
    bool is_valid = item_of_text(json, &item, &failure);
    ASSERT(!is_valid || item_is_valid(buf_bytes(&item)));
    check_stored(buf_bytes(&item));
    if (item.size > 0 && changes.size >= SAMPLE_CHANGE_SIZE)
        apply_change(&item, changes.data, "\1\2\3\6\7\x08\xff");
    check_stored(buf_bytes(&item));
    buf_free(&item);
    return is_valid;
}

static void check_term(struct bytes input, enum attribute_kind kind)
{
    struct buf content = {0}, term = {0};
    struct bytes rest = input;
    if (attribute_read_term(&rest, kind, &content)) {
        attribute_append_term(&term, (struct attribute){kind, buf_bytes(&content)});
        ASSERT(bytes_equal(buf_bytes(&term), bytes_of(input.data, input.size - rest.size)));
    }
    buf_free(&content);
    buf_free(&term);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of(data, size);
    struct buf changed = change_sample(SAMPLE, "SNBLM019e-.='", input), number = {0};
    struct dynamo_failure failure;
    check_stored(input);
    (void)check_json(input, input);
    (void)check_json(buf_bytes(&changed), input);
    ASSERT(check_json(BYTES_LITERAL(SAMPLE), input));
    for (enum attribute_kind kind = ATTRIBUTE_S; kind <= ATTRIBUTE_B; kind++)
        check_term(input, kind);
    if (decimal_parse(input, &number, &failure))
        ASSERT(decimal_measure(buf_bytes(&number)) == number.size);
    buf_free(&changed);
    buf_free(&number);
    return 0;
}
