#include "data/hash/hash_changes.h"

#include "base/codec/change_writer.h"

static void describe_expiry(struct change_writer *changes, struct bytes field, int64_t expire_ms)
{
    change_begin(changes, "HPEXPIREAT");
    change_add_int(changes, expire_ms);
    change_add_word(changes, "FIELDS");
    change_add_int(changes, 1);
    change_add(changes, field);
}

/* HSET removes the expiry of the field, so an expiry that is kept must be set again. HPERSIST
 * is never used: a replica of Redis that lags ignores it if the old time has passed there. */
void hash_describe_put(struct edit *edit, const struct hash_item *old, struct bytes field,
                       struct bytes value, int64_t expire_ms)
{
    bool is_only_expiry = old != NULL && expire_ms != 0 && bytes_equal(old->value, value);
    if (!is_only_expiry) {
        edit_describe_element(edit, "HSET", field);
        change_add(edit->changes, value);
    }
    if (expire_ms != 0)
        describe_expiry(edit->changes, field, expire_ms);
}

void hash_describe_removal(struct edit *edit, struct bytes field)
{
    edit_describe_element(edit, "HDEL", field);
}

void hash_describe(const struct value *value, struct change_writer *changes)
{
    struct hash_item item;
    for (struct hash_walk walk = hash_walk_begin(value); hash_next(&walk, &item);) {
        change_extend(changes, "HSET");
        change_add(changes, item.field);
        change_add(changes, item.value);
        if (item.expire_ms != 0)
            describe_expiry(changes, item.field, item.expire_ms);
    }
}
