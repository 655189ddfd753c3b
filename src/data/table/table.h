/* The definition of a table of DynamoDB: its keys, its indexes and its settings (FORMAT.md). */
#pragma once

#include "base/codec/hex.h"
#include "data/item/item.h"
#include "data/value/index_rows.h"

enum {
    TABLE_NAME_MAX = 255,
    TABLE_LOCAL_INDEXES_MAX = 5,
    TABLE_GLOBAL_INDEXES_MAX = 20,
    TABLE_INDEXES_MAX = TABLE_LOCAL_INDEXES_MAX + TABLE_GLOBAL_INDEXES_MAX + 2,
};

/* The numbers of these enums are stored. */
enum index_kind {
    INDEX_PRIMARY, /* the order of the table itself */
    INDEX_LOCAL,
    INDEX_GLOBAL,
    INDEX_EXPIRY, /* the items by their time to live, which is its only key */
};
enum index_projection { PROJECTION_ALL, PROJECTION_KEYS_ONLY, PROJECTION_INCLUDE };
enum stream_view { STREAM_OFF, STREAM_KEYS_ONLY, STREAM_NEW_IMAGE, STREAM_OLD_IMAGE, STREAM_BOTH };

enum key_role { PARTITION_KEY, SORT_KEY, KEY_ROLES };

struct key_attribute {
    struct bytes name;
    enum attribute_kind kind; /* S, N or B; ATTRIBUTE_NONE: the index has no such key */
};

/* Capacity is reported as the user has set it, but never enforced. 0: not set. */
struct throughput {
    int64_t read, write;
};

/* The changes of the provisioned throughput. A time of 0 means that there was none. */
struct throughput_changes {
    int64_t increased_ms, decreased_ms;
    uint32_t decrease_count; /* on the day of decreased_ms, in UTC */
};

struct table_index {
    uint32_t id; /* is never used twice; that of the primary index is the id of the table */
    enum index_kind kind;
    bool is_filling; /* Items that are older than the index may lack their rows. */
    struct bytes name;
    struct key_attribute keys[KEY_ROLES];
    enum index_projection projection;
    struct bytes included; /* put_sized of each name of NonKeyAttributes */
    struct throughput provisioned, on_demand, warm;
    struct throughput_changes changes;
};

/* Borrows all bytes. */
struct dynamo_table {
    struct bytes name;
    uint8_t uuid[UUID_SIZE];
    int64_t created_ms;
    int64_t on_demand_since_ms; /* of the last change to PAY_PER_REQUEST; 0: there was none */
    bool is_on_demand;
    bool is_protected, has_class, is_infrequent_access;
    bool is_deleted; /* It has lost its name and all further indexes, but may still have items. */
    bool has_predecessor; /* commands/dynamo/predecessors.h */
    enum stream_view stream_view;
    int64_t stream_since_ms; /* the id of its last stream; 0: it has never had one */
    size_t index_count;
    struct table_index indexes[TABLE_INDEXES_MAX]; /* The first one is the primary index. */
};

static inline uint32_t table_id(const struct dynamo_table *table)
{
    return table->indexes[0].id;
}

static inline size_t index_key_count(const struct table_index *index)
{
    return index->keys[SORT_KEY].kind == ATTRIBUTE_NONE ? 1 : 2;
}

/* Returns whether users name this index. */
static inline bool index_is_secondary(const struct table_index *index)
{
    return index->kind == INDEX_LOCAL || index->kind == INDEX_GLOBAL;
}

void table_encode(const struct dynamo_table *table, struct buf *out);
MUST_USE bool table_decode(struct dynamo_table *table,
                           struct bytes data); /* accepts any bytes (L11) */

/* These functions return NULL if there is no such index. Only secondary ones have a name. */
struct table_index *table_find_index(const struct dynamo_table *table, struct bytes name);
struct table_index *table_find_index_by_id(const struct dynamo_table *table, uint32_t id);
struct table_index *table_find_index_of_kind(const struct dynamo_table *table,
                                             enum index_kind kind);

size_t table_count_indexes(const struct dynamo_table *table, enum index_kind kind);
void table_remove_index(struct dynamo_table *table, struct table_index *index);

uint32_t index_count_decreases_today(const struct table_index *index, int64_t now_ms);

bool index_has_key(const struct table_index *index, struct bytes name);

/* Returns whether a reader of the index sees this attribute. */
bool table_projects(const struct dynamo_table *table, const struct table_index *index,
                    struct bytes name);

/* Appends the item as a reader of the index sees it, or returns its item_size. */
void table_project(const struct dynamo_table *table, const struct table_index *index,
                   struct bytes item, struct buf *out);
size_t table_projected_size(const struct dynamo_table *table, const struct table_index *index,
                            struct bytes item);

/* ---- the definitions of the service ---- */

enum definition_kind {
    DEFINITION_NAME = 'n',      /* by the name of a table: its id, as be32 */
    DEFINITION_TABLE = 't',     /* by its id: the result of table_encode */
    DEFINITION_TAGS = 'g',      /* by its id: an item with a string for each tag */
    DEFINITION_STREAM = 's',    /* streams.h */
    DEFINITION_LAST_ID = 'i',   /* by the id 0: the highest id that was used, as be32 */
    DEFINITION_COUNT = 'c',     /* by the id 0: the number of tables that have a name, as be32 */
    DEFINITION_DELETIONS = 'd', /* by a hash of names: commands/dynamo/predecessors.h */
};

struct definition_name {
    uint8_t data[1 + TABLE_NAME_MAX];
    size_t size;
};

struct definition_name definition_of_id(enum definition_kind kind, uint32_t id);
struct definition_name definition_of_name(struct bytes table); /* REQUIRES: the name fits */

static inline struct bytes definition_bytes(const struct definition_name *name)
{
    return bytes_of(name->data, name->size);
}

/* These functions return no bytes, or the id 0, if there is no such definition. */
struct bytes definitions_find_by_id(const struct definitions *definitions,
                                    enum definition_kind kind, uint32_t id);
uint32_t definitions_find_table_id(const struct definitions *definitions, struct bytes table);
