/* Runs the rounds of quoin-admin backup (utils/admin/backup/copy.h) against a simulated cluster,
 * on a fiber. admin.c replaces only the sockets and the terminal of that program. */
#pragma once

#include "../../../utils/admin/backup/copy.h"
#include "../node/talk.h"

#define ADMIN_DIR "/backup"

struct admin_tool {
    struct cluster *cluster;
    struct disk *disk; /* has the backup, and never fails */
    struct copy copy;
    enum copy_result result; /* of the last round */
    /* The other fields belong to admin.c. */
    struct tool tool;
    struct talk talk;
    struct fiber_pool *fibers;
    struct fiber *fiber; /* NULL: no round is running */
};

/* Only one may exist at a time. */
struct admin_tool *admin_tool_new(struct cluster *cluster);
void admin_tool_free(struct admin_tool *admin); /* REQUIRES: no round is running */

void admin_tool_begin_round(struct admin_tool *admin); /* REQUIRES: no round is running */
bool admin_tool_is_running(const struct admin_tool *admin);
/* Continues the round until it waits for a node. Returns true if it has ended in this call. */
bool admin_tool_step(struct admin_tool *admin);
void admin_tool_hang_up(struct admin_tool *admin, int node); /* call before the node stops */
