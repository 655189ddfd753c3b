#include "base/os/random.h"

#include <errno.h>
#include <sys/random.h>
#include <sys/types.h>

#include "base/util/assert.h"

enum { RANDOM_MAX = 256 };

void random_fill(void *out, size_t size)
{
    ASSERT(size > 0 && size <= RANDOM_MAX);
    ssize_t got;
    do
        got = getrandom(out, size, 0);
    while (got < 0 && errno == EINTR);
    ASSERT(got == (ssize_t)size); /* continuing without a random nonce would be unsafe */
}
