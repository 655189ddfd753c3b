#include "base/codec/txn_history.h"

#include "base/codec/row_key.h"
#include "base/codec/rows.h"

bool txn_change_next(struct bytes *rest, struct txn_change *change)
{
    bool has_finish = false;
    *change = (struct txn_change){0};
    for (struct row row; rows_next(rest, &row) == ROWS_OK;) {
        bool is_put = row.op != ROW_DELETE;
        if (bytes_equal(row.key, BYTES_LITERAL("F"))) {
            has_finish = true;
            change->positions = row.value;
        } else if (txn_row_key_decode(row.key, ROW_KIND_DECISION, &change->id)) {
            change->kind = is_put ? TXN_DECISION_MADE : TXN_DECISION_DELETED;
            change->positions = row.value;
            return true;
        } else if (txn_row_key_decode(row.key, ROW_KIND_PREPARED, &change->id)) {
            change->kind = is_put       ? TXN_PARTICIPANT_PREPARED
                           : has_finish ? TXN_PARTICIPANT_COMMITTED
                                        : TXN_PARTICIPANT_ABORTED;
            return true;
        }
    }
    return false;
}
