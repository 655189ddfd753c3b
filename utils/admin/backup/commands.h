/* quoin-admin backup, verify and restore. src/backup/README.md has the design. */
#pragma once

#include "../tool.h"
#include "backup/manifest.h"

extern const struct tool_command backup_command, verify_command, restore_command;

/* Returns the exit code for an error of src/backup/. */
static inline enum tool_exit exit_code_of(enum backup_err err)
{
    return err == BACKUP_OK                            ? TOOL_OK
           : err == BACKUP_DISK || err == BACKUP_NEWER ? TOOL_UNABLE
                                                       : TOOL_PROBLEM;
}
