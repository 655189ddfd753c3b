#include "prune.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/os/path.h"
#include "ops/backup/file.h"

enum { DIGIT_COUNT = 8 };

/* Returns the number in a name of the form PREFIX NUMBER SUFFIX, or 0. */
static uint64_t number_in(const char *name, const char *prefix, const char *suffix)
{
    if (!bytes_start_with(bytes_of_string(name), bytes_of_string(prefix)))
        return 0;
    const char *digits = name + strlen(prefix);
    if (strspn(digits, "0123456789") != DIGIT_COUNT || strcmp(digits + DIGIT_COUNT, suffix) != 0)
        return 0;
    return strtoull(digits, NULL, 10);
}

bool prune_finds_chains(struct backup_storage storage, const char *dir)
{
    struct buf names = {0};
    bool finds = storage.ops->list_dir(storage.context, dir, &names) != DISK_OK;
    for (const char *name = NULL; (name = path_next_name(&names, name)) != NULL;)
        finds |= number_in(name, "chain-", "") != 0;
    buf_free(&names);
    return finds;
}

bool prune_finds_all_files(struct backup_storage storage, const char *dir,
                           const struct backup_chain *chain)
{
    struct buf names = {0}, path = {0};
    uint64_t count = 0;
    enum disk_err err = storage.ops->list_dir(storage.context,
                                              backup_chain_path(&path, dir, chain->number), &names);
    for (const char *name = NULL; (name = path_next_name(&names, name)) != NULL;) {
        uint64_t number = number_in(name, "", "");
        count += number != 0 && number <= chain->file_count;
    }
    buf_free(&path);
    buf_free(&names);
    return err == DISK_OK && count == chain->file_count;
}

static bool delete_files_after(struct backup_storage storage, const char *chain_dir,
                               uint64_t kept_count, struct buf *error)
{
    struct buf names = {0}, path = {0};
    bool is_done = true;
    (void)storage.ops->list_dir(storage.context, chain_dir,
                                &names); /* verify reports an unreadable chain */
    for (const char *name = NULL; (name = path_next_name(&names, name)) != NULL;) {
        if (!is_done || (number_in(name, "", "") <= kept_count && number_in(name, "", ".tmp") == 0))
            continue;
        is_done =
            storage.ops->remove(storage.context, path_join(&path, chain_dir, name)) == DISK_OK;
        if (!is_done)
            buf_printf(error, "%s: %s", (const char *)path.data, backup_storage_reason(storage));
    }
    buf_free(&path);
    buf_free(&names);
    return is_done;
}

static const struct backup_chain *find_chain(const struct backup_manifest *manifest,
                                             uint64_t number)
{
    for (size_t i = 0; i < manifest->chain_count; i++)
        if (manifest->chains[i].number == number)
            return &manifest->chains[i];
    return manifest->draft.chain.number == number ? &manifest->draft.chain : NULL;
}

bool prune_files(struct backup_storage storage, const char *dir,
                 const struct backup_manifest *manifest, struct buf *error)
{
    struct buf names = {0}, path_text = {0};
    bool is_done = storage.ops->list_dir(storage.context, dir, &names) == DISK_OK;
    if (!is_done)
        buf_printf(error, "%s: %s", dir, backup_storage_reason(storage));
    for (const char *name = NULL; (name = path_next_name(&names, name)) != NULL;) {
        uint64_t number = number_in(name, "chain-", "");
        /* A late delete would hit the next file with this name. */
        bool may_grow = manifest->chain_count == 0 ||
                        number >= manifest->chains[manifest->chain_count - 1].number;
        if (number == 0 || !is_done || (may_grow && storage.ops->may_act_late))
            continue;
        const struct backup_chain *chain = find_chain(manifest, number);
        const char *path = backup_chain_path(&path_text, dir, number);
        is_done = delete_files_after(storage, path, chain == NULL ? 0 : chain->file_count, error);
        if (chain == NULL)
            (void)rmdir(path); /* fails if the user has put files there */
    }
    buf_free(&path_text);
    buf_free(&names);
    return is_done;
}
