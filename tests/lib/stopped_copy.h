/* Copies a directory in which threads of this process, such as that of LevelDB, create and delete
 * files. */
#pragma once

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

/* Replaces `to` with a copy of `from`. The process is stopped meanwhile. Each thread stops only at
 * the end of its system call, so the copy waits for all of them. Returns whether it succeeded. */
static inline bool copy_while_stopped(const char *from, const char *to)
{
    static const char SCRIPT[] =
        "kill -STOP $PPID; while grep -qs '^State:.[RSD]' /proc/$PPID/task/*/status; do :; done; "
        "rm -rf %s; cp -r %s %s; copied=$?; kill -CONT $PPID; exit $copied";
    char line[1024];
    int size = snprintf(line, sizeof(line), SCRIPT, to, from, to);
    return size > 0 && (size_t)size < sizeof(line) && system(line) == 0;
}
