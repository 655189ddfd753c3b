#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"

enum { LOG_FILE_MODE = 0644 };

static int open_file(const char *path)
{
    return open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, LOG_FILE_MODE);
}

bool log_init(struct log *log, enum log_level level, const char *path)
{
    atomic_init(&log->level, (int)level);
    log->fd = STDERR_FILENO;
    log->path = NULL;
    log->has_syslog = false;
    memset(log->limits, 0, sizeof(log->limits));
    if (path == NULL || path[0] == '\0')
        return true;
    int fd = open_file(path);
    if (fd < 0)
        return false;
    log->fd = fd;
    log->path = mem_copy_string(path);
    return true;
}

void log_open_syslog(struct log *log, const char *ident, int facility)
{
    ASSERT(!log->has_syslog && ident != NULL);
    openlog(ident, LOG_PID | LOG_NDELAY | LOG_NOWAIT, facility);
    log->has_syslog = true;
}

void log_fini(struct log *log)
{
    if (log->has_syslog)
        closelog();
    log->has_syslog = false;
    if (log->path != NULL)
        (void)close(log->fd);
    mem_free(log->path);
    log->path = NULL;
    log->fd = STDERR_FILENO;
}

void log_set_level(struct log *log, enum log_level level)
{
    atomic_store_explicit(&log->level, (int)level, memory_order_relaxed);
}

/* Opens the file at the log's path again. dup3 atomically replaces the file of the same descriptor,
 * so a thread inside log_write uses the old or the new file, never a closed one. */
static void reopen_file(struct log *log)
{
    int fd = open_file(log->path);
    if (fd < 0)
        return;
    (void)dup3(fd, log->fd, O_CLOEXEC);
    (void)close(fd);
}

void log_reopen_if_moved(struct log *log)
{
    struct stat named, open_now;
    if (log->path == NULL || fstat(log->fd, &open_now) != 0)
        return;
    bool is_there = stat(log->path, &named) == 0;
    if (!is_there || named.st_ino != open_now.st_ino || named.st_dev != open_now.st_dev)
        reopen_file(log);
}

/* Writes the beginning of a line, such as "4711:M 12 Nov 2025 10:20:30.123 * ", and returns its
 * size. */
static size_t put_prefix(enum log_level level, char *out, size_t size_max)
{
    static const char marks[] = ".-*#";
    struct timespec now;
    struct tm local;
    char date[32];
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)localtime_r(&now.tv_sec, &local);
    size_t date_size = strftime(date, sizeof(date), "%d %b %Y %H:%M:%S", &local);
    date[date_size] = '\0';
    int size = snprintf(out, size_max, "%d:M %s.%03d %c ", (int)getpid(), date,
                        (int)(now.tv_nsec / 1000000), marks[level]);
    ASSERT(size > 0 && (size_t)size < size_max);
    return (size_t)size;
}

static void write_all(int fd, const char *line, size_t size)
{
    while (size > 0) {
        ssize_t written = write(fd, line, size);
        if (written < 0 && errno == EINTR)
            continue;
        if (written <= 0)
            return;
        line += written;
        size -= (size_t)written;
    }
}

static void write_syslog(enum log_level level, const char *message, size_t size)
{
    static const int priorities[] = {LOG_DEBUG, LOG_INFO, LOG_NOTICE, LOG_WARNING};
    syslog(priorities[level], "%.*s", (int)size, message);
}

void log_write(struct log *log, enum log_level level, const char *format, ...)
{
    ASSERT(level >= LOG_LEVEL_DEBUG && level <= LOG_LEVEL_WARNING);
    if (!log_is_on(log, level))
        return;
    int saved = errno; /* callers may still need errno after logging it */
    char line[LOG_LINE_MAX + 1];
    size_t prefix = put_prefix(level, line, sizeof(line));
    size_t room = LOG_LINE_MAX - prefix; /* for message and newline */
    va_list args;
    va_start(args, format);
    int printed = vsnprintf(line + prefix, room, format, args);
    va_end(args);
    ASSERT(printed >= 0);
    size_t size = prefix + ((size_t)printed < room ? (size_t)printed : room - 1);
    for (size_t i = prefix; i < size; i++) {
        if ((uint8_t)line[i] < ' ' || line[i] == 0x7f)
            line[i] = '?';
    }
    if (log->has_syslog)
        write_syslog(level, line + prefix, size - prefix);
    line[size] = '\n';
    write_all(log->fd, line, size + 1);
    errno = saved;
}

/* Returns the limit of the format. A new format replaces the one that has been quiet longest. */
static struct log_bucket *find_limit(struct log *log, const char *format)
{
    struct log_bucket *quietest = &log->limits[0];
    for (size_t i = 0; i < LOG_LIMITED_FORMATS; i++) {
        if (log->limits[i].format == format)
            return &log->limits[i];
        if (log->limits[i].full_us < quietest->full_us)
            quietest = &log->limits[i];
    }
    *quietest = (struct log_bucket){.format = format};
    return quietest;
}

void log_write_limited(struct log *log, uint64_t boot_us, enum log_level level, const char *format,
                       ...)
{
    if (!log_is_on(log, level))
        return;
    struct log_bucket *limit = find_limit(log, format);
    if (limit->full_us > boot_us + (uint64_t)(LOG_BURST - 1) * LOG_REPEAT_US) {
        limit->left_out++;
        return;
    }
    limit->full_us = (limit->full_us > boot_us ? limit->full_us : boot_us) + LOG_REPEAT_US;
    char message[LOG_LINE_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(message, sizeof(message), format, args);
    va_end(args);
    if (limit->left_out == 0)
        log_write(log, level, "%s", message);
    else
        log_write(log, level, "%s (%llu similar lines were left out)", message,
                  (unsigned long long)limit->left_out);
    limit->left_out = 0;
}
