#include "base/os/text_file.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/util/mem.h"

enum { READ_SIZE = 16384 };

static bool read_all(int fd, struct buf *out)
{
    size_t total = 0;
    while (true) {
        uint8_t *at = buf_reserve(out, READ_SIZE);
        ssize_t got = read(fd, at, READ_SIZE);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return got == 0;
        out->size += (size_t)got;
        total += (size_t)got;
        if (total > TEXT_FILE_MAX) {
            errno = EFBIG;
            return false;
        }
    }
}

static bool is_readable_kind(int fd)
{
    struct stat status;
    if (fstat(fd, &status) != 0)
        return false;
    if (S_ISREG(status.st_mode) || S_ISFIFO(status.st_mode))
        return true;
    errno = S_ISDIR(status.st_mode) ? EISDIR : EINVAL;
    return false;
}

bool text_file_read(const char *path, struct buf *out)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    if (fd < 0)
        return false;
    bool is_read = is_readable_kind(fd) && read_all(fd, out);
    int saved = errno;
    (void)close(fd);
    errno = saved;
    return is_read;
}

bool text_file_read_stdin(struct buf *out)
{
    return read_all(STDIN_FILENO, out);
}

char *text_file_real_path(const char *path)
{
    char *resolved = realpath(path, NULL);
    if (resolved == NULL)
        return NULL;
    char *copy = mem_copy_string(resolved);
    free(resolved);
    return copy;
}

void text_file_find_matches(const char *pattern, struct buf *paths)
{
    glob_t found;
    if (glob(pattern, 0, NULL, &found) != 0)
        return;
    for (size_t i = 0; i < found.gl_pathc; i++)
        buf_append(paths, bytes_of(found.gl_pathv[i], strlen(found.gl_pathv[i]) + 1));
    globfree(&found);
}

static bool write_all(int fd, struct bytes content)
{
    while (content.size > 0) {
        ssize_t written = write(fd, content.data, content.size);
        if (written < 0 && errno == EINTR)
            continue;
        if (written < 0)
            return false;
        content = bytes_of(content.data + written, content.size - (size_t)written);
    }
    return true;
}

/* Gives the new file the owner, group and permissions of the old one, as far as the process may. If
 * the group cannot be kept, the new group gets no more permissions than all other users, because
 * the file may contain passwords. */
static bool copy_permissions(int fd, const struct stat *old)
{
    bool has_group =
        fchown(fd, old->st_uid, old->st_gid) == 0 || fchown(fd, (uid_t)-1, old->st_gid) == 0;
    mode_t mode = old->st_mode & 07777;
    if (!has_group)
        mode &= ~(mode_t)S_IRWXG | (mode & S_IRWXO) << 3;
    return fchmod(fd, mode) == 0;
}

/* Writes the content durably to a temporary file in the same directory. `temporary` is a template
 * for mkostemp, which replaces it by the name of the file. Deletes the file if an error occurs, and
 * returns false. */
static bool write_temporary(char *temporary, const struct stat *old, struct bytes content)
{
    int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_written = write_all(fd, content) && copy_permissions(fd, old) && fsync(fd) == 0;
    int saved = errno;
    (void)close(fd);
    if (!is_written)
        (void)unlink(temporary);
    errno = saved;
    return is_written;
}

static bool sync_parent(char *path)
{
    char *slash = strrchr(path, '/');
    ASSERT(slash != NULL); /* realpath returned the path, so it has a slash */
    slash[slash == path ? 1 : 0] = '\0';
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_synced = fsync(fd) == 0;
    int saved = errno;
    (void)close(fd);
    errno = saved;
    return is_synced;
}

bool text_file_replace(const char *path, struct bytes content)
{
    struct stat status;
    char *target = text_file_real_path(path);
    if (target == NULL)
        return false;
    struct buf temporary = {0};
    buf_printf(&temporary, "%s.XXXXXX", target);
    buf_append_u8(&temporary, '\0');
    char *name = (char *)temporary.data;
    bool is_replaced = stat(target, &status) == 0 && write_temporary(name, &status, content);
    if (is_replaced && rename(name, target) != 0) {
        int saved = errno;
        (void)unlink(name);
        errno = saved;
        is_replaced = false;
    }
    is_replaced = is_replaced && sync_parent(target);
    int saved = errno;
    buf_free(&temporary);
    mem_free(target);
    errno = saved;
    return is_replaced;
}
