/* CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. */
#include "server/commands/client_commands.h"
#include "server/push/invalidation.h"
#include "server/request/requests.h"
#include "server/session/session.h"

enum { PREFIXES_MAX = 256 }; /* maximum number of prefixes of one client */

struct tracking_options {
    struct tracking_mode wanted;
    int prefixes[PREFIXES_MAX]; /* positions of the PREFIX values in the arguments */
    int prefix_count;
};

static bool parse_redirect(struct call *c, int position, struct tracking_mode *wanted)
{
    int64_t id;
    if (wanted->redirect != 0) {
        call_error(c, "ERR A client can only redirect to a single other client");
        return false;
    }
    if (!call_parse_int(c, position, &id))
        return false;
    wanted->redirect = (uint64_t)id;
    if (invalidation_find_receiver(c->session->sessions, wanted->redirect) != NULL)
        return true;
    call_error(c, "ERR The client ID you want redirect to does not exist");
    return false;
}

static bool parse_options(struct call *c, struct tracking_options *options)
{
    struct tracking_mode *wanted = &options->wanted;
    for (int i = 3; i < c->argc; i++) {
        bool has_value = i + 1 < c->argc;
        if (call_is_word(c, i, "redirect") && has_value) {
            if (!parse_redirect(c, ++i, wanted))
                return false;
        } else if (call_is_word(c, i, "bcast")) {
            wanted->is_broadcast = true;
        } else if (call_is_word(c, i, "optin")) {
            wanted->is_optin = true;
        } else if (call_is_word(c, i, "optout")) {
            wanted->is_optout = true;
        } else if (call_is_word(c, i, "noloop")) {
            wanted->is_noloop = true;
        } else if (call_is_word(c, i, "prefix") && has_value) {
            if (options->prefix_count < PREFIXES_MAX)
                options->prefixes[options->prefix_count] = i + 1;
            options->prefix_count++;
            i++;
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    return true;
}

/* Returns whether the options may be combined with each other and with the present mode of the
 * client. If not, writes the error reply. */
static bool check_options(struct call *c, const struct tracking_options *options)
{
    const struct tracking_mode *wanted = &options->wanted;
    const struct client_tracking *now = c->session->tracking;
    const char *error = NULL;
    if (options->prefix_count + (now == NULL ? 0 : now->prefix_count) > PREFIXES_MAX)
        error = "ERR a client can have at most 256 prefixes";
    else if (options->prefix_count > 0 && !wanted->is_broadcast)
        error = "ERR PREFIX option requires BCAST mode to be enabled";
    else if (now != NULL && now->is_broadcast != wanted->is_broadcast)
        error = "ERR You can't switch BCAST mode on/off before disabling tracking for this client, "
                "and then re-enabling it with a different mode.";
    else if (wanted->is_broadcast && (wanted->is_optin || wanted->is_optout))
        error = "ERR OPTIN and OPTOUT are not compatible with BCAST";
    else if (wanted->is_optin && wanted->is_optout)
        error = "ERR You can't specify both OPTIN mode and OPTOUT mode";
    else if (now != NULL &&
             ((wanted->is_optin && now->is_optout) || (wanted->is_optout && now->is_optin)))
        error = "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, "
                "and then re-enabling it with a different mode.";
    if (error != NULL)
        call_error(c, "%s", error);
    return error == NULL;
}

/* Returns whether one of the texts begins with the other one. */
static bool is_prefix_of_other(struct bytes a, struct bytes b)
{
    return bytes_start_with(a, b) || bytes_start_with(b, a);
}

static bool refuse_overlap(struct call *c, struct bytes text, const char *which, struct bytes other)
{
    if (!is_prefix_of_other(text, other))
        return false;
    call_error(
        c,
        "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single client must "
        "not overlap.",
        (int)text.size, (const char *)text.data, which, (int)other.size, (const char *)other.data);
    return true;
}

/* If the text overlaps several prefixes of the client, Redis names the lowest one. */
static bool refuse_existing_overlap(struct call *c, struct bytes text)
{
    struct bytes other, lowest = {0};
    bool overlaps = false;
    const struct list *at = NULL;
    while (tracking_next_prefix(c->session, &at, &other)) {
        if (is_prefix_of_other(text, other) && (!overlaps || bytes_compare(other, lowest) < 0)) {
            lowest = other;
            overlaps = true;
        }
    }
    return overlaps && refuse_overlap(c, text, "an existing", lowest);
}

/* Returns whether no two prefixes of the client overlap. If two do, writes the error reply. */
static bool check_prefixes(struct call *c, const struct tracking_options *options)
{
    for (int i = 0; i < options->prefix_count; i++) {
        struct bytes text = c->argv[options->prefixes[i]];
        if (refuse_existing_overlap(c, text))
            return false;
        for (int j = i + 1; j < options->prefix_count; j++) {
            if (refuse_overlap(c, text, "another provided", c->argv[options->prefixes[j]]))
                return false;
        }
    }
    return true;
}

/* In a transaction over several shards, the command runs after the reads, whose locks are released
 * by then (exec/request/local_commands.h). So their keys may have changed without a message. */
static void invalidate_untracked_reads(struct call *c)
{
    if (c->in_transaction && c->session->request->wait.txn != NULL)
        tracking_invalidate_cache(c->session);
}

void client_tracking(struct call *c)
{
    struct tracking_options options = {0};
    bool is_on = call_is_word(c, 2, "on");
    if (!is_on && !call_is_word(c, 2, "off")) {
        call_error_syntax(c);
        return;
    }
    if (!parse_options(c, &options))
        return;
    if (!is_on) {
        tracking_stop(c->session);
        reply_ok(&c->reply);
        return;
    }
    if (!check_options(c, &options) || !check_prefixes(c, &options))
        return;
    tracking_start(requests_of(c->session)->tracking, c->session, &options.wanted);
    for (int i = 0; i < options.prefix_count; i++)
        tracking_add_prefix(c->session, c->argv[options.prefixes[i]]);
    if (options.wanted.is_broadcast && options.prefix_count == 0)
        tracking_add_prefix(c->session, BYTES_LITERAL(""));
    invalidate_untracked_reads(c);
    reply_ok(&c->reply);
}

void client_caching(struct call *c)
{
    struct client_tracking *tracking = c->session->tracking;
    bool is_yes = call_is_word(c, 2, "yes");
    if (tracking == NULL) {
        call_error(c, "ERR CLIENT CACHING can be called only when the client is in tracking mode "
                      "with OPTIN or OPTOUT mode enabled");
    } else if (!is_yes && !call_is_word(c, 2, "no")) {
        call_error_syntax(c);
    } else if (is_yes && !tracking->is_optin) {
        call_error(c, "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN "
                      "mode.");
    } else if (!is_yes && !tracking->is_optout) {
        call_error(c, "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT "
                      "mode.");
    } else {
        tracking_set_caching(c->session);
        invalidate_untracked_reads(c);
        reply_ok(&c->reply);
    }
}

void client_getredir(struct call *c)
{
    const struct client_tracking *tracking = c->session->tracking;
    reply_int(&c->reply, tracking == NULL ? -1 : (int64_t)tracking->redirect);
}

/* Replies with the flags of CLIENT TRACKINGINFO. Returns their number. */
static size_t reply_tracking_flags(struct call *c, const struct client_tracking *tracking)
{
    const struct {
        bool is_set;
        const char *name;
    } flags[] = {
        {tracking->is_broadcast, "bcast"},
        {tracking->is_optin, "optin"},
        {tracking->is_optin && tracking->is_caching_set, "caching-yes"},
        {tracking->is_optout, "optout"},
        {tracking->is_optout && tracking->is_caching_set, "caching-no"},
        {tracking->is_noloop, "noloop"},
        {tracking->is_redirect_broken, "broken_redirect"},
    };
    size_t count = 1;
    reply_bulk_string(&c->reply, "on");
    for (size_t i = 0; i < COUNT_OF(flags); i++) {
        if (!flags[i].is_set)
            continue;
        reply_bulk_string(&c->reply, flags[i].name);
        count++;
    }
    return count;
}

void client_trackinginfo(struct call *c)
{
    const struct session *session = c->session;
    reply_map(&c->reply, 3);
    reply_bulk_string(&c->reply, "flags");
    size_t mark = reply_defer(&c->reply), count = 1;
    if (session->tracking == NULL)
        reply_bulk_string(&c->reply, "off");
    else
        count = reply_tracking_flags(c, session->tracking);
    reply_defer_set(&c->reply, mark, count);
    reply_bulk_string(&c->reply, "redirect");
    client_getredir(c);
    reply_bulk_string(&c->reply, "prefixes");
    mark = reply_defer(&c->reply);
    const struct list *at = NULL;
    struct bytes text;
    for (count = 0; tracking_next_prefix(session, &at, &text); count++)
        reply_bulk(&c->reply, text);
    reply_defer_array(&c->reply, mark, count);
}
