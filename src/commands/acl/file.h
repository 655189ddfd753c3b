/* Reads the lines of an ACL file. The format is "user NAME RULE …". Comments and blank lines are
 * ignored. */
#pragma once

#include "base/util/bytes.h"

/* Finds the next line with a user and removes it from *rest, together with the lines before it.
 * *line is the text after the word "user", or the whole line if this word is missing. Adds the
 * number of lines to *number. Returns false at the end of the file. */
bool acl_next_line(struct bytes *rest, struct bytes *line, int *number);
