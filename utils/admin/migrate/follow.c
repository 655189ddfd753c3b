#include "follow.h"

#include <inttypes.h>
#include <unistd.h>

#include "../json.h"
#include "base/os/clock.h"
#include "group.h"
#include "lag.h"

enum { SECOND_US = 1000000, POLL_US = 100000, LOGIN_PERIOD_US = 3 * SECOND_US };

/* ---- the link ---- */

static bool set_login(struct side *node, const struct url *url)
{
    return side_set_config(node, "masteruser",
                           url->user.size > 0 ? buf_bytes(&url->user) : BYTES_LITERAL("default")) &&
           side_set_config(node, "masterauth", buf_bytes(&url->password));
}

/* Any member of a cluster may have to open the link, and forgets the login at a restart. */
static bool share_login(struct side *replica, const struct side *master)
{
    const struct url *url = client_url(master->client);
    struct group group = {0};
    if (url->password.size == 0)
        return true;
    bool is_set =
        set_login(replica, url) && (!side_is_quoin(replica) || group_open(&group, replica, NULL));
    for (size_t i = 0; i < group.count; i++) {
        if (!set_login(&group.others[i], url))
            group.missing = *replica->failure;
    }
    if (group.missing.code != TOOL_OK)
        tool_note(replica->tool, "%s. Set masteruser and masterauth on this node yourself",
                  group.missing.text);
    group_close(&group);
    return is_set;
}

bool follow_attach(struct side *replica, const struct side *master)
{
    const char *address = side_address(master), *colon = strrchr(address, ':');
    struct bytes words[] = {BYTES_LITERAL("REPLICAOF"),
                            bytes_of(address, (size_t)(colon - address)),
                            bytes_of_string(colon + 1)};
    return share_login(replica, master) && side_call_words(replica, words, COUNT_OF(words)) != NULL;
}

/* ---- checks before REPLICAOF ---- */

bool follow_check_tls(struct side *replica, const struct side *master)
{
    bool has_tls = client_url(master->client)->has_tls;
    struct bytes value;
    return side_get_config(replica, "tls-replication", &value) &&
           (bytes_is_word(value, "yes") == has_tls ||
            failure_set(replica->failure, TOOL_UNABLE,
                        "%s must follow %s, which is a port %s TLS. Start %s with tls-replication "
                        "%s, or give another port in %s",
                        side_address(replica), side_address(master), has_tls ? "with" : "without",
                        side_is_quoin(replica) ? "each node of Quoin" : "Redis",
                        has_tls ? "yes" : "no", master->origin.option));
}

bool follow_check_unwatched(struct side *target)
{
    if (side_is_quoin(target))
        return true;
    const struct client_reply *reply = side_call(target, "PUBSUB NUMSUB __sentinel__:hello");
    return reply != NULL &&
           (client_field(reply, "__sentinel__:hello")->integer == 0 ||
            failure_set(
                target->failure, TOOL_UNABLE,
                "a Sentinel watches the target %s, and would change its role. Send SENTINEL "
                "REMOVE to each Sentinel, and SENTINEL MONITOR only after the switch",
                side_address(target)));
}

static bool check_databases(struct migration *migration)
{
    struct info_row row = {.rest = buf_bytes(&migration->source.info)};
    struct bytes count;
    uint64_t highest = 0;
    while (info_row_next(&row, "db"))
        highest = row.number > highest ? row.number : highest;
    return side_get_config(&migration->target, "databases", &count) &&
           (highest < number_of(count) ||
            failure_set(&migration->failure, TOOL_UNABLE,
                        "the source has keys in database %" PRIu64
                        ". Start the target with databases %" PRIu64 " or more",
                        highest, highest + 1));
}

/* A node of Quoin without an archive refuses CHANGES with the same reason as PSYNC. */
static bool check_stream(struct side *source)
{
    return !side_is_quoin(source) || side_call(source, "CHANGES NOW") != NULL;
}

/* INFO of a follower lacks the newest writes, so DBSIZE must confirm that Quoin is empty. The
 * partial data of an import cannot be read, and are counted by INFO alone. */
static bool count_keys(struct side *side, uint64_t *count)
{
    struct bytes text;
    *count = side_key_count(side);
    if (!side_is_quoin(side))
        return true;
    if (!side_get_config(side, "databases", &text))
        return false;
    for (uint64_t at = 0, end = number_of(text); at < end && *count == 0; at++) {
        const struct client_reply *size =
            side_call(side, "SELECT %" PRIu64, at) != NULL ? side_call(side, "DBSIZE") : NULL;
        if (size == NULL)
            return side_has_refused(side, "LOADING");
        *count = (uint64_t)size->integer;
    }
    return true;
}

static bool check_nothing_is_lost(struct migration *migration)
{
    struct side *source = &migration->source, *target = &migration->target;
    uint64_t source_count, target_count;
    if (!count_keys(source, &source_count) || !count_keys(target, &target_count))
        return false;
    uint64_t library_count = side_number(target, "number_of_libraries");
    if (source_count == 0 && target_count > 0)
        return failure_set(&migration->failure, TOOL_UNABLE,
                           "the source %s is empty, and the target %s has %" PRIu64
                           " keys, which would be deleted. Are --from and --to swapped?",
                           side_address(source), side_address(target), target_count);
    if (migration->stage == STAGE_RELATED || migration->is_forced)
        return true;
    if (side_is_replica(target) && side_reports(target, "master_link_status", "up"))
        return failure_set(&migration->failure, TOOL_NEEDS_FORCE,
                           "the target %s follows another server, %s. Check --from and --to; "
                           "--force replaces its data",
                           side_address(target), side_master(target).text);
    return target_count + library_count == 0 ||
           failure_set(&migration->failure, TOOL_NEEDS_FORCE,
                       "the target %s has %" PRIu64 " keys and %" PRIu64
                       " function libraries, and the source %s has %" PRIu64
                       " keys. Are --from and --to swapped? If not, --force deletes the data of "
                       "the target",
                       side_address(target), target_count, library_count, side_address(source),
                       source_count);
}

/* A source with a fence may have older data than the target, so not even --force attaches to it. */
static bool attach_target(struct migration *migration)
{
    struct side *source = &migration->source, *target = &migration->target;
    if (migration->stage == STAGE_FOLLOWING || migration->is_fenced)
        return migration_check_following(migration);
    return check_nothing_is_lost(migration) && follow_check_unwatched(target) &&
           check_databases(migration) && follow_check_tls(target, source) && check_stream(source) &&
           follow_attach(target, source);
}

/* ---- the lag ---- */

static const char *state_name(const struct migration *migration, const struct lag *lag)
{
    static const char *const names[] = {[LAG_DOWN] = "connecting",
                                        [LAG_COPYING] = "copying",
                                        [LAG_BEHIND] = "behind",
                                        [LAG_CAUGHT_UP] = "following"};
    return migration->is_fenced ? "switching" : names[lag->state];
}

static void print_lag(const struct migration *migration, const struct lag *lag)
{
    struct json json = {.to = stdout};
    if (migration->is_fenced)
        tool_note(migration->tool, "the source refuses writes. Unless a switch is running, run "
                                   "'migrate switch' again, or 'migrate abort'");
    if (!migration->tool->is_json || lag->state < LAG_BEHIND) {
        migration_print(migration, state_name(migration, lag), "%s", lag->text);
        return;
    }
    json_begin(&json, NULL, '{');
    json_string(&json, "state", state_name(migration, lag));
    json_string(&json, "text", lag->text);
    json_number(&json, "lag_ms", lag->time_us / 1000);
    json_number(&json, "lag_bytes", lag->size);
    json_end(&json, '}');
}

bool follow_print_status(struct migration *migration)
{
    struct lag lag;
    if (!migration_examine(migration))
        return false;
    if (migration->stage == STAGE_SWITCHED)
        return migration_print_switched(migration);
    if (!migration_check_following(migration) || !lag_measure(migration, SECOND_US, &lag))
        return false;
    print_lag(migration, &lag);
    migration->failure = (struct failure){.code = TOOL_PROBLEM};
    return lag.state == LAG_CAUGHT_UP && !migration->is_fenced;
}

/* ---- following ---- */

struct watch {
    bool is_endless;
    uint64_t linked_us, printed_us, login_us; /* when each has last happened, since boot */
};

/* Mends the link after a failover or a restart, and measures the lag. */
static bool tend_link(struct migration *migration, struct watch *watch, struct lag *lag)
{
    if (!attach_target(migration) || !lag_measure(migration, SECOND_US, lag))
        return false;
    if (lag->state != LAG_DOWN) {
        watch->linked_us = clock_boot_us();
    } else if (clock_boot_us() - watch->login_us >= LOGIN_PERIOD_US) {
        watch->login_us = clock_boot_us();
        return share_login(&migration->target, &migration->source);
    }
    return true;
}

/* `lag` is NULL after a failure. */
static void print_progress(const struct migration *migration, struct watch *watch,
                           const struct lag *lag)
{
    if (!watch->is_endless && clock_boot_us() - watch->printed_us < SECOND_US)
        return;
    watch->printed_us = clock_boot_us();
    if (lag == NULL)
        tool_note(migration->tool, "trying again: %s", migration->failure.text);
    else if (watch->is_endless)
        print_lag(migration, lag);
    else
        tool_note(migration->tool, "%s: %s", state_name(migration, lag), lag->text);
    (void)fflush(stdout);
}

/* A target that has left the source may have accepted writes, so it is never attached again. */
static bool watch_link(struct migration *migration, struct watch *watch)
{
    for (struct lag lag;; (void)usleep(watch->is_endless ? SECOND_US : POLL_US)) {
        bool is_examined = migration_examine(migration);
        if (is_examined && migration->stage == STAGE_SWITCHED)
            return migration_print_switched(migration);
        if (is_examined && !side_is_replica(&migration->target))
            return migration_check_following(migration);
        bool is_measured = is_examined && tend_link(migration, watch, &lag);
        if (!watch->is_endless && is_measured && lag.state == LAG_CAUGHT_UP) {
            print_lag(migration, &lag);
            return true;
        }
        if (!watch->is_endless && clock_boot_us() - watch->linked_us > migration->timeout_us)
            return is_measured &&
                   failure_set(&migration->failure, TOOL_PROBLEM,
                               "%s. The target keeps trying; see its log. It must reach the source "
                               "at this address, and the user of --from needs +psync +replconf",
                               lag.text);
        print_progress(migration, watch, is_measured ? &lag : NULL);
    }
}

bool follow_run(struct migration *migration)
{
    if (!migration_examine(migration) || !attach_target(migration))
        return false;
    uint64_t now_us = clock_boot_us();
    struct watch watch = {.is_endless = tool_option(migration->tool, "--watch") != NULL,
                          .linked_us = now_us,
                          .printed_us = now_us,
                          .login_us = migration->stage == STAGE_FOLLOWING ? 0 : now_us};
    migration->is_forced = false; /* It was meant for the data that the operator has seen. */
    return watch_link(migration, &watch);
}
