#include "commands/core/hello.h"

bool hello_is_valid_name(struct bytes name)
{
    for (size_t i = 0; i < name.size; i++) {
        if (name.data[i] < '!' || name.data[i] > '~')
            return false;
    }
    return true;
}

uint8_t hello_selected_protocol(const struct command *command, const struct bytes *argv, int argc)
{
    if (!command_has_trait(command, TRAIT_OPTIONS_LOG_IN) || argc % 2 != 0)
        return 0;
    for (int i = 2; i < argc; i += 2) {
        if (!bytes_is_word(argv[i], "setname") || !hello_is_valid_name(argv[i + 1]))
            return 0;
    }
    return bytes_is_word(argv[1], "2") ? 2 : bytes_is_word(argv[1], "3") ? 3 : 0;
}
