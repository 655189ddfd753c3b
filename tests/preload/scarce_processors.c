/* Loaded in front of the C library (LD_PRELOAD): makes the load of a process independent of the
 * machine, and records the rests of its export thread.
 *
 * The file named by SCARCE_PROCESSORS has two numbers, each 0 or 1: whether the main thread is
 * busy, and whether threads are preempted. The processor time of the main thread advances like real
 * time while it is busy, and otherwise not at all. That of other threads always advances. Instead
 * of sleeping, the export thread appends the microseconds to the file with the ending ".rests". */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "real.h"

enum { SECOND_NS = 1000 * 1000 * 1000 };

struct load {
    int is_busy, is_preempted;
};

static FILE *open_file(const char *ending, const char *mode)
{
    char path[512];
    const char *rule = getenv("SCARCE_PROCESSORS");
    (void)snprintf(path, sizeof(path), "%s%s", rule == NULL ? "" : rule, ending);
    return rule == NULL ? NULL : fopen(path, mode);
}

static struct load read_load(void)
{
    struct load load = {0};
    FILE *file = open_file("", "re");
    if (file == NULL)
        return load;
    if (fscanf(file, "%d %d", &load.is_busy, &load.is_preempted) != 2)
        load = (struct load){0};
    (void)fclose(file);
    return load;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    static _Thread_local int64_t last_ns, used_ns = SECOND_NS;
    REAL("clock_gettime", int, clockid_t, struct timespec *);
    if (clock != CLOCK_THREAD_CPUTIME_ID)
        return real.function(clock, now);
    int result = real.function(CLOCK_MONOTONIC, now);
    int64_t now_ns = (int64_t)now->tv_sec * SECOND_NS + now->tv_nsec;
    if (last_ns != 0 && (gettid() != getpid() || read_load().is_busy))
        used_ns += now_ns - last_ns;
    last_ns = now_ns;
    *now = (struct timespec){.tv_sec = used_ns / SECOND_NS, .tv_nsec = used_ns % SECOND_NS};
    return result;
}

int getrusage(__rusage_who_t who, struct rusage *usage)
{
    static _Thread_local long preemptions;
    REAL("getrusage", int, __rusage_who_t, struct rusage *);
    int result = real.function(who, usage);
    preemptions += read_load().is_preempted;
    usage->ru_nivcsw = preemptions;
    return result;
}

int usleep(useconds_t duration_us)
{
    REAL("usleep", int, useconds_t);
    char name[16] = "";
    (void)prctl(PR_GET_NAME, name);
    FILE *file = strcmp(name, "quoin-export") == 0 ? open_file(".rests", "ae") : NULL;
    if (file == NULL)
        return real.function(duration_us);
    (void)fprintf(file, "%u\n", duration_us);
    return fclose(file);
}
