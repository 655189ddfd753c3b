/* What the loads of keys (load.c) and of pages (load_pages.c) and their job (load_job.c) share. */
#pragma once

#include "exec/load/load.h"

/* The part of a load that reads a page of a paged value. All zero: the load reads no page. */
struct page_load {
    struct page_read *read;
    struct paged *paged;        /* may be freed during the load (cache_install_page) */
    struct hash_node by_ticket; /* in shard_loads.by_ticket, while `read` is not NULL */
    struct buf rows;            /* the rows that were read so far */
    size_t row_count;
};

struct load {
    struct list link;           /* list shard_loads.all */
    struct hash_node by_object; /* in shard_loads.by_object, while `object` is not NULL */
    struct list deferred;       /* list loader.deferred, until the read can start */
    struct exec_shard *es;
    struct keyspace *keyspace; /* NULL: the load was abandoned */
    /* The key's object in memory, in the state LOADING; NULL: a page is loaded, or the load has
     * ended. */
    struct object *object;
    bool needs_value;
    struct page_load page;
    struct list waiters;
    uint64_t size;         /* its part of loader.size */
    uint64_t reading_size; /* its part of loader.reading_size */
    uint64_t begin_us;     /* when the load was requested (clock measure_us) */

    struct store_read read;
    void (*read_run)(struct job *job);
    bool is_running;
    bool is_disk_read; /* The running read counts in loader.disk_reads. */
    bool is_finished;
    bool is_pinned;
    bool reads_body;
    bool has_begun_body;        /* A large value does not wait for others any more. */
    bool is_damaged;            /* The element rows do not match the K row. */
    struct buf key_row;         /* the LevelDB key of the K row */
    struct bytes requested_key; /* points to key_row, for `read` */
    struct buf from, to;        /* range of the element rows */
    struct buf value;           /* value of the K row, after it was read */
    bool has_row;               /* The K row exists. */
    struct cache_body body;     /* the value that the reader thread builds */
    struct type_env env; /* copy for the reader thread, because the settings may change meanwhile */
};

struct load *load_new(struct exec_shard *es, struct keyspace *keyspace);

/* Starts the next read. If LevelDB is not open or too many reads are in progress, the load is
 * deferred. */
void load_start_read(struct load *load);

/* On a reader thread: reads the rows of load->read, and adds element rows to load->body. */
void load_run_job(struct job *job);

/* Ends the load, and wakes its requests that wait for no other load. The load is freed when the
 * last request leaves it. */
void load_end(struct load *load, bool has_failed);

/* Ends the load with an error. admit_request and task_wait_for_loads decide what the waiting
 * requests do. */
void load_fail(struct load *load);

/* These functions fill in load->read, process its result, and free load->page. */
void load_prepare_page_read(struct load *load);
void load_handle_page_read(struct load *load);
void load_forget_page(struct load *load); /* legal for any load */
