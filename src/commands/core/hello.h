/* What the arguments of HELLO say before it runs. A transaction may run it after its other
 * commands, or on another node, but their replies must have its protocol. */
#pragma once

#include "base/util/assert.h"
#include "commands/core/command.h"

/* The positions are those of arguments. */
struct hello_options {
    uint8_t protocol; /* 0: unchanged */
    int auth_at;      /* of the user name; 0: none */
    int name_at;      /* of the connection's name; 0: none */
    int wrong_at;     /* of the option, after HELLO_BAD_OPTION */
};

enum hello_err {
    HELLO_OK = 0,
    HELLO_NO_INTEGER,
    HELLO_BAD_PROTOCOL,
    HELLO_BAD_OPTION,
    HELLO_BAD_NAME
};

MUST_USE enum hello_err hello_parse_options(const struct bytes *argv, int argc,
                                            struct hello_options *options);

/* Returns the protocol, 2 or 3, that the command will select. Returns 0 unless it is a valid HELLO
 * without a password, which cannot fail. */
uint8_t hello_selected_protocol(const struct command *command, const struct bytes *argv, int argc);
