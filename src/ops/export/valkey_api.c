#include "ops/export/valkey_api.h"

#include <ctype.h>

bool valkey_api_is_used(struct bytes code)
{
    const struct bytes prefix = BYTES_LITERAL("server.");
    for (size_t at = 1; at + prefix.size < code.size; at++) {
        uint8_t before = code.data[at - 1];
        if (memcmp(code.data + at, prefix.data, prefix.size) == 0 && !isalnum(before) &&
            before != '_' && isalpha(code.data[at + prefix.size]))
            return true;
    }
    return false;
}
