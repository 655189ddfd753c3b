#include "migration.h"

#include <stdarg.h>
#include <unistd.h>

#include "../json.h"
#include "fence.h"
#include "group.h"

bool migration_init(struct migration *migration, struct tool *tool)
{
    const char *timeout = tool_option(tool, "--timeout"); /* side_init checks it. */
    *migration = (struct migration){
        .tool = tool,
        .source = {.tool = tool,
                   .failure = &migration->failure,
                   .origin = {"--from", tool_option(tool, "--from"), "QUOIN_FROM_AUTH"}},
        .target = {.tool = tool,
                   .failure = &migration->failure,
                   .origin = {"--to", tool_option(tool, "--to"), "QUOIN_TO_AUTH"}},
        .timeout_us =
            (timeout != NULL ? number_of(bytes_of_string(timeout)) : CLIENT_TIMEOUT_S) * 1000000,
        .is_forced = tool_option(tool, "--force") != NULL,
    };
    if (!side_init(&migration->source) || !side_init(&migration->target))
        return false;
    return !client_has_certificate_options(tool) || client_url(migration->source.client)->has_tls ||
           client_url(migration->target.client)->has_tls ||
           failure_set(&migration->failure, TOOL_UNABLE,
                       "certificates are used only if --from or --to begins with rediss://");
}

void migration_fini(struct migration *migration)
{
    side_fini(&migration->source);
    side_fini(&migration->target);
}

static bool check_kind(struct side *side)
{
    const char *problem = NULL;
    if (side_text(side, "sentinel_masters").size > 0)
        problem = "is a Sentinel. Give the address of a server, or for the source --sentinel URL "
                  "--from redis://MASTER-NAME";
    else if (side_reports(side, "cluster_enabled", "1"))
        problem = "has cluster-enabled yes, which this tool does not support. See 'By hand' in "
                  "conf/guide/migration.md";
    else if (!side_is_quoin(side) && !side_is_replica(side) && side_reports(side, "loading", "1"))
        problem = "is loading its data. Try again when it has finished";
    else if (side_reports(side, "has_majority", "0"))
        problem = "has no contact to a majority of its cluster. Name another node";
    return problem == NULL || failure_set(side->failure, TOOL_UNABLE, "%s %s %s",
                                          side->origin.option, side_address(side), problem);
}

#define LOCK_NAME "quoin-admin-switch"

/* The lock is the name of the connection, so it ends with the process. Each run sets the name
 * before it counts, so at least one of two runs finds the other. A server may need a moment to
 * notice the end of a run. */
static bool lock_side(struct side *side)
{
    enum { ATTEMPTS = 10, PAUSE_US = 200000 };
    static const char field[] = " name=" LOCK_NAME " ";
    if (side_call(side, "CLIENT SETNAME " LOCK_NAME) == NULL)
        return false;
    for (int attempt = 0; attempt < ATTEMPTS; attempt++, (void)usleep(PAUSE_US)) {
        const struct client_reply *clients = side_call(side, "CLIENT LIST");
        size_t count = 0;
        if (clients == NULL)
            return false;
        for (struct bytes rest = clients->text; rest.size > 0;) {
            struct bytes line = bytes_take_until(&rest, '\n');
            count += memmem(line.data, line.size, field, strlen(field)) != NULL;
        }
        if (count <= 1)
            return side_refresh(side);
    }
    return failure_set(side->failure, TOOL_UNABLE,
                       "another switch or abort is connected to %s. Wait for it or end it; CLIENT "
                       "LIST shows it as " LOCK_NAME,
                       side_address(side));
}

bool migration_connect_source(struct migration *migration)
{
    struct side *source = &migration->source;
    bool has_sentinel = tool_option(migration->tool, "--sentinel") != NULL;
    return (!has_sentinel || sentinels_query(source, &migration->view)) &&
           side_connect(source, has_sentinel ? migration->view.master.text : NULL) &&
           check_kind(source) && (!migration->is_exclusive || lock_side(source));
}

/* Returns whether the master of the replica is `side`, or belongs to the same group. */
static bool follows_group_of(const struct side *replica, struct side *side)
{
    struct bytes history = side_text(replica, "master_replid");
    if (strcmp(side_master(replica).text, side_address(side)) == 0)
        return true;
    if (side_is_quoin(side))
        return group_has_master_of(side, replica);
    return bytes_equal(history, side_text(side, "master_replid")) ||
           bytes_equal(history, side_text(side, "master_replid2"));
}

static enum stage find_stage_of_replica(struct migration *migration)
{
    struct address master = side_master(&migration->target);
    if (strcmp(master.text, side_address(&migration->source)) == 0)
        return STAGE_FOLLOWING;
    for (size_t i = 0; i < migration->view.replica_count; i++) {
        if (strcmp(master.text, migration->view.replicas[i].address.text) == 0)
            return STAGE_RELATED;
    }
    /* If the old master still serves, the source may be a replica that has left it long ago. */
    if (!side_is_quoin(&migration->source) &&
        side_reports(&migration->target, "master_link_status", "up"))
        return STAGE_APART;
    return follows_group_of(&migration->target, &migration->source) ? STAGE_RELATED : STAGE_APART;
}

static bool refuse_replica(struct migration *migration)
{
    struct side *source = &migration->source, *target = &migration->target;
    if (!side_is_replica(target) && follows_group_of(source, target))
        return failure_set(&migration->failure, TOOL_UNABLE,
                           "the source %s follows the target %s. Swap --from and --to",
                           side_address(source), side_address(target));
    return failure_set(&migration->failure, TOOL_UNABLE,
                       "the source %s is a replica, which may lack writes. Give its master %s as "
                       "--from",
                       side_address(source), side_master(source).text);
}

bool migration_examine(struct migration *migration)
{
    struct side *source = &migration->source, *target = &migration->target;
    uint64_t source_tag, target_tag;
    if (!migration_connect_source(migration) || !side_connect(target, NULL) || !check_kind(target))
        return false;
    if (side_is_quoin(source) == side_is_quoin(target))
        return failure_set(&migration->failure, TOOL_UNABLE,
                           "%s and %s are both %s. One of --from and --to must be Quoin, and the "
                           "other Redis or Valkey",
                           side_address(source), side_address(target),
                           side_is_quoin(source) ? "Quoin" : "Redis or Valkey");
    if (migration->is_exclusive && !lock_side(target))
        return false;
    if (!fence_read(source, &source_tag) || !fence_read(target, &target_tag))
        return false;
    migration->is_fenced = source_tag != 0;
    bool is_own_fence = source_tag == fence_tag_of(target);
    if (side_is_replica(target) && (is_own_fence || !migration->is_fenced))
        migration->stage = find_stage_of_replica(migration);
    else if (is_own_fence && target_tag == 0)
        migration->stage = STAGE_SWITCHED;
    else
        migration->stage = STAGE_APART;
    return migration->stage == STAGE_SWITCHED || !side_is_replica(source) ||
           refuse_replica(migration);
}

bool migration_check_following(struct migration *migration)
{
    const char *source = side_address(&migration->source);
    const char *target = side_address(&migration->target);
    if (migration->stage == STAGE_FOLLOWING)
        return true;
    if (migration->stage == STAGE_SWITCHED)
        return failure_set(&migration->failure, TOOL_UNABLE,
                           "the switch has taken place, so %s has newer data than %s. To return, "
                           "swap --from and --to, and give --force",
                           target, source);
    if (migration->is_fenced)
        return failure_set(&migration->failure, TOOL_UNABLE,
                           "%s refuses writes since a switch, and %s is not its target, or does "
                           "not follow it. Check "
                           "both addresses. If the switch was interrupted, run 'migrate abort'",
                           source, target);
    if (side_is_replica(&migration->target))
        return failure_set(&migration->failure, TOOL_PROBLEM,
                           "%s follows %s, and not %s. Correct --from, or run 'migrate follow'",
                           target, side_master(&migration->target).text, source);
    return failure_set(&migration->failure, TOOL_PROBLEM,
                       "%s does not follow %s. Begin with 'migrate follow'", target, source);
}

bool migration_print(const struct migration *migration, const char *state, const char *format, ...)
{
    struct json json = {.to = stdout};
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (!migration->tool->is_json) {
        (void)printf("%s: %s\n", state, text);
        return true;
    }
    json_begin(&json, NULL, '{');
    json_string(&json, "state", state);
    json_string(&json, "text", text);
    json_end(&json, '}');
    return true;
}

bool migration_print_switched(const struct migration *migration)
{
    return migration_print(migration, "switched", "%s accepts writes, and %s refuses them",
                           side_address(&migration->target), side_address(&migration->source));
}
