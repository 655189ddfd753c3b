#include "base/os/pace.h"

#include <sys/resource.h>
#include <unistd.h>

#include "base/os/clock.h"

struct pace pace_now(void)
{
    struct rusage usage = {0};
    (void)getrusage(RUSAGE_THREAD, &usage);
    return (struct pace){.cpu_us = clock_cpu_us(), .preemptions = (uint64_t)usage.ru_nivcsw};
}

uint64_t pace_rest_us(struct pace begin, struct pace end)
{
    if (end.preemptions == begin.preemptions)
        return 0;
    uint64_t rest_us = (end.cpu_us - begin.cpu_us) * PACE_REST_FACTOR;
    return rest_us < PACE_REST_MAX_US ? rest_us : PACE_REST_MAX_US;
}

void pace_rest(struct pace begin)
{
    uint64_t rest_us = pace_rest_us(begin, pace_now());
    if (rest_us > 0)
        (void)usleep((useconds_t)rest_us);
}
