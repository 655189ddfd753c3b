#include "exec/records/stored_scripts.h"

#include "base/hash.h"
#include "base/mem.h"
#include "codec/fields.h"
#include "keyspace/records.h"

/* Describes a script in the newest records. Only the record has its text. */
struct stored_script {
    struct hash_node by_sha;
    struct list link; /* in scripts->evaluated if only EVAL has stored the script, else in loaded */
    char sha[SCRIPT_SHA_SIZE];
    bool is_loaded;
    uint64_t index; /* the log entry that has stored the script */
    size_t size;
};

struct stored_scripts {
    struct hash_index by_sha;
    struct list evaluated; /* ordered by index */
    struct list loaded;    /* the scripts of SCRIPT LOAD */
    uint64_t evaluated_count;
    size_t evaluated_size, loaded_size;
    uint64_t flushes; /* number of SCRIPT FLUSH commands in the applied records */
};

#define FLUSHES_NAME BYTES_LITERAL("")

struct stored_scripts *stored_scripts_new(void)
{
    struct stored_scripts *scripts = mem_zero(sizeof(*scripts));
    list_init(&scripts->evaluated);
    list_init(&scripts->loaded);
    return scripts;
}

static void remove_script(struct stored_scripts *scripts, struct stored_script *script)
{
    hash_index_remove(&scripts->by_sha, &script->by_sha);
    list_remove(&script->link);
    if (script->is_loaded) {
        ASSERT(scripts->loaded_size >= script->size);
        scripts->loaded_size -= script->size;
    } else {
        ASSERT(scripts->evaluated_count > 0 && scripts->evaluated_size >= script->size);
        scripts->evaluated_size -= script->size;
        scripts->evaluated_count--;
    }
    mem_free(script);
}

/* Removes the scripts of one list. */
static void remove_scripts(struct stored_scripts *scripts, struct list *list)
{
    while (!list_is_empty(list))
        remove_script(scripts, CONTAINER_OF(list->next, struct stored_script, link));
}

/* The lists are used because a loop over the hash table would begin with all empty buckets again
 * after each removal. */
static void remove_all_scripts(struct stored_scripts *scripts)
{
    remove_scripts(scripts, &scripts->evaluated);
    remove_scripts(scripts, &scripts->loaded);
    ASSERT(scripts->by_sha.count == 0);
    ASSERT(scripts->evaluated_count == 0 && scripts->evaluated_size == 0);
    ASSERT(scripts->loaded_size == 0);
}

void stored_scripts_free(struct stored_scripts *scripts)
{
    if (scripts == NULL)
        return;
    remove_all_scripts(scripts);
    hash_index_fini(&scripts->by_sha);
    mem_free(scripts);
}

/* ---- finding ---- */

uint64_t stored_scripts_hash_sha(const char *sha)
{
    return hash_bytes(bytes_of(sha, SCRIPT_SHA_SIZE), 0);
}

static struct stored_script *find_script(const struct stored_scripts *scripts, const char *sha)
{
    struct hash_node *node = hash_index_find(&scripts->by_sha, stored_scripts_hash_sha(sha));
    for (; node != NULL; node = hash_index_find_next(&scripts->by_sha, node)) {
        struct stored_script *script = CONTAINER_OF(node, struct stored_script, by_sha);
        if (memcmp(script->sha, sha, SCRIPT_SHA_SIZE) == 0)
            return script;
    }
    return NULL;
}

bool exec_newest_records_have_script(const struct exec *exec, const char *sha, bool is_loaded)
{
    const struct stored_script *script = find_script(exec->stored_scripts, sha);
    return script != NULL && (script->is_loaded || !is_loaded);
}

size_t exec_newest_loaded_scripts_size(const struct exec *exec)
{
    return exec->stored_scripts->loaded_size;
}

uint64_t exec_stored_script_count(const struct exec *exec)
{
    return exec->stored_scripts->by_sha.count;
}

uint64_t exec_newest_script_flush_count(const struct exec *exec)
{
    struct bytes data;
    bool is_found = records_find(exec_records(exec), RECORD_SCRIPT_FLUSHES, FLUSHES_NAME, &data);
    return is_found && data.size == sizeof(uint64_t) ? get_le64(data.data) : 0;
}

uint64_t exec_applied_script_flush_count(const struct exec *exec)
{
    return exec->stored_scripts->flushes;
}

/* The data of a record: is_loaded:u8 index:le64 text. It may come from a damaged disk. */
struct content {
    bool is_loaded;
    uint64_t index;
    struct bytes text;
};

static bool parse_record(struct bytes data, struct content *content)
{
    struct fields fields = fields_of(data);
    content->is_loaded = read_u8(&fields) != 0;
    content->index = read_u64(&fields);
    content->text = fields.rest;
    return !fields.is_short;
}

bool exec_find_applied_script(const struct exec *exec, const char *sha, bool is_loaded,
                              struct bytes *text)
{
    struct bytes data;
    struct content content;
    if (!records_find_applied(exec_records(exec), RECORD_SCRIPT, bytes_of(sha, SCRIPT_SHA_SIZE),
                              &data) ||
        !parse_record(data, &content))
        return false;
    *text = content.text;
    return content.is_loaded || !is_loaded;
}

/* ---- following the records ---- */

/* Inserts the script into the list, which is ordered by log index. A new script belongs at the end.
 * After a restart, the scripts are added in another order. */
static void add_to_evaluated_scripts(struct stored_scripts *scripts, struct stored_script *script)
{
    ASSERT(!script->is_loaded && list_is_empty(&script->link));
    struct list *before = scripts->evaluated.prev;
    while (before != &scripts->evaluated &&
           CONTAINER_OF(before, struct stored_script, link)->index > script->index)
        before = before->prev;
    list_push_front(before, &script->link);
    scripts->evaluated_size += script->size;
    scripts->evaluated_count++;
    ASSERT(scripts->evaluated_count <= scripts->by_sha.count);
}

static void add_script(struct stored_scripts *scripts, const char *sha,
                       const struct content *content)
{
    ASSERT(find_script(scripts, sha) == NULL);
    struct stored_script *script = mem_zero(sizeof(*script));
    memcpy(script->sha, sha, SCRIPT_SHA_SIZE);
    script->is_loaded = content->is_loaded;
    script->index = content->index;
    script->size = content->text.size;
    list_init(&script->link);
    hash_index_add(&scripts->by_sha, &script->by_sha, stored_scripts_hash_sha(sha));
    if (!script->is_loaded) {
        add_to_evaluated_scripts(scripts, script);
        return;
    }
    list_push_back(&scripts->loaded, &script->link);
    script->size += STORED_SCRIPT_OVERHEAD;
    scripts->loaded_size += script->size;
}

/* Adds, replaces or removes a script to match its newest record. */
static void update_script(struct exec *exec, struct bytes name)
{
    struct stored_scripts *scripts = exec->stored_scripts;
    struct bytes data;
    struct content content;
    if (name.size != SCRIPT_SHA_SIZE)
        return;
    const char *sha = (const char *)name.data;
    struct stored_script *old = find_script(scripts, sha);
    bool exists = records_find(exec_records(exec), RECORD_SCRIPT, name, &data) &&
                  parse_record(data, &content);
    if (exists && old != NULL && old->index == content.index && old->is_loaded == content.is_loaded)
        return;
    if (old != NULL)
        remove_script(scripts, old);
    if (exists)
        add_script(scripts, sha, &content);
    ASSERT(exists == (find_script(scripts, sha) != NULL));
}

void exec_reload_stored_scripts(struct exec *exec)
{
    const struct record *record = NULL;
    remove_all_scripts(exec->stored_scripts);
    while ((record = records_next(exec_records(exec), RECORD_SCRIPT, record)) != NULL)
        update_script(exec, buf_bytes(&record->name));
}

/* SCRIPT FLUSH also removes the compiled scripts. Those that were stored after it are compiled
 * again from their records. */
static void apply_flushes(struct exec *exec, struct bytes data)
{
    uint64_t flushes = data.size == sizeof(uint64_t) ? get_le64(data.data) : 0;
    if (flushes == exec->stored_scripts->flushes)
        return;
    exec->stored_scripts->flushes = flushes;
    script_remove_all(exec->scripts);
}

void exec_apply_script_record(struct exec *exec, const struct record *record)
{
    if (record_kind(record) == RECORD_SCRIPT)
        update_script(exec, buf_bytes(&record->name));
    else if (record_kind(record) == RECORD_SCRIPT_FLUSHES && record->exists)
        apply_flushes(exec, buf_bytes(&record->data));
}

/* ---- the leader of the first shard ---- */

static void write_record(struct exec_shard *es, enum record_kind kind, struct bytes name,
                         struct bytes data)
{
    ASSERT(es->id == 0 && es->hot->is_open && exec_leads(es));
    records_put(es->hot->records, es->hot->open_index, kind, name, data);
    hot_add_open_size(es->hot, name.size + data.size + STORED_SCRIPT_OVERHEAD);
}

static void delete_script(struct exec_shard *es, const char *sha)
{
    ASSERT(es->id == 0 && es->hot->is_open);
    struct bytes name = bytes_of(sha, SCRIPT_SHA_SIZE);
    records_delete(es->hot->records, es->hot->open_index, RECORD_SCRIPT, name);
    hot_add_open_size(es->hot, STORED_SCRIPT_OVERHEAD);
    update_script(es->exec, name);
    ASSERT(!exec_newest_records_have_script(es->exec, sha,
                                            false)); /* exec_write_script relies on this. */
}

void exec_write_script(struct exec_shard *es, const char *sha, struct bytes text, bool is_loaded)
{
    ASSERT(es->id == 0 && es->hot->is_open); /* The record contains the index of the entry. */
    const struct stored_scripts *scripts = es->exec->stored_scripts;
    struct bytes name = bytes_of(sha, SCRIPT_SHA_SIZE);
    struct buf data = {0};
    if (exec_newest_records_have_script(es->exec, sha, is_loaded))
        return;
    put_u8(&data, is_loaded);
    put_u64(&data, es->hot->open_index);
    buf_append(&data, text);
    write_record(es, RECORD_SCRIPT, name, buf_bytes(&data));
    buf_free(&data);
    update_script(es->exec, name);
    /* Otherwise each turn would write the script again. */
    ASSERT(exec_newest_records_have_script(es->exec, sha, is_loaded));
    while (scripts->evaluated_count > STORED_EVAL_MAX ||
           scripts->evaluated_size > STORED_EVAL_SIZE_MAX) {
        char oldest[SCRIPT_SHA_SIZE];
        ASSERT(!list_is_empty(&scripts->evaluated));
        memcpy(oldest, CONTAINER_OF(scripts->evaluated.next, struct stored_script, link)->sha,
               sizeof(oldest));
        delete_script(es, oldest);
    }
}

void exec_write_script_flush(struct exec_shard *es)
{
    ASSERT(es->id == 0 && es->hot->is_open);
    const struct records *records = es->hot->records;
    const struct record *record = NULL, *next = records_next(records, RECORD_SCRIPT, NULL);
    uint8_t flushes[sizeof(uint64_t)];
    put_le64(flushes, exec_newest_script_flush_count(es->exec) + 1);
    while ((record = next) != NULL) {
        next = records_next(records, RECORD_SCRIPT, record);
        records_delete(es->hot->records, es->hot->open_index, RECORD_SCRIPT,
                       buf_bytes(&record->name));
        hot_add_open_size(es->hot, STORED_SCRIPT_OVERHEAD);
    }
    write_record(es, RECORD_SCRIPT_FLUSHES, FLUSHES_NAME, bytes_of(flushes, sizeof(flushes)));
    exec_reload_stored_scripts(es->exec);
    ASSERT(exec_stored_script_count(es->exec) == 0);
}
