/* The rows of an open database as a row source. Nobody may write while it has cursors. */
#pragma once

#include "base/codec/row_source.h"
#include "fsm/leveldb/kv.h"

struct stored_rows {
    struct row_source source;
    struct kv *kv;
    struct buf error; /* with a terminating 0; empty: none */
};

void stored_rows_init(struct stored_rows *rows, struct kv *kv); /* borrows the database */
void stored_rows_fini(struct stored_rows *rows);
