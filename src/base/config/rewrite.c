/* Implements CONFIG REWRITE. The new text keeps the operator's comments and order: each line of the
 * old file is copied, replaced by the current value, or dropped if an earlier line already has the
 * value. Then the text is loaded again and compared, because an included file may override a line,
 * and a text that loads to other values must not replace the file. */
#include <errno.h>

#include "base/config/line.h"
#include "base/config/value.h"
#include "base/os/text_file.h"

#define HEADING "# Written by CONFIG REWRITE"

enum { DIRECTIVES_MAX = 512 };

struct rewrite {
    const struct config *config;
    const struct config_directive *directives;
    size_t count;
    bool is_written[DIRECTIVES_MAX]; /* the new text has the directive's value */
    bool has_heading;
    struct buf *text;
};

static void append_line(struct buf *text, struct bytes line)
{
    buf_append(text, line);
    buf_append_u8(text, '\n');
}

static void append_directive(struct rewrite *rewrite, size_t i)
{
    ASSERT(i < rewrite->count);
    config_value_append_line(rewrite->text, &rewrite->directives[i], rewrite->config);
    buf_append_u8(rewrite->text, '\n');
    rewrite->is_written[i] = true;
}

/* Returns whether the old line alone gives the current value. Such a line is copied as the operator
 * wrote it ("1GB" does not become "1073741824"). */
static bool line_has_current_value(const struct rewrite *rewrite, size_t i,
                                   const struct config_line *line)
{
    const struct config_directive *directive = &rewrite->directives[i];
    struct config alone = {0};
    struct config_fault fault;
    struct bytes initial = bytes_of_string(directive->initial);
    bool is_same =
        config_value_parse(directive, &alone, &initial, 1, &fault) &&
        config_value_parse(directive, &alone, line->words + 1, line->count - 1, &fault) &&
        config_value_is_equal(directive, &alone, rewrite->config);
    config_value_free(directive, &alone);
    return is_same;
}

/* Copies or replaces one line of the old file, or drops it if an earlier line has its directive. */
static void rewrite_line(struct rewrite *rewrite, struct bytes text)
{
    struct config_line line = {0};
    bool is_heading = bytes_equal(text, BYTES_LITERAL(HEADING));
    bool is_split = config_line_split(&line, text) == CONFIG_LINE_OK && line.count > 0;
    const struct config_directive *directive =
        is_split ? config_find_directive(line.words[0]) : NULL;
    if (directive == NULL) { /* a comment, blank line, include, or unsupported directive */
        append_line(rewrite->text, text);
        rewrite->has_heading = rewrite->has_heading || is_heading;
        config_line_free(&line);
        return;
    }
    size_t i = (size_t)(directive - rewrite->directives);
    if (!rewrite->is_written[i] && line_has_current_value(rewrite, i, &line)) {
        append_line(rewrite->text, text);
        rewrite->is_written[i] = true;
    } else if (!rewrite->is_written[i]) {
        append_directive(rewrite, i);
    }
    config_line_free(&line);
}

static void rewrite_lines(struct rewrite *rewrite, struct bytes text)
{
    while (text.size > 0) {
        const uint8_t *end = memchr(text.data, '\n', text.size);
        size_t size = end != NULL ? (size_t)(end - text.data) : text.size;
        rewrite_line(rewrite, bytes_of(text.data, size));
        size += end != NULL;
        text = bytes_of(text.data + size, text.size - size);
    }
}

/* Appends every directive whose current value differs from its value in `loaded`, below a heading
 * for appended directives. only_unwritten: omits the directives that the new text already has. */
static void append_missing_directives(struct rewrite *rewrite, const struct config *loaded,
                                      bool only_unwritten)
{
    for (size_t i = 0; i < rewrite->count; i++) {
        if ((only_unwritten && rewrite->is_written[i]) ||
            config_value_is_equal(&rewrite->directives[i], loaded, rewrite->config))
            continue;
        if (!rewrite->has_heading)
            append_line(rewrite->text, BYTES_LITERAL(HEADING));
        rewrite->has_heading = true;
        append_directive(rewrite, i);
    }
}

static bool has_same_values(const struct rewrite *rewrite, const struct config *loaded)
{
    for (size_t i = 0; i < rewrite->count; i++) {
        if (!config_value_is_equal(&rewrite->directives[i], loaded, rewrite->config))
            return false;
    }
    return true;
}

static enum config_err reload_text(struct config *loaded, const char *name, const struct buf *text,
                                   struct buf *error)
{
    struct config_messages messages = {0};
    config_fini(loaded);
    config_init(loaded);
    enum config_err err = config_load_text(loaded, name, buf_bytes(text), &messages);
    if (err != CONFIG_OK) {
        buf_append_string(error, "ERR Rewriting config file: ");
        buf_append(error, buf_bytes(&messages.error));
    }
    config_messages_free(&messages);
    return err;
}

/* An included file may override a directive after the line that has its value. Then the directive
 * is appended once more at the end. */
enum config_err config_rewrite_text(const struct config *config, const char *name,
                                    struct bytes old_text, struct buf *new_text, struct buf *error)
{
    struct rewrite rewrite = {.config = config, .text = new_text};
    struct config loaded;
    rewrite.directives = config_directives(&rewrite.count);
    ASSERT(rewrite.count <= DIRECTIVES_MAX);
    config_init(&loaded);
    rewrite_lines(&rewrite, old_text);
    append_missing_directives(&rewrite, &loaded, true);
    enum config_err err = reload_text(&loaded, name, new_text, error);
    if (err == CONFIG_OK && !has_same_values(&rewrite, &loaded)) {
        append_missing_directives(&rewrite, &loaded, false);
        err = reload_text(&loaded, name, new_text, error);
    }
    if (err == CONFIG_OK && !has_same_values(&rewrite, &loaded)) {
        buf_append_string(error, "ERR Rewriting config file: the new file would load to other "
                                 "values; check its include lines");
        err = CONFIG_BAD;
    }
    config_fini(&loaded);
    return err;
}

static enum config_err fail_with_errno(struct buf *error)
{
    buf_printf(error, "ERR Rewriting config file: %s", strerror(errno));
    return CONFIG_BAD;
}

enum config_err config_rewrite(const struct config *config, struct buf *error)
{
    if (config->path == NULL) {
        buf_append_string(error, "ERR The server is running without a config file");
        return CONFIG_BAD;
    }
    struct buf old_text = {0};
    struct buf new_text = {0};
    enum config_err err = CONFIG_BAD;
    if (!text_file_read(config->path, &old_text))
        err = fail_with_errno(error);
    else
        err = config_rewrite_text(config, config->path, buf_bytes(&old_text), &new_text, error);
    if (err == CONFIG_OK && new_text.size > TEXT_FILE_MAX) { /* The next start would refuse it. */
        errno = EFBIG;
        err = fail_with_errno(error);
    }
    bool has_changed = !bytes_equal(buf_bytes(&old_text), buf_bytes(&new_text));
    if (err == CONFIG_OK && has_changed && !text_file_replace(config->path, buf_bytes(&new_text)))
        err = fail_with_errno(error);
    buf_free(&old_text);
    buf_free(&new_text);
    return err;
}
