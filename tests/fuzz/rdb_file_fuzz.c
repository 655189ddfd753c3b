/* Passes any bytes to the parser of RDB files. No assertion may fail, each piece must be a valid
 * value, and the result must not depend on how the bytes arrive.
 *
 *   input := piece_size:u8 portion:u8 0 body               any bytes after the magic
 *          | piece_size:u8 portion:u8 sample:u8 (at:u8 byte:u8)*      a file with replaced bytes */
#include "rdb_samples.h"
#include "rdb_transcript.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Opcodes, a compressed string, the value of a module, and an array. */
#define OTHER_ITEMS                                                                                \
    BYTES_LITERAL("\xfa\1a\xc0\x40\xfe\3\xfc\5\0\0\0\0\0\0\0\0\1s\xc3\5\x0b\0a\xe0\1\0"            \
                  "\7\1m\x40\1\2\1\3xxxx\5\1s\0\x1c\1a\2\1\5\0\3\1p\7\1xxxxxxxx")

static void append_changed_sample(struct buf *file, const uint8_t *data, size_t size)
{
    const struct rdb_sample *sample = &RDB_SAMPLES[data[0] % COUNT_OF(RDB_SAMPLES)];
    size_t begin = file->size;
    if (data[0] >= 128)
        buf_append(file, OTHER_ITEMS);
    buf_append_u8(file, sample->type);
    buf_append(file, BYTES_LITERAL("\1k"));
    buf_append(file, bytes_of(sample->body, sample->size));
    for (size_t i = 1; i + 1 < size && i <= 2 * (1U + data[1] % 4); i += 2)
        file->data[begin + data[i] % (file->size - begin)] = data[i + 1];
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 3)
        return 0;
    struct buf file = {0}, at_once = {0}, in_portions = {0};
    buf_append_string(&file, data[1] % 8 == 0 ? "VALKEY080" : "REDIS0014");
    if (data[2] == 0)
        buf_append(&file, bytes_of(data + 3, size - 3));
    else
        append_changed_sample(&file, data + 2, size - 2);
    buf_append(&file, BYTES_LITERAL("\xff\0\0\0\0\0\0\0\0"));
    transcribe_rdb(buf_bytes(&file), 1U + data[0], file.size, &at_once);
    transcribe_rdb(buf_bytes(&file), 1U + data[0], 1U + data[1] / 8, &in_portions);
    /* The offset in an error may depend on the portions of a string. */
    const uint8_t *offset = memmem(at_once.data, at_once.size, " (offset ", 9);
    if (offset != NULL)
        at_once.size = (size_t)(offset - at_once.data);
    ASSERT(bytes_start_with(buf_bytes(&in_portions), buf_bytes(&at_once)));
    buf_free(&file);
    buf_free(&at_once);
    buf_free(&in_portions);
    return 0;
}
