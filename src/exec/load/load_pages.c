/* The loads of paged values: the load of one page, and the wait for a page index. See load.h. */
#include "base/util/mem.h"
#include "data/keyspace/cache_pages.h"
#include "exec/load/load_internal.h"
#include "exec/state/state.h"

/* ---- pages ---- */

struct load *loader_load_page(struct exec_shard *es, struct keyspace *keyspace, struct paged *paged,
                              struct page_read *read)
{
    struct hash_node *same = hash_index_find(&loads_of(es)->by_ticket, read->ticket);
    if (same != NULL) {
        mem_free(read);
        return CONTAINER_OF(same, struct load, page.by_ticket);
    }
    struct load *load = load_new(es, keyspace);
    load->page = (struct page_load){.read = read, .paged = paged};
    hash_index_add(&loads_of(es)->by_ticket, &load->page.by_ticket, read->ticket);
    buf_append(&load->from, read->from);
    load_start_read(load);
    return load;
}

void load_prepare_page_read(struct load *load)
{
    load->read.from = buf_bytes(&load->from);
    buf_clear(&load->to);
    buf_append(&load->to, load->page.read->to); /* An abandoned load frees page.read at once. */
    load->read.to = buf_bytes(&load->to);
    load->read.rows_max = load->page.read->row_count - load->page.row_count;
    load->read.bytes_max = SIZE_MAX;
    load->read.is_count_known = true;
}

void load_handle_page_read(struct load *load)
{
    struct exec_shard *es = load->es;
    struct page_load *page = &load->page;
    if (page->rows.size == 0) { /* One element may have many megabytes, so it is not copied. */
        buf_free(&page->rows);
        page->rows = load->read.rows;
        load->read.rows = (struct buf){0};
    }
    buf_append(&page->rows, buf_bytes(&load->read.rows));
    buf_free(&load->read.rows);
    page->row_count += load->read.row_count;
    if (!load->read.complete) {
        buf_clear(&load->from);
        buf_append(&load->from, buf_bytes(&load->read.next));
        load_start_read(load);
    } else if (cache_install_page(es->cache, load->keyspace, page->paged, page->read,
                                  buf_bytes(&page->rows))) {
        es->exec->counters.page_loads++;
        load_end(load, false);
    } else {
        loader_log_damaged_pages(es);
        load_fail(load);
    }
}

void load_forget_page(struct load *load)
{
    if (load->page.read == NULL)
        return;
    hash_index_remove(&loads_of(load->es)->by_ticket, &load->page.by_ticket);
    mem_free(load->page.read);
    buf_free(&load->page.rows);
    load->page = (struct page_load){0};
}

void loader_log_damaged_pages(struct exec_shard *es)
{
    log_write_limited(es->exec->log, es->exec->now.boot_us, LOG_LEVEL_WARNING,
                      "Shard %u: the rows of a paged value are damaged", es->id);
}

/* ---- waiting for a page index ---- */

/* This load reads nothing and belongs to no keyspace, so it is not on the list of the shard. */
struct load *loader_await_conversion(struct exec_shard *es)
{
    if (loads_of(es)->conversion == NULL) {
        loads_of(es)->conversion = load_new(es, NULL);
        loads_of(es)->conversion_since_us = es->exec->now.boot_us;
        list_remove(&loads_of(es)->conversion->link);
    }
    return loads_of(es)->conversion;
}

void loader_end_conversion_wait(struct exec_shard *es)
{
    struct load *load = loads_of(es)->conversion;
    loads_of(es)->conversion = NULL;
    if (load != NULL)
        load_end(load, false);
}

bool loader_request_index(struct exec_shard *es, const struct keyspace *keyspace,
                          const struct object *object)
{
    if (object == NULL || object->state != OBJECT_HEAD ||
        !cache_should_convert_object(es->cache, object) ||
        !cache_needs_index_first(es->cache, object->type, object_value_size(object)))
        return false;
    (void)candidates_add(&es->cache->pages->candidates, keyspace->id, object->order,
                         object_key(object), true);
    return true;
}
