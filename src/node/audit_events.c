/* The lines of the audit log that no request causes. */
#include "base/os/path.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "node/internal.h"
#include "ops/repair/note.h"
#include "server/access/audit.h"

/* If the line cannot be written, the note remains for the next start. */
void node_audit_repair(struct node *node)
{
    struct disk *disk = node->directory.disk;
    char *path = path_new(node->config->dir, REPAIR_NOTE_FILE);
    struct buf note = {0};
    struct bytes rest =
        disk_read_file(disk, path, &note) == DISK_OK ? buf_bytes(&note) : (struct bytes){0};
    struct audit_event event;
    if (rest.size > 0 && number_parse_u64(bytes_take_until(&rest, 0), &event.wall_us)) {
        event.user = bytes_take_until(&rest, 0);
        event.address = bytes_take_until(&rest, 0);
        event.action = bytes_take_until(&rest, 0);
        if (audit_record_event(server_audit(node->server), &event, rest))
            (void)disk->ops->remove(disk, path);
    }
    buf_free(&note);
    mem_free(path);
}

void node_audit_members(struct node *node)
{
    const struct shard *first = node_shard(node, 0);
    if (shard_members_version(first) == node->audited_members_version ||
        !shard_members_are_committed(first))
        return;
    node->audited_members_version = shard_members_version(first);
    if (shard_lead_term(first) == 0)
        return;
    const struct members *members = shard_members(first);
    struct buf list = {0};
    for (const struct member *one = members->at; one < members->at + members->count; one++)
        buf_printf(&list, "%llu=%s:%u %s%c", (unsigned long long)one->node, one->host, one->port,
                   one->is_voter ? "voter" : "learner", 0);
    struct audit_event event = {.wall_us = node->now.wall_us, .action = BYTES_LITERAL("members")};
    (void)audit_record_event(server_audit(node->server), &event, buf_bytes(&list));
    buf_free(&list);
}
