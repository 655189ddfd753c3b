/* systemd receives datagrams on a Unix socket whose path is in NOTIFY_SOCKET. A path that begins
 * with '@' is in the abstract namespace, where the first byte of the address is 0. */
#include "base/os/service.h"

#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static const char *manager_path(void)
{
    const char *path = getenv("NOTIFY_SOCKET");
    return path != NULL && (path[0] == '/' || path[0] == '@') ? path : NULL;
}

enum service_manager service_find_manager(int accepted)
{
    if ((accepted & SERVICE_UPSTART) != 0 && getenv("UPSTART_JOB") != NULL)
        return SERVICE_UPSTART;
    if ((accepted & SERVICE_SYSTEMD) != 0 && manager_path() != NULL)
        return SERVICE_SYSTEMD;
    return SERVICE_NONE;
}

void service_stop_for_upstart(void)
{
    (void)raise(SIGSTOP);
}

bool service_notify(const char *message)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const char *path = manager_path();
    size_t size = path == NULL ? 0 : strlen(path);
    if (size == 0 || size >= sizeof(address.sun_path)) {
        errno = path == NULL ? ENOENT : ENAMETOOLONG;
        return false;
    }
    memcpy(address.sun_path, path, size);
    if (path[0] == '@')
        address.sun_path[0] = 0;
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    socklen_t address_size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size);
    ssize_t sent = sendto(fd, message, strlen(message), MSG_NOSIGNAL,
                          (const struct sockaddr *)&address, address_size);
    int reason = errno;
    (void)close(fd);
    errno = reason;
    return sent == (ssize_t)strlen(message);
}
