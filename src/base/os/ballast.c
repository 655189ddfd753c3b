#include "base/os/ballast.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <unistd.h>

uint64_t ballast_resize(const char *path, uint64_t size)
{
    uint64_t old_size = ballast_size(path);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0640);
    if (fd < 0)
        return old_size;
    int result;
    do
        result = size > old_size ? fallocate(fd, 0, 0, (off_t)size) : 0;
    while (result != 0 && errno == EINTR);
    if (result != 0) /* A failed call may have reserved a part of the space. */
        size = old_size;
    bool is_held = size > 0 && ftruncate(fd, (off_t)size) == 0;
    (void)close(fd);
    if (!is_held)
        ballast_delete(path);
    return is_held ? size : 0;
}

void ballast_delete(const char *path)
{
    (void)unlink(path);
}

uint64_t ballast_size(const char *path)
{
    struct stat info;
    return stat(path, &info) == 0 ? (uint64_t)info.st_size : 0;
}
