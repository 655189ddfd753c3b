#include "base/util/id_list.h"

#include "base/util/mem.h"

static size_t find_position(const struct id_list *list, uint64_t id)
{
    size_t at = 0;
    while (at < list->count && list->ids[at] != id)
        at++;
    return at;
}

void id_list_clear(struct id_list *list)
{
    mem_free(list->ids);
    *list = (struct id_list){0};
}

bool id_list_has(const struct id_list *list, uint64_t id)
{
    return find_position(list, id) < list->count;
}

void id_list_add(struct id_list *list, uint64_t id)
{
    if (id_list_has(list, id))
        return;
    list->ids = mem_realloc(list->ids, (list->count + 1) * sizeof(*list->ids));
    list->ids[list->count++] = id;
}

bool id_list_remove(struct id_list *list, uint64_t id)
{
    size_t at = find_position(list, id);
    if (at == list->count)
        return false;
    list->ids[at] = list->ids[--list->count];
    return true;
}
