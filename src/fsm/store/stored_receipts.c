/* Reads the receipts of a shard (base/codec/receipts.h) from LevelDB, when the store is opened and
 * when a snapshot is complete. From then on they are in memory, and each flush writes those that
 * remain.
 *
 * One row lists the origins, so that no iterator is needed. An iterator would also read the blocks
 * of neighbouring rows, and damage there must not keep the store from opening. */
#include <inttypes.h>

#include "base/codec/fields.h"
#include "fsm/store/store_state.h"

/* A missing row gives an empty value. */
static enum store_err read_origin_row(struct kv *kv, uint64_t origin, struct buf *value,
                                      struct buf *error)
{
    struct buf key = {0};
    bool is_found;
    receipts_append_key(&key, origin);
    buf_clear(value);
    enum kv_err err = kv->ops->get(kv, NULL, buf_bytes(&key), value, &is_found, error);
    buf_free(&key);
    return store_err_from_kv(err);
}

enum store_err store_read_receipts(struct kv *kv, const char *path, struct receipts *receipts,
                                   struct buf *error)
{
    struct buf list = {0}, value = {0};
    enum store_err err = read_origin_row(kv, 0, &list, error);
    for (struct fields origins = fields_of(buf_bytes(&list));
         err == STORE_OK && origins.rest.size > 0;) {
        uint64_t origin = read_u64(&origins);
        err = read_origin_row(kv, origin, &value, error);
        if (err == STORE_OK && !receipts_load_origin(receipts, origin, buf_bytes(&value))) {
            buf_printf(error, "%s: the S row of node %" PRIu64 " is malformed", path, origin);
            err = STORE_DAMAGED;
        }
    }
    buf_free(&list);
    buf_free(&value);
    return err;
}

const struct receipts *store_receipts(const struct store *store)
{
    return store->receipts;
}
