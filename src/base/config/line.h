/* One line of configuration, split into words. The words are valid until the next config_line_split
 * or config_line_free. A zeroed struct config_line is ready for use, and can be used for many
 * lines. */
#pragma once

#include "base/config/config.h"

struct config_line {
    struct buf text; /* the words point into it */
    struct bytes words[CONFIG_WORDS_MAX];
    size_t count;
};

enum config_line_err {
    CONFIG_LINE_OK = 0,
    CONFIG_LINE_UNBALANCED, /* unbalanced quotes */
    CONFIG_LINE_LONG,       /* more than CONFIG_WORDS_MAX words */
};

MUST_USE enum config_line_err config_line_split(struct config_line *line, struct bytes text);
void config_line_free(struct config_line *line);

const char *config_line_err_text(enum config_line_err err);
