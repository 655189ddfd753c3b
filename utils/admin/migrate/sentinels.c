#include "sentinels.h"

enum { SENTINEL_TIMEOUT_MS = 3000 }; /* of each but the last */

static const struct client_reply *query(struct side *sentinel, const char *what, const char *name)
{
    struct bytes words[] = {BYTES_LITERAL("SENTINEL"), bytes_of_string(what),
                            bytes_of_string(name)};
    return side_call_words(sentinel, words, COUNT_OF(words));
}

static bool read_master(struct side *sentinel, const char *name, struct sentinel_view *view)
{
    if (side_text(sentinel, "sentinel_masters").size == 0)
        return failure_set(sentinel->failure, TOOL_UNABLE,
                           "--sentinel %s is not a Sentinel, whose usual port is 26379",
                           side_address(sentinel));
    const struct client_reply *reply = query(sentinel, "GET-MASTER-ADDR-BY-NAME", name);
    if (reply == NULL)
        return false;
    if (reply->count != 2)
        return failure_set(sentinel->failure, TOOL_UNABLE,
                           "--sentinel %s has no master '%s'. In --from, replace the host by a "
                           "name that SENTINEL MASTERS lists",
                           side_address(sentinel), name);
    view->master = address_of(reply->elements[0].text, number_of(reply->elements[1].text));
    return true;
}

static bool is_down(struct bytes flags)
{
    while (flags.size > 0) {
        if (bytes_is_word(bytes_take_until(&flags, ','), "s_down"))
            return true;
    }
    return false;
}

static bool read_replicas(struct side *sentinel, const char *name, struct sentinel_view *view)
{
    const struct client_reply *reply = query(sentinel, "REPLICAS", name);
    view->replica_count = 0;
    for (size_t i = 0; reply != NULL && i < reply->count; i++) {
        const struct client_reply *replica = &reply->elements[i];
        uint64_t port = number_of(client_field(replica, "port")->text);
        if (port == 0) /* Quoin announces no port. */
            continue;
        if (view->replica_count == SENTINEL_REPLICAS_MAX)
            return failure_set(sentinel->failure, TOOL_UNABLE,
                               "--sentinel %s lists more than %d replicas. SENTINEL RESET removes "
                               "those that no longer exist",
                               side_address(sentinel), SENTINEL_REPLICAS_MAX);
        view->replicas[view->replica_count++] = (struct sentinel_replica){
            .address = address_of(client_field(replica, "ip")->text, port),
            .is_down = is_down(client_field(replica, "flags")->text)};
    }
    return reply != NULL;
}

bool sentinels_query(const struct side *source, struct sentinel_view *view)
{
    const char *name = client_url(source->client)->host;
    struct bytes rest = bytes_of_string(tool_option(source->tool, "--sentinel"));
    bool is_valid, is_found;
    do {
        struct buf url = {0};
        buf_append(&url, bytes_take_until(&rest, ','));
        buf_append_u8(&url, 0);
        struct side sentinel = {
            .tool = source->tool,
            .failure = source->failure,
            .origin = {"--sentinel", (const char *)url.data, "QUOIN_SENTINEL_AUTH"}};
        is_valid = side_init(&sentinel);
        if (is_valid && rest.size > 0)
            client_set_timeout(sentinel.client, SENTINEL_TIMEOUT_MS);
        is_found = is_valid && side_connect(&sentinel, NULL) &&
                   read_master(&sentinel, name, view) && read_replicas(&sentinel, name, view);
        side_fini(&sentinel);
        buf_free(&url);
    } while (is_valid && !is_found && rest.size > 0);
    return is_found;
}
