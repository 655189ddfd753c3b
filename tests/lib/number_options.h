/* Options `--name NUMBER` of programs that tests and benchmarks start. */
#pragma once

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/util/number.h"

struct number_option {
    const char *name;
    unsigned long long *value;
};

/* Exits with an error if the text is NULL or no number. */
static inline uint64_t number_or_exit(const char *text)
{
    uint64_t value = 0;
    if (text == NULL || !number_parse_u64(bytes_of_string(text), &value)) {
        fprintf(stderr, "%s: a number is missing after an option\n", program_invocation_short_name);
        exit(2);
    }
    return value;
}

/* Sets the option with this name, or exits with an error if there is none. */
static inline void number_option_set(const struct number_option *options, size_t count,
                                     const char *name, const char *value)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(name, options[i].name) == 0) {
            *options[i].value = number_or_exit(value);
            return;
        }
    }
    fprintf(stderr, "%s: unknown option %s\n", program_invocation_short_name, name);
    exit(2);
}
