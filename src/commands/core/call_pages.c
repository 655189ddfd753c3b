/* Connects a command with the pager of its shard (data/keyspace/cache_pages.h). A fault that exec/
 * cannot resolve at once aborts the call, like a key that cannot be read. See call_run.h. */
#include "commands/core/call_run.h"
#include "data/keyspace/cache_pages.h"

void call_fail_pages(struct call *c, enum call_page_result result)
{
    ASSERT(result != CALL_PAGES_LOADED);
    if (c->pages.cache != NULL)
        cache_fail_page_use(c->pages.cache);
    if (c->pages.result == CALL_PAGES_LOADED)
        c->pages.result = result;
    c->needs_fiber |= c->pages.result == CALL_PAGES_NEED_FIBER;
    c->is_aborted = true;
}

static void handle_fault(void *context, struct paged *paged, struct page_read **reads, size_t count)
{
    struct call *c = context;
    enum call_page_result result = c->env->load_pages(c, paged, reads, count);
    if (result != CALL_PAGES_LOADED)
        call_fail_pages(c, result);
}

static void handle_damage(void *context)
{
    call_fail_pages(context, CALL_PAGES_DAMAGED);
}

void call_begin_page_use(struct call *c, struct object_cache *cache)
{
    if (c->pages.cache == cache)
        return;
    ASSERT(c->pages.cache == NULL);
    c->pages.cache = cache;
    c->pages.reply_begin = c->reply.out->size;
    if (c->in_transaction && c->pages.memory_before == 0)
        c->pages.memory_before = cache_paged_totals(cache).memory + 1;
    cache_begin_page_use(cache, (struct page_user){handle_fault, handle_damage, c});
}

void call_end_page_use(struct call *c)
{
    ASSERT(!c->has_moved);
    if (c->pages.cache == NULL)
        return;
    if (c->pages.result == CALL_PAGES_DAMAGED)
        c->env->report_damaged_pages(c);
    cache_end_page_use(c->pages.cache);
    c->pages.cache = NULL;
    c->budget.kept = 0;
}
