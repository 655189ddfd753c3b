/* The table of groups. Groups are added rarely, so the table grows by one item at a time. The last
 * item takes the place of a removed one. */
#include "raft/wal/groups.h"

#include "base/util/mem.h"

static void free_group(struct wal_group *group)
{
    buf_free(&group->collected.members);
    buf_free(&group->submitted.members);
    wal_terms_free(&group->terms);
    wal_spans_free(&group->spans);
}

void wal_groups_fini(struct wal_groups *groups)
{
    for (uint32_t i = 0; i < groups->count; i++)
        free_group(&groups->items[i]);
    mem_free(groups->items);
}

struct wal_group *wal_groups_insert(struct wal_groups *groups, uint32_t id)
{
    ASSERT(id < WAL_GROUPS_MAX && groups->places[id] == 0);
    groups->items = mem_realloc(groups->items, (groups->count + 1) * sizeof(*groups->items));
    struct wal_group *group = &groups->items[groups->count++];
    *group = (struct wal_group){.id = id};
    groups->places[id] = (uint16_t)groups->count;
    return group;
}
