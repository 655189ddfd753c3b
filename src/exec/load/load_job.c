/* The part of a load that runs on a reader thread, so that a big value does not block the loop. It
 * uses only its struct load, and neither the object cache nor the exec. */
#include "base/codec/row_key.h"
#include "data/registry/types.h"
#include "exec/load/load_internal.h"

/* Adds an element row to the value. Returns false if the row does not match the value, which means
 * that it is damaged. */
static bool add_element_row(struct load *load, struct bytes element, struct bytes value)
{
    ASSERT((load->body.value == NULL) != (load->body.raw == NULL));
    struct value **body = &load->body.value;
    if (*body != NULL)
        return type_of((*body)->type)->load_row(body, element, value, &load->env);
    return string_raw_load_chunk(load->body.raw, element, value);
}

/* Completes the value after its last element row was added. Returns false if rows are missing. */
static bool finish_value(struct load *load)
{
    ASSERT(load->read.complete && !load->is_damaged);
    struct value **body = &load->body.value;
    if (*body != NULL)
        return type_of((*body)->type)->finish_load(body, &load->env);
    return true; /* Chunks without a row are all zeros. */
}

static void add_element_rows(struct load *load)
{
    ASSERT(load->reads_body && !load->is_damaged);
    struct bytes rest = buf_bytes(&load->read.rows);
    struct row row;
    while (!load->is_damaged && rows_next(&rest, &row) == ROWS_OK) {
        struct row_key key;
        load->is_damaged = !row_key_decode(row.key, &key) || key.kind != ROW_KIND_ELEMENT ||
                           !add_element_row(load, key.name, row.value);
    }
    if (!load->is_damaged && load->read.complete)
        load->is_damaged = !finish_value(load);
}

void load_run_job(struct job *job)
{
    struct load *load = CONTAINER_OF(job, struct load, read.job);
    load->read_run(job);
    if (load->reads_body && load->read.err == STORE_OK)
        add_element_rows(load);
}
