/* The files of the web page, which are compiled in: those of server/web/page/, and dygraphs if the
 * build has found it. server/web/embed.sh writes the source of this table. */
#pragma once

#include <stddef.h>

struct web_file {
    const char *name; /* without its folder; NULL ends the table */
    const unsigned char *data;
    size_t size;
};

extern const struct web_file web_files[];
