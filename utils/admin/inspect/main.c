/* quoin-inspect [--json] DIR: reads the data directory of a stopped server, verifies all checksums,
 * and reports what a start of the server would do. It changes nothing in DIR.
 *
 * Exit code 0: consistent; 1: inconsistent; 2: DIR cannot be read or is in use. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "dry_run_disk.h"
#include "read_only_disk.h"
#include "report.h"
#include "scratch.h"

enum { EXIT_CONSISTENT = 0, EXIT_INCONSISTENT = 1, EXIT_UNABLE = 2 };

/* Locks the directory, so that no server can start there. Prints an error and returns false if a
 * server is running. *fd is -1 if there is no lock file, because no server has ever run there. */
static bool lock_directory(const char *dir, int *fd)
{
    struct buf path = {0};
    buf_printf(&path, "%s/LOCK", dir);
    buf_append_u8(&path, 0);
    *fd = open((const char *)path.data, O_RDONLY | O_CLOEXEC);
    bool is_free = *fd < 0 ? errno == ENOENT : flock(*fd, LOCK_SH | LOCK_NB) == 0;
    if (!is_free)
        (void)fprintf(stderr, "quoin-inspect: %s: %s\n", (const char *)path.data,
                      errno == EWOULDBLOCK ? "in use; stop the server first" : strerror(errno));
    buf_free(&path);
    return is_free;
}

static int inspect(const char *dir, bool is_json)
{
    struct buf error = {0};
    struct report report = {.dir = dir, .disk = dry_run_disk_new(read_only_disk())};
    report.env = report.scratch = scratch_env_new(&error);
    int result = EXIT_UNABLE;
    if (report.env == NULL) {
        (void)fprintf(stderr, "quoin-inspect: %.*s\n", (int)error.size, (const char *)error.data);
    } else {
        report_fill_identity(&report);
        report_fill_log(&report);
        report_fill_rows(&report);
        report_fill_restart(&report);
        (is_json ? print_json : print_text)(&report, stdout);
        result = report_append_verdict(&report, &error) ? EXIT_CONSISTENT : EXIT_INCONSISTENT;
    }
    report_free(&report);
    scratch_env_free(report.env);
    dry_run_disk_free(report.disk);
    buf_free(&error);
    return result;
}

int main(int argc, char **argv)
{
    bool is_json = argc == 3 && strcmp(argv[1], "--json") == 0;
    if ((argc != 2 && !is_json) || argv[argc - 1][0] == '-') {
        (void)fprintf(stderr, "usage: quoin-inspect [--json] DIR\n");
        return EXIT_UNABLE;
    }
    char *dir = realpath(argv[argc - 1], NULL);
    int lock = -1;
    int result = EXIT_UNABLE;
    if (dir == NULL)
        (void)fprintf(stderr, "quoin-inspect: %s: %s\n", argv[argc - 1], strerror(errno));
    else if (lock_directory(dir, &lock))
        result = inspect(dir, is_json);
    if (lock >= 0)
        (void)close(lock);
    free(dir); /* allocated by realpath, not by mem_alloc */
    return result;
}
