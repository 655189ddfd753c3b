/* The name of a catalog entry is that of the directive, never an alias. The data are the value as
 * CONFIG GET returns it. The text of CONFIG SET is not stored, because it can have any size, and a
 * row that is larger than entry-max cannot be sent in a snapshot. Catalog entries of settings are
 * never deleted. The catalog entry for the file of a member has the name "file:" and its number. */
#include "server/commands/settings.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/config/value.h"
#include "base/metrics/metrics.h"
#include "base/util/mem.h"
#include "exec/catalog/changes.h"
#include "raft/group/shard.h"
#include "server/commands/retention.h"

enum { SHARE_RETRY_US = 1000 * 1000, FILE_NAME_SIZE = 32 };

struct settings {
    struct settings_options options;
    struct config configured; /* the directives of the cluster as they were at the start */
    bool has_changes;         /* options.changed must be called */
    /* For each position in the table of directives: CONFIG SET has changed it without a catalog
     * entry. */
    bool *is_local;
    size_t local_count;
    uint64_t retry_us; /* when the next write may be submitted */

    /* The directives of retention.h. */
    struct config own;            /* the values of CONFIG SET, or else those of the file */
    bool is_set[RETENTION_COUNT]; /* CONFIG SET has replaced the values of all files */
    bool is_first_start;
    bool has_caught_up; /* Until then, the catalog may lack the entries of the other members. */
    bool must_store_file;
    uint64_t members_version; /* of the last combination; UINT64_MAX: there was none */
    const char *conflict;     /* the name of a directive whose values differ, or "none" */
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

/* ---- the files of the members ---- */

static struct bytes name_file_entry(uint64_t node, char name[static FILE_NAME_SIZE])
{
    (void)snprintf(name, FILE_NAME_SIZE, CATALOG_FILE_SETTING "%" PRIu64, node);
    return bytes_of_string(name);
}

static bool find_file_entry(const struct settings *settings, uint64_t node, struct bytes *data)
{
    char name[FILE_NAME_SIZE];
    *data = (struct bytes){0};
    return catalog_find_applied(settings->options.catalog, CATALOG_SETTING,
                                name_file_entry(node, name), data);
}

/* Each member stores its file, also one with the defaults. So a member without a catalog entry is
 * new, and does not count yet. But a restarted node may lack the entries until it has caught up.
 * Meanwhile it assumes the defaults. */
static void read_file_of_member(const struct settings *settings, uint64_t node, struct config *out)
{
    struct bytes data;
    bool counts = find_file_entry(settings, node, &data) ||
                  (!settings->is_first_start && !settings->has_caught_up);
    retention_parse(data, out);
    for (size_t i = 0; i < RETENTION_COUNT; i++) {
        if (settings->is_set[i] || !counts)
            config_value_copy(retention_directive(i), out, &settings->own);
    }
}

static bool is_file_entry_outdated(const struct settings *settings)
{
    struct bytes data;
    struct config stored = {0};
    if (!find_file_entry(settings, settings->options.node_id, &data))
        return true;
    retention_parse(data, &stored);
    for (size_t i = 0; i < RETENTION_COUNT; i++) {
        if (!config_value_is_equal(retention_directive(i), &stored, &settings->configured))
            return true;
    }
    return false;
}

static void note_conflict(struct settings *settings, const struct config_directive *directive)
{
    if (directive != NULL && directive->name != settings->conflict)
        log_write(settings->options.log, LOG_LEVEL_WARNING,
                  "Settings: the configuration files of the nodes differ in %s. The cluster uses "
                  "the values that keep most data. Make the files equal, or send CONFIG SET",
                  directive->name);
    settings->conflict = directive == NULL ? "none" : directive->name;
}

static void combine_files(struct settings *settings)
{
    const struct shard *shard = settings->options.first_shard;
    const struct members *members = shard_members(shard);
    struct config *files = mem_zero((members->count + 1) * sizeof(*files)), combined = {0};
    size_t count = 0;
    files[count++] = settings->own;
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].is_voter && members->at[i].node != settings->options.node_id)
            read_file_of_member(settings, members->at[i].node, &files[count++]);
    }
    retention_combine(files, count, &combined);
    for (size_t i = 0; i < RETENTION_COUNT; i++) {
        const struct config_directive *directive = retention_directive(i);
        if (config_value_is_equal(directive, settings->options.config, &combined))
            continue;
        config_value_copy(directive, settings->options.config, &combined);
        settings->has_changes = true;
    }
    if (settings->has_caught_up)
        note_conflict(settings, retention_find_conflict(files, count));
    settings->must_store_file = is_file_entry_outdated(settings);
    settings->members_version = shard_members_version(shard);
    mem_free(files);
}

static void replace_file_values(struct settings *settings, const struct config_directive *directive,
                                const struct config *from)
{
    for (size_t i = 0; i < RETENTION_COUNT; i++) {
        if (retention_directive(i) != directive)
            continue;
        config_value_copy(directive, &settings->own, from);
        settings->is_set[i] = true;
    }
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
    if (!entry->exists || bytes_start_with(name, BYTES_LITERAL(CATALOG_FILE_SETTING)))
        return;
    if (directive == NULL || !config_value_parse(directive, &parsed, &value, 1, &fault)) {
        log_write(settings->options.log, LOG_LEVEL_WARNING,
                  "Settings: this version does not accept the cluster's value of %.*s, and ignores "
                  "it. Set another value with CONFIG SET, or update this node",
                  (int)name.size, (const char *)name.data);
        return;
    }
    set_local(settings, directive, false);
    replace_file_values(settings, directive, &parsed);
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
    if (settings->options.first_shard != NULL)
        combine_files(settings);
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
    for (size_t i = 0; i < RETENTION_COUNT; i++) {
        config_value_copy(retention_directive(i), &settings->configured, options->config);
        config_value_copy(retention_directive(i), &settings->own, options->config);
    }
    settings->is_first_start =
        options->first_shard != NULL && shard_last_index(options->first_shard) == 0;
    settings->members_version = UINT64_MAX;
    settings->conflict = "none";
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
        if (directive == NULL)
            continue;
        set_local(settings, directive, true);
        replace_file_values(settings, directive, settings->options.config);
    }
}

/* ---- each turn ---- */

static void append_own_file(const struct settings *settings, struct buf *argument)
{
    char name[FILE_NAME_SIZE];
    struct buf data = {0};
    retention_append(&data, &settings->configured);
    catalog_change_append_setting(argument, name_file_entry(settings->options.node_id, name),
                                  buf_bytes(&data));
    buf_free(&data);
}

static void store_values(struct settings *settings, uint64_t now_us)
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
    if (settings->must_store_file)
        append_own_file(settings, &argument);
    catalog_write_release(submit_argument(settings, &argument, NULL));
    settings->retry_us = now_us + SHARE_RETRY_US;
}

static bool is_up_to_date(const struct shard *shard)
{
    return shard_may_execute(shard) || (shard_leader(shard) != 0 && shard_is_readable(shard));
}

void settings_update(struct settings *settings, uint64_t now_us)
{
    const struct shard *shard = settings->options.first_shard;
    if (shard == NULL)
        return;
    bool catches_up = !settings->has_caught_up && is_up_to_date(shard);
    settings->has_caught_up |= catches_up;
    if (catches_up || settings->members_version != shard_members_version(shard))
        finish_settings(settings);
    if ((settings->local_count > 0 || settings->must_store_file) &&
        shard_members(shard)->count > 1 && is_up_to_date(shard))
        store_values(settings, now_us);
}

void settings_add_metrics(struct settings *settings, struct metrics *metrics)
{
    static const struct metric rows[] = {
        {"conflicting_directive", METRIC_TEXT, UNIT_NONE, METRIC_AT(struct settings, conflict),
         "A directive that deletes data, and differs in the files of the voters; or none."},
        {0},
    };
    static const struct metric_table table = {.section = SECTION_RAFT, .rows = rows};
    metrics_add(metrics, &table, settings);
}
