/* The parts of the file, as the documentation of the RDB format describes them:
 *
 *   file     := magic version aux* library* database* 0xff crc64:le64
 *   aux      := 0xfa name value
 *   library  := 0xf5 code
 *   database := 0xfe number 0xfb keys expiring ([0xfc expire_ms:le64] format:u8 key value)* */
#include "ops/export/dump.h"

#include "base/codec/position.h"
#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "base/util/words.h"
#include "commands/lua/library.h"
#include "data/hash/hash.h"
#include "data/rdb/crc64.h"
#include "data/rdb/rdb.h"
#include "data/registry/types.h"
#include "ops/export/dump_value.h"
#include "ops/export/valkey_api.h"

enum {
    OPCODE_LIBRARY = 245,
    OPCODE_AUX = 250,
    OPCODE_COUNTS = 251,
    OPCODE_DATABASE = 254,
    OPCODE_END = 255,
    VERSION_PLAIN = 9, /* Redis 5.0 to 6.2 */
    ROW_COST = 32,     /* what a row counts towards a slice, besides its bytes */
    NAME_SHOWN_MAX = 100,
};

/* The phases follow in this order. */
enum phase {
    SURVEY_LIBRARIES,
    SURVEY_KEYS,
    SURVEY_FIELDS, /* returns to SURVEY_KEYS */
    WRITE_HEAD,
    WRITE_LIBRARIES,
    WRITE_KEYS,
    WRITE_END,
    ENDED,
};

struct dump {
    struct dump_options options;
    struct dataset *survey, *walk;
    enum phase phase;
    int database;
    bool has_database_head;
    struct dataset_key key; /* the current one */
    struct dump_value value;
    int version;
    uint64_t crc, key_count;
    size_t read_size;                       /* in this slice */
    struct buf error, requirement, warning; /* texts that end with a zero byte; empty: none */
};

struct dump *dump_new(struct row_source *const *sources, uint32_t shard_count,
                      const struct dump_options *options)
{
    struct dump *dump = mem_zero(sizeof(*dump));
    dump->options = *options;
    dump->survey = dataset_new(sources, shard_count, options->now_ms);
    dump->walk = dataset_new(sources, shard_count, options->now_ms);
    dump->version = VERSION_PLAIN;
    return dump;
}

void dump_free(struct dump *dump)
{
    if (dump == NULL)
        return;
    dump_value_fini(&dump->value);
    dataset_free(dump->survey);
    dataset_free(dump->walk);
    buf_free(&dump->error);
    buf_free(&dump->requirement);
    buf_free(&dump->warning);
    mem_free(dump);
}

/* ---- texts for the log ---- */

static void append_name(struct buf *text, struct bytes name)
{
    words_append_ascii(
        text, bytes_of(name.data, name.size < NAME_SHOWN_MAX ? name.size : NAME_SHOWN_MAX));
}

static void describe_key(const struct dump *dump, const char *problem, struct buf *text)
{
    buf_clear(text);
    buf_append_string(text, "the key ");
    append_name(text, dump->key.name);
    buf_printf(text, " in database %d %s", dump->database, problem);
    buf_append_u8(text, 0);
}

static void describe_library(struct bytes name, const char *problem, struct buf *text)
{
    buf_append_string(text, "the function library ");
    append_name(text, name);
    buf_printf(text, " %s", problem);
    buf_append_u8(text, 0);
}

/* Returns false. If the walk has not failed, the current key is the cause. */
static bool fail(struct dump *dump, const struct dataset *walk)
{
    if (dataset_error(walk) == NULL) {
        describe_key(dump, "has damaged rows", &dump->error);
        return false;
    }
    buf_append_string(&dump->error, dataset_error(walk));
    buf_append_u8(&dump->error, 0);
    return false;
}

/* ---- steps through the walks ---- */

static enum row_step next_library(struct dump *dump, struct dataset *walk,
                                  struct dataset_catalog_entry *entry, bool *is_library)
{
    enum row_step step = dataset_next_catalog_entry(walk, entry);
    *is_library = step == ROW_STEP_ROW && entry->kind == CATALOG_LIBRARY;
    dump->read_size += step == ROW_STEP_ROW ? entry->data.size : 0;
    return step;
}

static void begin_database(struct dump *dump, struct dataset *walk, int database)
{
    dump->database =
        dump->options.omits_keys ? DATABASE_MAX : dataset_next_database(walk, database);
    dump->has_database_head = false;
    if (dump->database < DATABASE_MAX)
        dataset_begin_database(walk, dump->database);
}

/* Reads the next key of any database into dump->key. */
static enum row_step next_key(struct dump *dump, struct dataset *walk)
{
    while (dump->database < DATABASE_MAX) {
        enum row_step step = dataset_next_key(walk, &dump->key);
        if (step == ROW_STEP_ROW)
            dump->read_size += dump->key.name.size + dump->key.row_value.size;
        if (step != ROW_STEP_END)
            return step;
        begin_database(dump, walk, dump->database + 1);
    }
    return dataset_error(walk) == NULL ? ROW_STEP_END : ROW_STEP_FAILED;
}

/* ---- the survey ---- */

static bool survey_library(struct dump *dump)
{
    struct dataset_catalog_entry entry;
    bool is_library;
    enum row_step step = next_library(dump, dump->survey, &entry, &is_library);
    if (is_library && dump->version == VERSION_PLAIN) {
        dump->version = RDB_VERSION_WRITTEN;
        describe_library(entry.name, "needs Redis 7.0 or later", &dump->requirement);
    }
    if (is_library && !dump->options.is_for_valkey && dump->warning.size == 0 &&
        valkey_api_is_used(script_read_library_code(entry.data)))
        describe_library(entry.name,
                         "seems to use `server.` instead of `redis.`, so Redis may refuse the file",
                         &dump->warning);
    if (step == ROW_STEP_END) {
        begin_database(dump, dump->survey, 0);
        dump->phase = SURVEY_KEYS;
    }
    return step != ROW_STEP_FAILED || fail(dump, dump->survey);
}

/* No data needs a higher version, so the survey ends. */
static bool require_field_ttl(struct dump *dump)
{
    if (dump->options.rejects_field_ttl) {
        describe_key(dump, "has a field with a TTL, which needs Redis 7.4 or Valkey 9",
                     &dump->error);
        return false;
    }
    bool is_for_valkey = dump->options.is_for_valkey;
    describe_key(dump,
                 is_for_valkey ? "has a field with a TTL, which needs Valkey 9 or later"
                               : "has a field with a TTL, which needs Redis 7.4 or later",
                 &dump->requirement);
    dump->version = is_for_valkey ? RDB_VERSION_VALKEY : RDB_VERSION_DUE;
    dump->phase = WRITE_HEAD;
    return true;
}

/* A head may have a due time although its last TTL was removed, so the fields decide. */
static bool survey_hash(struct dump *dump)
{
    const struct head *head = &dump->key.head;
    struct type_env env = type_env_default(0);
    struct value *hash = value_decode(head->type, head->object_id, head->inlined, &env);
    if (hash == NULL)
        return fail(dump, dump->survey);
    bool has_due_time = value_earliest_expiry_ms(hash) != 0;
    value_free(hash);
    if (has_due_time && head->object_id == 0)
        return require_field_ttl(dump);
    if (has_due_time)
        dump->phase = SURVEY_FIELDS;
    return true;
}

static bool survey_field(struct dump *dump)
{
    struct bytes element, row;
    struct hash_item item;
    enum row_step step = dataset_next_element(dump->survey, &element, &row);
    if (step == ROW_STEP_END) {
        dump->phase = SURVEY_KEYS;
        return true;
    }
    if (step == ROW_STEP_FAILED || !hash_decode_row(element, row, &item))
        return fail(dump, dump->survey);
    dump->read_size += element.size + row.size;
    return item.expire_ms == 0 || require_field_ttl(dump);
}

static bool survey_key(struct dump *dump)
{
    enum row_step step = next_key(dump, dump->survey);
    if (step == ROW_STEP_FAILED)
        return fail(dump, dump->survey);
    if (step == ROW_STEP_END) {
        dump->phase = WRITE_HEAD;
        return true;
    }
    if (dump->key.head.type == TYPE_STREAM && dump->version == VERSION_PLAIN) {
        dump->version = RDB_VERSION_WRITTEN;
        describe_key(dump, "is a stream, which needs Redis 7.0 or later", &dump->requirement);
    }
    return dump->key.head.type != TYPE_HASH || survey_hash(dump);
}

/* ---- the file ---- */

static void put_aux(const char *name, struct bytes value, struct buf *out)
{
    buf_append_u8(out, OPCODE_AUX);
    rdb_put_string(out, bytes_of_string(name));
    rdb_put_string(out, value);
}

static void put_aux_number(const char *name, uint64_t number, struct buf *out)
{
    char digits[NUMBER_INTEGER_SIZE_MAX];
    put_aux(name, bytes_of(digits, number_format_i64(digits, (int64_t)number)), out);
}

static void put_position(const struct dump_options *options, struct buf *out)
{
    struct buf text = {0};
    stream_position_append(&text,
                           (struct stream_position){options->position_us, options->cluster_id});
    put_aux("quoin-position", buf_bytes(&text), out);
    buf_free(&text);
}

static bool write_head(struct dump *dump, struct buf *out)
{
    struct rdb_style style = {.compresses = dump->options.compresses,
                              .field_ttl = RDB_FIELD_TTL_UNUSED};
    if (dump->version >= RDB_VERSION_DUE)
        style.field_ttl = dump->options.is_for_valkey ? RDB_FIELD_TTL_VALKEY : RDB_FIELD_TTL_REDIS;
    dump_value_init(&dump->value, &style);
    dataset_free(dump->survey);
    dump->survey = NULL;
    if (dump->version == RDB_VERSION_VALKEY)
        buf_printf(out, "VALKEY%03d", dump->version);
    else
        buf_printf(out, "REDIS%04d", dump->version);
    if (dump->options.origin != NULL)
        put_aux("quoin-origin", bytes_of_string(dump->options.origin), out);
    put_position(&dump->options, out);
    put_aux_number("ctime", dump->options.created_us / 1000000, out);
    dump->phase = WRITE_LIBRARIES;
    return true;
}

static bool write_library(struct dump *dump, struct buf *out)
{
    struct dataset_catalog_entry entry;
    bool is_library;
    enum row_step step = next_library(dump, dump->walk, &entry, &is_library);
    if (is_library) {
        buf_append_u8(out, OPCODE_LIBRARY);
        rdb_put_string(out, script_read_library_code(entry.data));
    }
    if (step == ROW_STEP_END) {
        begin_database(dump, dump->walk, 0);
        dump->phase = WRITE_KEYS;
    }
    return step != ROW_STEP_FAILED || fail(dump, dump->walk);
}

/* The counts only let the reader allocate its tables, so they may include expired keys. */
static bool write_database_head(struct dump *dump, struct buf *out)
{
    struct dataset_counts counts;
    if (!dataset_read_counts(dump->walk, dump->database, &counts))
        return false;
    buf_append_u8(out, OPCODE_DATABASE);
    rdb_put_size(out, (uint64_t)dump->database);
    buf_append_u8(out, OPCODE_COUNTS);
    rdb_put_size(out, counts.keys);
    rdb_put_size(out, counts.expiring);
    dump->has_database_head = true;
    return true;
}

static bool write_key(struct dump *dump, struct buf *out)
{
    if (dump->value.state != DUMP_VALUE_NONE)
        return dump_value_continue(&dump->value, dump->walk, out, &dump->read_size);
    enum row_step step = next_key(dump, dump->walk);
    if (step == ROW_STEP_END)
        dump->phase = WRITE_END;
    if (step != ROW_STEP_ROW)
        return step == ROW_STEP_END;
    dump->key_count++;
    return (dump->has_database_head || write_database_head(dump, out)) &&
           dump_value_begin(&dump->value, &dump->key, out);
}

/* Reads about one row. Returns false after an error. */
static bool take_step(struct dump *dump, struct buf *out)
{
    switch (dump->phase) {
    case SURVEY_LIBRARIES:
        return survey_library(dump);
    case SURVEY_KEYS:
        return survey_key(dump);
    case SURVEY_FIELDS:
        return survey_field(dump);
    case WRITE_HEAD:
        return write_head(dump, out);
    case WRITE_LIBRARIES:
        return write_library(dump, out);
    case WRITE_KEYS:
        return write_key(dump, out) || fail(dump, dump->walk);
    case WRITE_END:
        buf_append_u8(out, OPCODE_END);
        dump->phase = ENDED;
        return true;
    case ENDED:
        break;
    }
    UNREACHABLE();
}

enum dump_step dump_next(struct dump *dump, struct buf *out)
{
    ASSERT(dump->phase != ENDED && dump->error.size == 0);
    size_t begin = out->size;
    for (dump->read_size = 0; dump->read_size < DUMP_SLICE_SIZE && dump->phase != ENDED;
         dump->read_size += ROW_COST) {
        if (!take_step(dump, out))
            return DUMP_FAILED;
    }
    if (!dump->options.omits_checksum && out->size > begin)
        dump->crc = rdb_crc64_update(dump->crc, bytes_of(out->data + begin, out->size - begin));
    if (dump->phase != ENDED)
        return DUMP_MORE;
    put_le64(buf_extend(out, 8), dump->crc);
    return DUMP_DONE;
}

const char *dump_error(const struct dump *dump)
{
    ASSERT(dump->error.size > 0);
    return (const char *)dump->error.data;
}

uint64_t dump_key_count(const struct dump *dump)
{
    return dump->key_count;
}

const char *dump_requirement(const struct dump *dump)
{
    return dump->requirement.size == 0 ? NULL : (const char *)dump->requirement.data;
}

const char *dump_warning(const struct dump *dump)
{
    return dump->warning.size == 0 ? NULL : (const char *)dump->warning.data;
}
