/* Loaded in front of the C library (LD_PRELOAD): while the file named by PREEMPTED_SENDER exists, a
 * thread pauses after each send, as if the receiver had taken its processor. */
#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "real.h"

enum { PAUSE_US = 10000 };

ssize_t send(int fd, const void *data, size_t size, int flags)
{
    REAL("send", ssize_t, int, const void *, size_t, int);
    ssize_t result = real.function(fd, data, size, flags);
    int error = errno;
    const char *rule = getenv("PREEMPTED_SENDER");
    if (rule != NULL && access(rule, F_OK) == 0)
        (void)usleep(PAUSE_US);
    errno = error;
    return result;
}
