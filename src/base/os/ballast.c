#include "base/os/ballast.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

bool ballast_create(const char *path, uint64_t size)
{
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0640);
    if (fd < 0)
        return false;
    int result;
    do
        result = fallocate(fd, 0, 0, (off_t)size);
    while (result != 0 && errno == EINTR);
    bool is_held = result == 0 && ftruncate(fd, (off_t)size) == 0;
    (void)close(fd);
    if (!is_held)
        ballast_delete(path);
    return is_held;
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
