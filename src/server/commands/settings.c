/* The name of a catalog entry is that of the directive, never an alias. The data are the value as
 * CONFIG GET returns it. The text of CONFIG SET is not stored, because it can have any size, and a
 * row that is larger than entry-max cannot be sent in a snapshot. Catalog entries of settings are
 * never deleted. */
#include "server/commands/settings.h"

#include "base/config/value.h"
#include "base/util/mem.h"
#include "exec/catalog/changes.h"

enum { SHARE_RETRY_US = 1000 * 1000 };

struct settings {
    struct settings_options options;
    struct config configured; /* the directives of the cluster as they were at the start */
    bool has_changes;         /* options.changed must be called */
    /* For each position in the table of directives: CONFIG SET has changed it without a catalog
     * entry. */
    bool *is_local;
    size_t local_count;
    uint64_t retry_us; /* when settings_share may submit the next write */
};

static const struct config_directive *find_cluster_directive(struct bytes name)
{
    const struct config_directive *directive = config_find_directive(name);
    return directive != NULL && directive->is_of_cluster ? directive : NULL;
}

static void set_local(struct settings *settings, const struct config_directive *directive,
                      bool is_local)
{
    size_t count;
    bool *flag = &settings->is_local[directive - config_directives(&count)];
    settings->local_count = settings->local_count - *flag + is_local;
    *flag = is_local;
}

/* ---- applied catalog entries ---- */

/* Without this line, an operator who edits the configuration would not notice that this has no
 * effect. */
static void log_change(const struct settings *settings, const struct config_directive *directive)
{
    struct buf value = {0}, configured = {0};
    config_value_append(&value, directive, settings->options.config);
    config_value_append(&configured, directive, &settings->configured);
    buf_append_u8(&value, 0);
    buf_append_u8(&configured, 0);
    log_write(settings->options.log, LOG_LEVEL_NOTICE,
              "Settings: %s is '%s' in the cluster (CONFIG SET), and '%s' in the configuration of "
              "this node. The value of the cluster is used, also after a restart",
              directive->name, (const char *)value.data, (const char *)configured.data);
    buf_free(&value);
    buf_free(&configured);
}

static void apply_setting(void *context, const struct catalog_entry *entry)
{
    struct settings *settings = context;
    struct config *config = settings->options.config;
    struct bytes name = buf_bytes(&entry->name), value = buf_bytes(&entry->data);
    const struct config_directive *directive = find_cluster_directive(name);
    struct config parsed = {0};
    struct config_fault fault;
    if (!entry->exists)
        return;
    if (directive == NULL || !config_value_parse(directive, &parsed, &value, 1, &fault)) {
        log_write(settings->options.log, LOG_LEVEL_WARNING,
                  "Settings: this version does not accept the cluster's value of %.*s, and ignores "
                  "it. Set another value with CONFIG SET, or update this node",
                  (int)name.size, (const char *)name.data);
        return;
    }
    set_local(settings, directive, false);
    if (!config_value_is_equal(directive, config, &parsed)) {
        config_value_copy(directive, config, &parsed);
        settings->has_changes = true;
        log_change(settings, directive);
    }
    config_value_free(directive, &parsed);
}

static void finish_settings(void *context)
{
    struct settings *settings = context;
    if (settings->has_changes)
        settings->options.changed(settings->options.context);
    settings->has_changes = false;
}

struct settings *settings_new(const struct settings_options *options)
{
    size_t count;
    const struct config_directive *directives = config_directives(&count);
    struct settings *settings = mem_zero(sizeof(*settings));
    settings->options = *options;
    settings->is_local = mem_zero(count * sizeof(*settings->is_local));
    config_init(&settings->configured);
    for (size_t i = 0; i < count; i++) {
        if (directives[i].is_of_cluster)
            config_value_copy(&directives[i], &settings->configured, options->config);
    }
    catalog_owner_set_handler(options->owner, CATALOG_SETTING,
                              (struct catalog_handler){apply_setting, finish_settings, settings});
    return settings;
}

void settings_free(struct settings *settings)
{
    config_fini(&settings->configured);
    mem_free(settings->is_local);
    mem_free(settings);
}

/* ---- CONFIG SET ---- */

bool settings_need_catalog(const struct settings *settings, const struct bytes *pairs,
                           size_t pair_count, bool is_single_node)
{
    struct bytes data;
    for (size_t i = 0; i < pair_count; i++) {
        const struct config_directive *directive = find_cluster_directive(pairs[2 * i]);
        if (directive != NULL &&
            (!is_single_node || catalog_find(settings->options.catalog, CATALOG_SETTING,
                                             bytes_of_string(directive->name), &data)))
            return true;
    }
    return false;
}

static void append_setting(struct buf *argument, const struct config_directive *directive,
                           const struct config *config)
{
    struct buf value = {0};
    config_value_append(&value, directive, config);
    catalog_change_append_setting(argument, bytes_of_string(directive->name), buf_bytes(&value));
    buf_free(&value);
}

/* Frees the argument. */
static struct catalog_write *submit_argument(struct settings *settings, struct buf *argument,
                                             const struct catalog_author *author)
{
    struct catalog_write *write = catalog_writer_submit(
        catalog_owner_writer(settings->options.owner), CATALOG_CHANGE_SETTINGS, bytes_of(NULL, 0),
        buf_bytes(argument), author);
    buf_free(argument);
    return write;
}

struct catalog_write *settings_submit(struct settings *settings, const struct bytes *pairs,
                                      size_t pair_count, const struct catalog_author *author)
{
    struct buf argument = {0};
    for (size_t i = 0; i < pair_count; i++) {
        const struct config_directive *directive = find_cluster_directive(pairs[2 * i]);
        if (directive == NULL)
            continue;
        struct config parsed = {0};
        struct config_fault fault;
        bool is_valid = config_value_parse(directive, &parsed, &pairs[2 * i + 1], 1, &fault);
        ASSERT(is_valid);
        append_setting(&argument, directive, &parsed);
        config_value_free(directive, &parsed);
    }
    return submit_argument(settings, &argument, author);
}

/* ---- a single node that becomes a cluster ---- */

void settings_note_local_change(struct settings *settings, const struct bytes *pairs,
                                size_t pair_count)
{
    for (size_t i = 0; i < pair_count; i++) {
        const struct config_directive *directive = find_cluster_directive(pairs[2 * i]);
        if (directive != NULL)
            set_local(settings, directive, true);
    }
}

bool settings_are_local(const struct settings *settings)
{
    return settings->local_count > 0;
}

void settings_share(struct settings *settings, uint64_t now_us)
{
    /* A pending write may have a newer value, which the local one must not follow. */
    const struct catalog_writer *writer = catalog_owner_writer(settings->options.owner);
    if (now_us < settings->retry_us || catalog_writer_count(writer, CATALOG_CHANGE_SETTINGS) > 0)
        return;
    size_t count;
    const struct config_directive *directives = config_directives(&count);
    struct buf argument = {0};
    for (size_t i = 0; i < count; i++) {
        if (settings->is_local[i])
            append_setting(&argument, &directives[i], settings->options.config);
    }
    catalog_write_release(submit_argument(settings, &argument, NULL));
    settings->retry_us = now_us + SHARE_RETRY_US;
}
