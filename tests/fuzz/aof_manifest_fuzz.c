/* Passes any bytes to the parser of the manifest of an AOF. No path may leave the folder. */
#include "ops/import/redis_files.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Bytes above 127 stand for words of the format, so that random inputs have valid lines. */
static void expand_words(const uint8_t *data, size_t size, struct buf *text)
{
    static const char *const WORDS[] = {"file ",     "file a",    " seq 1", " type b\n",
                                        " type i\n", " type h\n", "\"",     "\\x00"};
    for (size_t i = 0; i < size; i++) {
        if (data[i] >= 128)
            buf_append_string(text, WORDS[data[i] % COUNT_OF(WORDS)]);
        else
            buf_append_u8(text, data[i]);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf text = {0};
    struct redis_files files = {0};
    expand_words(data, size, &text);
    size_t line = redis_files_parse_manifest(buf_bytes(&text), "d", &files.paths);
    ASSERT(line != 0 || files.paths.size > 0);
    for (const char *path = NULL; (path = redis_files_next(&files, path)) != NULL;)
        ASSERT(strlen(path) > 2 && strrchr(path, '/') == path + 1);
    buf_free(&text);
    buf_free(&files.paths);
    return 0;
}
