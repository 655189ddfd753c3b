/* An index of the newest catalog entries of scripts, which on the leader of shard 0 include changes
 * that are not applied yet. The index has the sizes and the order for the limits. */
#include "exec/catalog/stored_scripts.h"

#include "base/codec/fields.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "exec/catalog/edit.h"
#include "exec/catalog/owner.h"
#include "exec/catalog/writer.h"

/* Describes a script in the newest catalog entries. Only the catalog entry has its text. */
struct stored_script {
    struct hash_node by_sha;
    struct list link; /* in scripts->evaluated if only EVAL has stored the script, else in loaded */
    char sha[SCRIPT_SHA_SIZE];
    bool is_loaded;
    uint64_t index; /* the log entry that has stored the script */
    size_t size;
};

struct stored_scripts {
    struct catalog *catalog;
    struct catalog_writer *writer;
    struct script_engine *engine;
    struct hash_index by_sha;
    struct list evaluated; /* ordered by index */
    struct list loaded;    /* the scripts of SCRIPT LOAD */
    uint64_t evaluated_count;
    size_t evaluated_size, loaded_size;
    uint64_t flushes;     /* number of SCRIPT FLUSH commands in the applied catalog entries */
    uint64_t flush_write; /* number of the last catalog write of this node for SCRIPT FLUSH */
};

#define FLUSHES_NAME BYTES_LITERAL("")

/* ---- the index ---- */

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

static uint64_t hash_sha(const char *sha)
{
    return hash_bytes(bytes_of(sha, SCRIPT_SHA_SIZE), 0);
}

static struct stored_script *find_script(const struct stored_scripts *scripts, const char *sha)
{
    struct hash_node *node = hash_index_find(&scripts->by_sha, hash_sha(sha));
    for (; node != NULL; node = hash_index_find_next(&scripts->by_sha, node)) {
        struct stored_script *script = CONTAINER_OF(node, struct stored_script, by_sha);
        if (memcmp(script->sha, sha, SCRIPT_SHA_SIZE) == 0)
            return script;
    }
    return NULL;
}

/* The data of a catalog entry: is_loaded:u8 index:le64 text. It may come from a damaged disk. */
struct content {
    bool is_loaded;
    uint64_t index;
    struct bytes text;
};

static bool parse_entry(struct bytes data, struct content *content)
{
    struct fields fields = fields_of(data);
    content->is_loaded = read_u8(&fields) != 0;
    content->index = read_u64(&fields);
    content->text = fields.rest;
    return !fields.is_short;
}

/* ---- following the catalog entries ---- */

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
    hash_index_add(&scripts->by_sha, &script->by_sha, hash_sha(sha));
    if (!script->is_loaded) {
        add_to_evaluated_scripts(scripts, script);
        return;
    }
    list_push_back(&scripts->loaded, &script->link);
    script->size += CATALOG_OVERHEAD;
    scripts->loaded_size += script->size;
}

/* Adds, replaces or removes a script to match its newest catalog entry. */
static void update_script(struct stored_scripts *scripts, struct bytes name)
{
    struct bytes data;
    struct content content;
    if (name.size != SCRIPT_SHA_SIZE)
        return;
    const char *sha = (const char *)name.data;
    struct stored_script *old = find_script(scripts, sha);
    bool exists =
        catalog_find(scripts->catalog, CATALOG_SCRIPT, name, &data) && parse_entry(data, &content);
    if (exists && old != NULL && old->index == content.index && old->is_loaded == content.is_loaded)
        return;
    if (old != NULL)
        remove_script(scripts, old);
    if (exists)
        add_script(scripts, sha, &content);
    ASSERT(exists == (find_script(scripts, sha) != NULL));
}

void stored_scripts_reload(struct stored_scripts *scripts)
{
    const struct catalog_entry *entry = NULL;
    remove_all_scripts(scripts);
    while ((entry = catalog_next(scripts->catalog, CATALOG_SCRIPT, entry)) != NULL)
        update_script(scripts, buf_bytes(&entry->name));
}

static void apply_script(void *context, const struct catalog_entry *entry)
{
    update_script(context, buf_bytes(&entry->name));
}

static uint64_t parse_flush_count(struct bytes data)
{
    return data.size == sizeof(uint64_t) ? get_le64(data.data) : 0;
}

/* SCRIPT FLUSH also removes the compiled scripts. Those that were stored after it are compiled
 * again from their catalog entries. */
static void apply_flushes(void *context, const struct catalog_entry *entry)
{
    struct stored_scripts *scripts = context;
    uint64_t flushes = parse_flush_count(buf_bytes(&entry->data));
    if (!entry->exists || flushes == scripts->flushes)
        return;
    scripts->flushes = flushes;
    script_remove_all(scripts->engine);
}

struct stored_scripts *stored_scripts_new(struct catalog_owner *owner, struct catalog *catalog,
                                          struct script_engine *engine)
{
    struct stored_scripts *scripts = mem_zero(sizeof(*scripts));
    scripts->catalog = catalog;
    scripts->writer = catalog_owner_writer(owner);
    scripts->engine = engine;
    list_init(&scripts->evaluated);
    list_init(&scripts->loaded);
    catalog_owner_set_handler(owner, CATALOG_SCRIPT,
                              (struct catalog_handler){.apply = apply_script, .context = scripts});
    catalog_owner_set_handler(owner, CATALOG_SCRIPT_FLUSHES,
                              (struct catalog_handler){.apply = apply_flushes, .context = scripts});
    return scripts;
}

void stored_scripts_free(struct stored_scripts *scripts)
{
    if (scripts == NULL)
        return;
    remove_all_scripts(scripts);
    hash_index_fini(&scripts->by_sha);
    mem_free(scripts);
}

/* ---- finding scripts ---- */

static uint64_t count_pending_flushes(const struct stored_scripts *scripts)
{
    return catalog_writer_count(scripts->writer, CATALOG_CHANGE_FLUSH_SCRIPTS);
}

static bool find_applied(const struct stored_scripts *scripts, struct bytes sha,
                         struct content *content)
{
    char lower[SCRIPT_SHA_SIZE];
    struct bytes data;
    return count_pending_flushes(scripts) == 0 && script_copy_sha(sha, lower) &&
           catalog_find_applied(scripts->catalog, CATALOG_SCRIPT, bytes_of(lower, sizeof(lower)),
                                &data) &&
           parse_entry(data, content);
}

/* Finds the text in a pending write that no SCRIPT FLUSH of this node follows. */
static bool find_pending(const struct stored_scripts *scripts, struct bytes sha, struct bytes *text)
{
    char lower[SCRIPT_SHA_SIZE];
    if (!script_copy_sha(sha, lower))
        return false;
    const struct catalog_write *write =
        catalog_writer_find(scripts->writer, bytes_of(lower, sizeof(lower)), scripts->flush_write);
    if (write == NULL)
        return false;
    size_t from = write->change == CATALOG_CHANGE_EVAL_SCRIPT ? sizeof(uint64_t) : 0;
    *text = write->argument.size == from
                ? BYTES_LITERAL("")
                : bytes_of(write->argument.data + from, write->argument.size - from);
    return true;
}

const struct script *stored_scripts_find(struct stored_scripts *scripts, struct bytes sha)
{
    struct content content;
    struct buf error = {0};
    const struct script *script = script_find(scripts->engine, sha);
    if (script != NULL ||
        !(find_applied(scripts, sha, &content) || find_pending(scripts, sha, &content.text)))
        return script;
    script = script_find_or_compile(scripts->engine, content.text, &error);
    buf_free(&error);
    /* The catalog entry may be damaged. */
    return script != NULL && bytes_equal_nocase(bytes_of_string(script_sha(script)), sha) ? script
                                                                                          : NULL;
}

bool stored_scripts_is_applied(const struct stored_scripts *scripts, struct bytes sha)
{
    struct content content;
    return find_applied(scripts, sha, &content);
}

bool stored_scripts_exists(const struct stored_scripts *scripts, struct bytes sha)
{
    struct bytes text;
    return stored_scripts_is_applied(scripts, sha) || find_pending(scripts, sha, &text);
}

bool stored_scripts_is_loaded(const struct stored_scripts *scripts, struct bytes sha)
{
    struct content content;
    return find_applied(scripts, sha, &content) && content.is_loaded;
}

uint64_t stored_scripts_count(const struct stored_scripts *scripts)
{
    return scripts->by_sha.count;
}

/* ---- submitting writes ---- */

/* Nobody waits for this write, so a later SCRIPT FLUSH through another node may overtake it. The
 * write contains the number of SCRIPT FLUSH commands before it, so that the leader notices this. */
void stored_scripts_submit_evaluated(struct stored_scripts *scripts, const struct script *script)
{
    uint64_t pending_flushes = count_pending_flushes(scripts);
    if (pending_flushes == 0 && find_script(scripts, script_sha(script)) != NULL)
        return;
    struct bytes sha = bytes_of(script_sha(script), SCRIPT_SHA_SIZE), text = script_text(script);
    struct bytes ignored;
    if (text.size > STORED_EVAL_TEXT_MAX || find_pending(scripts, sha, &ignored))
        return;
    struct buf argument = {0};
    put_u64(&argument, scripts->flushes + pending_flushes);
    buf_append(&argument, text);
    catalog_write_release(catalog_writer_submit(scripts->writer, CATALOG_CHANGE_EVAL_SCRIPT, sha,
                                                buf_bytes(&argument), NULL));
    buf_free(&argument);
}

struct catalog_write *stored_scripts_submit_loaded(struct stored_scripts *scripts,
                                                   const struct script *script,
                                                   const struct catalog_author *author)
{
    return catalog_writer_submit(scripts->writer, CATALOG_CHANGE_LOAD_SCRIPT,
                                 bytes_of(script_sha(script), SCRIPT_SHA_SIZE), script_text(script),
                                 author);
}

/* The compiled scripts are removed at once, for the next commands of a transaction. */
struct catalog_write *stored_scripts_submit_flush(struct stored_scripts *scripts,
                                                  const struct catalog_author *author)
{
    struct catalog_write *write =
        catalog_writer_submit(scripts->writer, CATALOG_CHANGE_FLUSH_SCRIPTS, bytes_of(NULL, 0),
                              bytes_of(NULL, 0), author);
    if (write == NULL)
        return NULL;
    scripts->flush_write = write->number;
    script_remove_all(scripts->engine);
    return write;
}

/* ---- the leader of shard 0 ---- */

static uint64_t find_newest_flush_count(const struct stored_scripts *scripts)
{
    struct bytes data = {0};
    (void)catalog_find(scripts->catalog, CATALOG_SCRIPT_FLUSHES, FLUSHES_NAME, &data);
    return parse_flush_count(data);
}

static void compute_sha(struct bytes text, char out[static SCRIPT_SHA_SIZE])
{
    struct buf sha = {0};
    script_append_sha(&sha, text);
    memcpy(out, sha.data, SCRIPT_SHA_SIZE);
    buf_free(&sha);
}

static void write_script(struct stored_scripts *scripts, struct catalog_edit *edit, const char *sha,
                         struct bytes text, bool is_loaded)
{
    struct bytes name = bytes_of(sha, SCRIPT_SHA_SIZE);
    struct buf data = {0};
    put_u8(&data, is_loaded);
    put_u64(&data, edit->index);
    buf_append(&data, text);
    catalog_edit_put(edit, CATALOG_SCRIPT, name, buf_bytes(&data));
    buf_free(&data);
    update_script(scripts, name);
}

static void delete_oldest_script(struct stored_scripts *scripts, struct catalog_edit *edit)
{
    struct stored_script *oldest =
        CONTAINER_OF(scripts->evaluated.next, struct stored_script, link);
    catalog_edit_delete(edit, CATALOG_SCRIPT, bytes_of(oldest->sha, SCRIPT_SHA_SIZE));
    remove_script(scripts, oldest);
}

bool stored_scripts_write_evaluated(struct stored_scripts *scripts, struct catalog_edit *edit,
                                    struct bytes argument)
{
    char sha[SCRIPT_SHA_SIZE];
    struct fields fields = fields_of(argument);
    uint64_t flushes = read_u64(&fields);
    if (fields.is_short || fields.rest.size > STORED_EVAL_TEXT_MAX)
        return false;
    compute_sha(fields.rest, sha);
    if (flushes < find_newest_flush_count(scripts) || find_script(scripts, sha) != NULL)
        return true;
    write_script(scripts, edit, sha, fields.rest, false);
    while (scripts->evaluated_count > STORED_EVAL_MAX ||
           scripts->evaluated_size > STORED_EVAL_SIZE_MAX)
        delete_oldest_script(scripts, edit);
    return true;
}

/* A script that is loaded already is written again. Its entry may not be applied on all nodes yet,
 * and the reply waits only for the entry of its own write. */
const char *stored_scripts_write_loaded(struct stored_scripts *scripts, struct catalog_edit *edit,
                                        struct bytes text)
{
    char sha[SCRIPT_SHA_SIZE];
    compute_sha(text, sha);
    const struct stored_script *old = find_script(scripts, sha);
    size_t size = text.size + CATALOG_OVERHEAD;
    if (size > edit->size_max)
        return "ERR the script is larger than entry-max";
    if ((old == NULL || !old->is_loaded) && scripts->loaded_size + size > STORED_LOAD_SIZE_MAX)
        return "ERR the scripts of SCRIPT LOAD are too large; delete them with SCRIPT FLUSH";
    write_script(scripts, edit, sha, text, true);
    return NULL;
}

void stored_scripts_write_flush(struct stored_scripts *scripts, struct catalog_edit *edit)
{
    const struct catalog_entry *entry, *next = catalog_next(scripts->catalog, CATALOG_SCRIPT, NULL);
    uint8_t flushes[sizeof(uint64_t)];
    put_le64(flushes, find_newest_flush_count(scripts) + 1);
    while ((entry = next) != NULL) {
        next = catalog_next(scripts->catalog, CATALOG_SCRIPT, entry);
        catalog_edit_delete(edit, CATALOG_SCRIPT, buf_bytes(&entry->name));
    }
    catalog_edit_put(edit, CATALOG_SCRIPT_FLUSHES, FLUSHES_NAME,
                     bytes_of(flushes, sizeof(flushes)));
    remove_all_scripts(scripts);
}
