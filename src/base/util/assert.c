#include "base/util/assert.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum { REASON_SIZE = 512 };

static _Thread_local char reason[REASON_SIZE];
static _Atomic bool has_report;

void assert_fail(const char *file, int line, const char *function, const char *what)
{
    abort_with_reason("%s:%d: %s: assertion failed: %s", file, line, function, what);
}

void abort_with_reason(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(reason, sizeof(reason), format, args);
    va_end(args);
    if (!has_report)
        (void)fprintf(stderr, "%s\n", reason);
    (void)fflush(stderr);
    abort();
}

void abort_set_reported(bool is_reported)
{
    has_report = is_reported;
}

const char *abort_reason(void)
{
    return reason;
}
