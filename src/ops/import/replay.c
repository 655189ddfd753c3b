#include "ops/import/replay.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/os/clock.h"
#include "base/util/hash.h"
#include "ops/import/command_stream.h"

enum { READ_SIZE = 256 << 10, PROGRESS_US = 5 * 1000 * 1000 };

struct replay {
    struct attempt *attempt;
    struct shard_queues *queues;
    struct buf path, input;
    struct place place; /* All commands before it are handled. */
    uint64_t total_size, logged_us;
};

/* One of the files. Its commands have the offsets from `begin` to `end`. */
struct part {
    const char *name; /* NULL: before the first file */
    uint64_t begin, end;
    uint64_t skipped_size; /* of the RDB part before the commands */
    bool is_last;
};

static bool report_errno(struct replay *replay)
{
    return attempt_stop(replay->attempt, "%s: %s", replay->path.data, strerror(errno));
}

/* Moves to the next file, and sets replay->path. REQUIRES: the part is not the last one. */
static bool find_next_part(struct replay *replay, struct part *part)
{
    const struct attempt_settings *settings = &replay->attempt->settings;
    const char *names = (const char *)settings->text.data;
    struct stat status;
    part->skipped_size = part->name == NULL ? settings->target.offset : 0;
    part->name = part->name == NULL ? names : part->name + strlen(part->name) + 1;
    part->is_last = part->name + strlen(part->name) + 1 == names + settings->target.text.size;
    buf_clear(&replay->path);
    if (part->name[0] != '/')
        buf_printf(&replay->path, "%s/", settings->dir.data);
    buf_append(&replay->path, bytes_of(part->name, strlen(part->name) + 1));
    if (stat((const char *)replay->path.data, &status) != 0)
        return report_errno(replay);
    if ((uint64_t)status.st_size < part->skipped_size)
        return attempt_stop(replay->attempt, "%s has become shorter", replay->path.data);
    part->begin = part->end;
    part->end += (uint64_t)status.st_size - part->skipped_size;
    return true;
}

/* The history is a hash of the sizes. The last file is left out, so that the user can cut off its
 * damaged end. */
static bool check_history(struct replay *replay)
{
    char history[UPSTREAM_HISTORY_SIZE + 1];
    uint64_t hash = 0;
    struct part part = {0};
    while (!part.is_last) {
        if (!find_next_part(replay, &part))
            return false;
        hash = hash_bytes(bytes_of_string(part.name), hash + part.begin);
    }
    replay->total_size = part.end;
    (void)snprintf(history, sizeof(history), "files-%llx", (unsigned long long)hash);
    for (uint32_t shard = 0; shard < shard_queues_count(replay->queues); shard++) {
        const struct upstream_position *position = shard_queues_position(replay->queues, shard);
        if (position->offset > 0 &&
            (strcmp(position->history, history) != 0 || position->offset > part.end))
            return attempt_stop(replay->attempt, "the append-only files have changed since the "
                                                 "import began. Start with a new data directory");
    }
    shard_queues_set_mode(replay->queues, UPSTREAM_LOADING, history);
    return true;
}

static void log_progress(struct replay *replay, uint64_t offset)
{
    if (clock_boot_us() - replay->logged_us < PROGRESS_US)
        return;
    replay->logged_us = clock_boot_us();
    log_write(replay->attempt->log, LOG_LEVEL_NOTICE,
              "Import: replaying %s; %llu of %llu bytes of commands are done", replay->path.data,
              (unsigned long long)offset, (unsigned long long)replay->total_size);
}

static bool read_commands(struct replay *replay, const struct part *part, int fd,
                          struct command_stream *stream)
{
    for (uint64_t at = stream->place.offset; at < part->end;) {
        size_t size = part->end - at < READ_SIZE ? (size_t)(part->end - at) : READ_SIZE;
        ssize_t got = pread(fd, buf_reserve(&replay->input, size), size,
                            (off_t)(part->skipped_size + at - part->begin));
        if (got < 0)
            return report_errno(replay);
        if (got == 0)
            return attempt_stop(replay->attempt, "%s has become shorter", replay->path.data);
        log_progress(replay, at);
        (void)buf_extend(&replay->input, (size_t)got);
        at += (uint64_t)got;
        if (attempt_must_end(replay->attempt) || !command_stream_consume(stream, &replay->input))
            return false;
    }
    return true;
}

static bool handle_truncated_end(struct replay *replay, const struct part *part)
{
    if (!part->is_last)
        return attempt_stop(replay->attempt, "%s ends inside a command or transaction",
                            replay->path.data);
    log_write(replay->attempt->log, LOG_LEVEL_WARNING,
              "Import: %s ends inside a command or transaction, which is left out",
              replay->path.data);
    return true;
}

static bool replay_part(struct replay *replay, const struct part *part)
{
    if (replay->place.offset >= part->end)
        return true;
    int fd = open((const char *)replay->path.data, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return report_errno(replay);
    if (replay->place.offset == part->begin)
        replay->place.database = 0;
    struct command_stream stream;
    command_stream_init(&stream, replay->attempt, replay->queues, replay->place);
    bool is_read = read_commands(replay, part, fd, &stream);
    if (is_read && (replay->input.size > 0 || stream.in_transaction))
        is_read = handle_truncated_end(replay, part);
    replay->place = stream.place;
    command_stream_fini(&stream);
    (void)close(fd);
    return is_read;
}

static bool replay_parts(struct replay *replay)
{
    if (!check_history(replay))
        return false;
    replay->place = shard_queues_resume(replay->queues);
    for (struct part part = {0}; !part.is_last;) {
        if (!find_next_part(replay, &part) || !replay_part(replay, &part))
            return false;
    }
    return shard_queues_drain(replay->queues);
}

/* A shard gets the mode OFF only after all shards have confirmed their last command. */
static bool is_complete(const struct attempt *attempt, const struct shard_queues *queues)
{
    for (uint32_t shard = 0; shard < shard_queues_count(queues); shard++) {
        const struct upstream_position *position = shard_queues_position(queues, shard);
        if (position->mode == UPSTREAM_OFF && position->epoch == attempt->settings.target.epoch)
            return true;
    }
    return false;
}

void replay_files(struct attempt *attempt, struct shard_queues *queues)
{
    struct replay replay = {.attempt = attempt, .queues = queues};
    if (is_complete(attempt, queues) || replay_parts(&replay)) {
        shard_queues_set_mode(queues, UPSTREAM_OFF, "");
        log_write(attempt->log, LOG_LEVEL_NOTICE, "Import: the append-only files are replayed");
    }
    buf_free(&replay.path);
    buf_free(&replay.input);
}
