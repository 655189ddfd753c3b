#include "commands/core/hello.h"

#include "base/util/number.h"

enum hello_err hello_parse_options(const struct bytes *argv, int argc,
                                   struct hello_options *options)
{
    int64_t protocol;
    *options = (struct hello_options){0};
    if (argc < 2)
        return HELLO_OK;
    if (!number_parse_i64(argv[1], &protocol))
        return HELLO_NO_INTEGER;
    if (protocol < 2 || protocol > 3)
        return HELLO_BAD_PROTOCOL;
    options->protocol = (uint8_t)protocol;
    for (int i = 2; i < argc; i++) {
        if (bytes_is_word(argv[i], "auth") && i + 2 < argc) {
            options->auth_at = i + 1;
            i += 2;
        } else if (bytes_is_word(argv[i], "setname") && i + 1 < argc) {
            options->name_at = ++i;
            if (!bytes_are_visible_ascii(argv[i]))
                return HELLO_BAD_NAME;
        } else {
            options->wrong_at = i;
            return HELLO_BAD_OPTION;
        }
    }
    return HELLO_OK;
}

uint8_t hello_selected_protocol(const struct command *command, const struct bytes *argv, int argc)
{
    struct hello_options options;
    bool cannot_fail = command_has_trait(command, TRAIT_OPTIONS_LOG_IN) &&
                       hello_parse_options(argv, argc, &options) == HELLO_OK &&
                       options.auth_at == 0;
    return cannot_fail ? options.protocol : 0;
}
