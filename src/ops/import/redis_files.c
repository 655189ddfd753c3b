#include "ops/import/redis_files.h"

#include <errno.h>

#include "base/config/value.h"
#include "base/util/words.h"

enum { MANIFEST_SIZE_MAX = 1 << 20 };

/* ---- the manifest ---- */

struct manifest_line {
    struct buf name;
    uint8_t type; /* 'b' base, 'h' history that Redis has not deleted yet, 'i' incremental */
};

/* A name with a slash could lead to any file of the machine. */
static bool parse_line(struct bytes text, struct manifest_line *line)
{
    struct buf key = {0}, value = {0};
    enum words_err err;
    while ((err = words_next(&text, &key)) == WORDS_OK && words_next(&text, &value) == WORDS_OK) {
        if (bytes_is_word(buf_bytes(&key), "file") && line->name.size == 0)
            buf_append(&line->name, buf_bytes(&value));
        if (bytes_is_word(buf_bytes(&key), "type") && value.size == 1)
            line->type = value.data[0];
        buf_clear(&key);
        buf_clear(&value);
    }
    buf_free(&key);
    buf_free(&value);
    const struct buf *name = &line->name;
    return err == WORDS_END && name->size > 0 && memchr(name->data, '/', name->size) == NULL &&
           memchr(name->data, 0, name->size) == NULL &&
           (line->type == 'b' || line->type == 'h' || line->type == 'i');
}

size_t redis_files_parse_manifest(struct bytes manifest, const char *dir, struct buf *paths)
{
    struct buf incremental = {0};
    size_t number = 0, begin = paths->size;
    bool is_valid = true;
    while (is_valid && manifest.size > 0) {
        const uint8_t *end = memchr(manifest.data, '\n', manifest.size);
        size_t size = end == NULL ? manifest.size : (size_t)(end - manifest.data) + 1;
        struct bytes text = bytes_of(manifest.data, size);
        struct manifest_line line = {0};
        manifest = bytes_of(manifest.data + size, manifest.size - size);
        number++;
        if (text.data[0] == '#' || text.data[0] == '\n')
            continue;
        is_valid = parse_line(text, &line) && (line.type != 'b' || paths->size == begin);
        if (is_valid && line.type != 'h')
            buf_printf(line.type == 'b' ? paths : &incremental, "%s/%.*s%c", dir,
                       (int)line.name.size, (const char *)line.name.data, 0);
        buf_free(&line.name);
    }
    buf_append(paths, buf_bytes(&incremental));
    buf_free(&incremental);
    return !is_valid ? number : paths->size == begin ? number + 1 : 0;
}

static bool read_manifest(struct disk *disk, const char *path, const char *dir, struct buf *paths,
                          struct buf *error)
{
    struct disk_file *file;
    struct buf text = {0};
    enum disk_err err = disk->ops->open_cached(disk, path, &file);
    if (err == DISK_OK)
        err = file->ops->read(file, 0, buf_reserve(&text, MANIFEST_SIZE_MAX), MANIFEST_SIZE_MAX,
                              &text.size);
    size_t line = 0;
    if (err != DISK_OK)
        buf_printf(error, "%s: %s", path, strerror(errno));
    else if (text.size == MANIFEST_SIZE_MAX)
        buf_printf(error, "%s: the file is too large for a manifest", path);
    else if ((line = redis_files_parse_manifest(buf_bytes(&text), dir, paths)) != 0)
        buf_printf(error, "%s: line %zu does not name a file of the AOF", path, line);
    if (text.data != NULL)
        file->ops->close(file);
    buf_free(&text);
    return error->size == 0;
}

/* ---- choosing ---- */

/* A file that cannot be opened counts, so that the import fails instead of being left out. But
 * no file has a name that is too long for the file system. */
static bool exists(struct disk *disk, const struct buf *path)
{
    struct disk_file *file;
    enum disk_err err = disk->ops->open_cached(disk, (const char *)path->data, &file);
    if (err == DISK_OK)
        file->ops->close(file);
    return err == DISK_OK || (err != DISK_ABSENT && errno != ENAMETOOLONG);
}

static bool prefers_aof(const struct config *config)
{
    struct buf value = {0};
    config_value_append(&value, config_find_directive(BYTES_LITERAL("appendonly")), config);
    bool is_yes = bytes_is_word(buf_bytes(&value), "yes");
    buf_free(&value);
    return is_yes;
}

bool redis_files_find(struct disk *disk, const struct config *config, struct redis_files *files,
                      struct buf *error)
{
    ASSERT(error->size == 0);
    struct buf manifest = {0}, aof = {0}, rdb = {0};
    buf_printf(&manifest, "%s/%s/%s.manifest%c", config->dir, config->appenddirname,
               config->appendfilename, 0);
    buf_printf(&aof, "%s/%s%c", config->dir, config->appendfilename, 0);
    buf_printf(&rdb, "%s/%s%c", config->dir, config->dbfilename, 0);
    bool has_manifest = exists(disk, &manifest),
         has_rdb = config->dbfilename[0] != 0 && exists(disk, &rdb);
    bool has_aof = has_manifest || (config->appendfilename[0] != 0 && exists(disk, &aof));
    bool is_ok = true;
    *files = (struct redis_files){.is_aof = has_aof && (!has_rdb || prefers_aof(config)),
                                  .has_unchosen = has_aof && has_rdb};
    if (files->is_aof && has_manifest)
        is_ok = read_manifest(disk, (const char *)manifest.data, config->appenddirname,
                              &files->paths, error);
    else if (has_aof || has_rdb)
        buf_printf(&files->paths, "%s%c",
                   files->is_aof ? config->appendfilename : config->dbfilename, 0);
    buf_free(&manifest);
    buf_free(&aof);
    buf_free(&rdb);
    return is_ok;
}

const char *redis_files_next(const struct redis_files *files, const char *path)
{
    const char *first = (const char *)files->paths.data;
    size_t at = path == NULL ? 0 : (size_t)(path - first) + strlen(path) + 1;
    return at < files->paths.size ? first + at : NULL;
}
