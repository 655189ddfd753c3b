/* An operator who sets a directive for modules relies on its effect. The server
 * therefore refuses to start with an unsupported directive instead of ignoring it. */
#include "base/config/unsupported.h"

#include "base/util/assert.h"

static const struct config_unsupported table[] = {
    {"loadmodule", NULL, "not supported: modules cannot be loaded"},
};

const struct config_unsupported *config_unsupported_directives(size_t *count)
{
    *count = COUNT_OF(table);
    return table;
}

const struct config_unsupported *config_find_unsupported(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(table); i++) {
        if (bytes_is_word(name, table[i].name))
            return &table[i];
    }
    return NULL;
}
