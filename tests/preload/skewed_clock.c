/* Loaded in front of the C library (LD_PRELOAD): the wall clock of this process is off by so many
 * seconds as the file named by SKEWED_CLOCK says, now and whenever it changes. Clocks that only
 * measure spans are left alone. With SKEWED_CLOCK_REBOOTS, the machine seems to have booted anew.
 */
#include <dlfcn.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static long long skew_seconds(void)
{
    const char *path = getenv("SKEWED_CLOCK");
    FILE *file = path == NULL ? NULL : fopen(path, "re");
    long long seconds = 0;
    if (file == NULL)
        return 0;
    if (fscanf(file, "%lld", &seconds) != 1)
        seconds = 0;
    (void)fclose(file);
    return seconds;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    union {
        void *object;
        int (*function)(clockid_t, struct timespec *);
    } real = {.object = dlsym(RTLD_NEXT, "clock_gettime")};
    int result = real.function(clock, now);
    if (result == 0 && clock == CLOCK_REALTIME)
        now->tv_sec += (time_t)skew_seconds();
    return result;
}

FILE *fopen(const char *restrict path, const char *restrict mode)
{
    union {
        void *object;
        FILE *(*function)(const char *, const char *);
    } real = {.object = dlsym(RTLD_NEXT, "fopen")};
    bool is_replaced =
        getenv("SKEWED_CLOCK_REBOOTS") != NULL && strstr(path, "/random/boot_id") != NULL;
    return real.function(is_replaced ? "/proc/sys/kernel/random/uuid" : path, mode);
}
