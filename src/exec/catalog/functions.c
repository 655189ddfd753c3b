#include "exec/catalog/functions.h"

#include <ctype.h>

#include "base/util/hash.h"
#include "base/util/mem.h"

struct library {
    struct hash_node by_name;
    struct list link; /* functions->libraries */
    struct list functions;
    struct buf name, data; /* copied from the catalog entry of the library */
    struct script_library *code;
    bool is_current;
};

struct functions {
    const struct catalog *catalog;
    struct script_engine *engine;
    struct list libraries;
    struct hash_index libraries_by_name, by_name;
    /* Version of the catalog entries from which the libraries were last updated. */
    uint64_t version;
    enum catalog_view view; /* of the last update */
    bool have_newer;        /* The views differed then. */
};

static uint64_t hash_name(struct bytes name)
{
    return hash_bytes(name, 0);
}

/* As in Redis, the names of functions have no case, but those of libraries do. */
static uint64_t hash_ignoring_case(struct bytes name)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < name.size; i++)
        hash = (hash ^ (uint8_t)tolower(name.data[i])) * UINT64_C(0x100000001b3);
    return hash;
}

static void remove_library(struct functions *functions, struct library *library)
{
    while (!list_is_empty(&library->functions)) {
        struct function *function = CONTAINER_OF(library->functions.next, struct function, link);
        ASSERT(function->library == library);
        hash_index_remove(&functions->by_name, &function->by_name);
        list_remove(&function->link);
        mem_free(function);
    }
    hash_index_remove(&functions->libraries_by_name, &library->by_name);
    list_remove(&library->link);
    script_library_free(library->code);
    buf_free(&library->name);
    buf_free(&library->data);
    mem_free(library);
}

static void add_library(struct functions *functions, struct bytes name, struct bytes data)
{
    struct library *library = mem_zero(sizeof(*library));
    struct script_function described;
    list_init(&library->link);
    list_init(&library->functions);
    buf_append(&library->name, name);
    buf_append(&library->data, data);
    library->code =
        script_library_new(functions->engine, script_read_library_code(buf_bytes(&library->data)));
    list_push_back(&functions->libraries, &library->link);
    hash_index_add(&functions->libraries_by_name, &library->by_name, hash_name(name));
    struct script_library_reader reader = script_read_library(buf_bytes(&library->data));
    while (script_read_next_function(&reader, &described)) {
        struct function *function = mem_zero(sizeof(*function));
        function->library = library;
        function->name = described.name;
        function->flags = described.flags;
        list_init(&function->link);
        list_push_back(&library->functions, &function->link);
        hash_index_add(&functions->by_name, &function->by_name, hash_ignoring_case(described.name));
    }
}

static struct library *find_library(const struct functions *functions, struct bytes name)
{
    struct hash_node *node = hash_index_find(&functions->libraries_by_name, hash_name(name));
    for (; node != NULL; node = hash_index_find_next(&functions->libraries_by_name, node)) {
        struct library *library = CONTAINER_OF(node, struct library, by_name);
        if (bytes_equal(buf_bytes(&library->name), name))
            return library;
    }
    return NULL;
}

static void remove_old_libraries(struct functions *functions)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &functions->libraries) {
        struct library *library = CONTAINER_OF(at, struct library, link);
        if (!library->is_current)
            remove_library(functions, library);
        else
            library->is_current = false; /* The next update sets it again. */
    }
}

static const struct catalog_entry *next_library(const struct functions *functions,
                                                const struct catalog_entry *entry)
{
    return catalog_next_in_view(functions->catalog, functions->view, CATALOG_LIBRARY, entry);
}

/* Removes the libraries whose catalog entries have changed or were deleted, and adds the new ones.
 */
static void update_libraries(void *context)
{
    struct functions *functions = context;
    const struct catalog_entry *entry = NULL;
    functions->version = catalog_library_version(functions->catalog);
    functions->have_newer = catalog_unapplied_index(functions->catalog, CATALOG_LIBRARY) != 0;
    while ((entry = next_library(functions, entry)) != NULL) {
        struct library *library = find_library(functions, buf_bytes(&entry->name));
        if (library != NULL)
            library->is_current = bytes_equal(buf_bytes(&library->data),
                                              catalog_entry_data_in_view(entry, functions->view));
    }
    remove_old_libraries(functions);
    while ((entry = next_library(functions, entry)) != NULL) {
        if (find_library(functions, buf_bytes(&entry->name)) == NULL)
            add_library(functions, buf_bytes(&entry->name),
                        catalog_entry_data_in_view(entry, functions->view));
    }
    ASSERT(functions->libraries_by_name.count > 0 || functions->by_name.count == 0);
}

struct functions *functions_new(struct catalog_owner *owner, const struct catalog *catalog,
                                struct script_engine *engine)
{
    struct functions *functions = mem_zero(sizeof(*functions));
    functions->catalog = catalog;
    functions->engine = engine;
    functions->view = CATALOG_NEWEST;
    list_init(&functions->libraries);
    catalog_owner_set_handler(
        owner, CATALOG_LIBRARY,
        (struct catalog_handler){.finish = update_libraries, .context = functions});
    return functions;
}

void functions_free(struct functions *functions)
{
    if (functions == NULL)
        return;
    while (!list_is_empty(&functions->libraries))
        remove_library(functions, CONTAINER_OF(functions->libraries.next, struct library, link));
    hash_index_fini(&functions->libraries_by_name);
    hash_index_fini(&functions->by_name);
    mem_free(functions);
}

static const struct function *find_function(const struct functions *functions, struct bytes name)
{
    struct hash_node *node = hash_index_find(&functions->by_name, hash_ignoring_case(name));
    for (; node != NULL; node = hash_index_find_next(&functions->by_name, node)) {
        const struct function *function = CONTAINER_OF(node, struct function, by_name);
        if (bytes_equal_nocase(function->name, name))
            return function;
    }
    return NULL;
}

static void use_libraries(struct functions *functions, enum catalog_view view)
{
    bool is_stale = functions->version != catalog_library_version(functions->catalog) ||
                    (functions->have_newer && functions->view != view);
    functions->view = view;
    if (is_stale)
        update_libraries(functions);
}

const struct function *functions_find_newest(struct functions *functions, struct bytes name)
{
    use_libraries(functions, CATALOG_NEWEST);
    return find_function(functions, name);
}

const struct function *functions_find_applied(struct functions *functions, struct bytes name)
{
    use_libraries(functions, CATALOG_APPLIED);
    return find_function(functions, name);
}

struct bytes function_library_name(const struct function *function)
{
    return buf_bytes(&function->library->name);
}

struct script_library *function_library(const struct function *function)
{
    return function->library->code;
}
