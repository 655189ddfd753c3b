#include "group.h"

#include "base/util/mem.h"

enum { OTHER_TIMEOUT_MS = 5000 };

static bool have_same(const struct side *a, const struct side *b, const char *field)
{
    return bytes_equal(side_text(a, field), side_text(b, field));
}

static bool is_known(const struct group *group, const struct side *side, const struct side *other)
{
    for (size_t i = 0; i < group->count; i++) {
        if (have_same(&group->others[i], other, "run_id"))
            return true;
    }
    return have_same(side, other, "run_id");
}

/* From this machine, the address may lead to an unrelated server. So the server must have the same
 * value as `side` in the INFO field `proof`, unless this is NULL. */
static bool add(struct group *group, const struct side *side, struct address address,
                const char *proof)
{
    struct side other = {.tool = side->tool, .failure = side->failure, .origin = side->origin};
    if (!side_init(&other))
        return false;
    client_set_timeout(other.client, OTHER_TIMEOUT_MS);
    bool is_found = side_connect(&other, address.text) &&
                    (proof == NULL || have_same(side, &other, proof) ||
                     failure_set(side->failure, TOOL_UNABLE, "%s has another %s than %s",
                                 address.text, proof, side_address(side)));
    if (is_found && side_is_quoin(&other) == side_is_quoin(side) &&
        !is_known(group, side, &other)) {
        group->others = mem_realloc(group->others, (group->count + 1) * sizeof(other));
        group->others[group->count++] = other;
    } else {
        side_fini(&other);
    }
    return is_found;
}

/* A member with both port and tls-port is listed with the former. So the second candidate for its
 * address has the port of the URL. */
static bool find_addresses(const struct side *side, const struct client_reply *member,
                           struct address out[static 2])
{
    const struct url *url = client_url(side->client);
    char host[MEMBERS_HOST_MAX + 1];
    uint16_t port;
    if (!url_parse_address(client_field(member, "address")->text, host, &port))
        return false;
    out[0] = address_of(bytes_of_string(host), port);
    out[1] = url->has_tls ? address_of(bytes_of_string(host), url->port) : out[0];
    return true;
}

static bool add_members(struct group *group, struct side *side)
{
    const struct client_reply *members = side_call(side, "RAFT MEMBERS");
    bool has_two_ports = side_text(side, "listener0").size > 0;
    for (size_t i = 0; members != NULL && i < members->count; i++) {
        const struct client_reply *member = &members->elements[i];
        struct address addresses[2];
        size_t count = group->count;
        if ((uint64_t)client_field(member, "node")->integer == side_number(side, "node") ||
            !find_addresses(side, member, addresses))
            continue;
        if (add(group, side, addresses[has_two_ports], "cluster_id") && group->count == count)
            failure_set(side->failure, TOOL_UNABLE, "the address of the node at %s is unknown",
                        addresses[0].text);
        if (group->count == count && client_field(member, "linked")->integer != 0)
            group->missing = *side->failure;
    }
    return members != NULL;
}

static void add_replicas(struct group *group, const struct side *side,
                         const struct sentinel_view *view)
{
    for (struct info_row row = {.rest = buf_bytes(&side->info)}; info_row_next(&row, "slave");) {
        uint64_t port = number_of(info_row_value(&row, "port")); /* Quoin announces no port. */
        if (port != 0 &&
            !add(group, side, address_of(info_row_value(&row, "ip"), port), "master_replid"))
            group->missing = *side->failure;
    }
    for (size_t i = 0; view != NULL && i < view->replica_count; i++) {
        const struct sentinel_replica *replica = &view->replicas[i];
        if (add(group, side, replica->address, NULL))
            continue;
        if (replica->is_down)
            tool_note(side->tool, "the replica %s is down, and is left out", replica->address.text);
        else
            group->missing = *side->failure;
    }
}

bool group_open(struct group *group, struct side *side, const struct sentinel_view *view)
{
    *group = (struct group){0};
    if (side_is_quoin(side))
        return add_members(group, side);
    add_replicas(group, side, view);
    return true;
}

void group_close(struct group *group)
{
    for (size_t i = 0; i < group->count; i++)
        side_fini(&group->others[i]);
    mem_free(group->others);
    *group = (struct group){0};
}

bool group_has_master_of(struct side *quoin, const struct side *replica)
{
    const struct client_reply *members = side_call(quoin, "RAFT MEMBERS");
    struct address master = side_master(replica), addresses[2];
    for (size_t i = 0; members != NULL && i < members->count; i++) {
        if (find_addresses(quoin, &members->elements[i], addresses) &&
            (strcmp(master.text, addresses[0].text) == 0 ||
             strcmp(master.text, addresses[1].text) == 0))
            return true;
    }
    return false;
}
