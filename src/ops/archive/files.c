#include "ops/archive/files.h"

#include <string.h>

#include "base/util/mem.h"

void archive_files_free(struct archive_files *files)
{
    mem_free(files->at);
    *files = (struct archive_files){0};
}

void archive_files_append(struct archive_files *files, struct archive_file file)
{
    ASSERT(files->count == 0 || files->at[files->count - 1].id.first_index <= file.id.first_index);
    if (files->count == files->capacity) {
        files->capacity = files->capacity == 0 ? 8 : 2 * files->capacity;
        files->at = mem_realloc(files->at, files->capacity * sizeof(*files->at));
    }
    files->at[files->count++] = file;
    files->size += file.size;
}

void archive_files_grow_last(struct archive_files *files, uint64_t size)
{
    ASSERT(files->count > 0);
    files->at[files->count - 1].size += size;
    files->size += size;
}

void archive_files_remove(struct archive_files *files, size_t position, const char *dir,
                          struct buf *paths)
{
    ASSERT(position < files->count);
    struct archive_file *file = &files->at[position];
    archive_append_path(paths, dir, &file->id);
    files->size -= file->size;
    files->count--;
    memmove(file, file + 1, (files->count - position) * sizeof(*file));
}

/* Both searches begin with the newest file, because most readers are near the end. */
const struct archive_file *archive_files_find_index(const struct archive_files *files,
                                                    uint64_t index)
{
    for (size_t i = files->count; i > 0; i--) {
        if (files->at[i - 1].id.first_index <= index)
            return &files->at[i - 1];
    }
    return NULL;
}

const struct archive_file *archive_files_find_time(const struct archive_files *files,
                                                   uint64_t after_us)
{
    for (size_t i = files->count; i > 0; i--) {
        if (files->at[i - 1].id.after_us <= after_us)
            return &files->at[i - 1];
    }
    return NULL;
}
