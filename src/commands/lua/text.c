/* What is derived from the text of a script or library without Lua: its SHA-1, and the words, flags
 * and names of its first line. */
#include <ctype.h>
#include <openssl/evp.h>

#include "base/codec/hex.h"
#include "base/util/words.h"
#include "commands/lua/internal.h"

enum { SHA_BYTES = 20 };

void script_append_sha(struct buf *out, struct bytes text)
{
    uint8_t sha[SHA_BYTES];
    int is_ok = EVP_Digest(text.data, text.size, sha, NULL, EVP_sha1(), NULL);
    ASSERT(is_ok == 1);
    hex_format(bytes_of(sha, sizeof(sha)), buf_extend(out, 2 * sizeof(sha)));
}

bool script_copy_sha(struct bytes sha, char out[static SCRIPT_SHA_SIZE])
{
    if (sha.size != SCRIPT_SHA_SIZE)
        return false;
    for (size_t i = 0; i < SCRIPT_SHA_SIZE; i++)
        out[i] = (char)tolower(sha.data[i]);
    return true;
}

const char *const script_flag_names[] = {
    "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys", NULL};

uint32_t script_find_flag(struct bytes name)
{
    for (int i = 0; script_flag_names[i] != NULL; i++) {
        if (bytes_equal(name, bytes_of_string(script_flag_names[i])))
            return UINT32_C(1) << i;
    }
    return 0;
}

bool script_has_valid_quotes(struct bytes line)
{
    struct buf word = {0};
    enum words_err err;
    while ((err = words_next(&line, &word)) == WORDS_OK)
        buf_clear(&word);
    buf_free(&word);
    return err == WORDS_END;
}

bool script_next_word(struct bytes *line, struct buf *word)
{
    buf_clear(word);
    (void)buf_reserve(word, 1); /* Even an empty word has an address. */
    return words_next(line, word) == WORDS_OK;
}

size_t script_first_line_size(struct bytes text)
{
    const uint8_t *end = text.size == 0 ? NULL : memchr(text.data, '\n', text.size);
    return end == NULL ? text.size : (size_t)(end - text.data);
}

bool script_is_valid_name(struct bytes name)
{
    for (size_t i = 0; i < name.size; i++) {
        if (!isalnum(name.data[i]) && name.data[i] != '_')
            return false;
    }
    return name.size > 0;
}
