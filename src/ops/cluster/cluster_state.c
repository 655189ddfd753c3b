#include "ops/cluster/cluster_state.h"

#include <stdio.h>

#include "base/util/hash.h"

typedef unsigned long long ull;

const struct members *cluster_members(const struct cluster_state *cluster)
{
    return shard_members(cluster_shard(cluster, 0));
}

/* Writes the name of a node or shard: 40 hexadecimal digits, as in Redis. A name does not change
 * while the data directory exists. */
static void write_hex_name(uint64_t store, uint64_t number, uint64_t salt,
                           char out[static CLUSTER_NAME_SIZE + 1])
{
    uint64_t hash = hash_bytes(bytes_of((const uint8_t *)&store, sizeof(store)), salt);
    int size = snprintf(out, CLUSTER_NAME_SIZE + 1, "%016llx%08llx%016llx", (ull)store,
                        (ull)(number & UINT32_MAX), (ull)hash);
    ASSERT(size == CLUSTER_NAME_SIZE); /* clients refuse names of any other length */
}

void cluster_write_member_name(const struct member *member, char out[static CLUSTER_NAME_SIZE + 1])
{
    write_hex_name(member->store_id, member->node, member->node, out);
}

/* Writes the name of a shard. The inverted number as salt makes it differ from node names, even if
 * the store id and the cluster id were equal. */
void cluster_write_shard_name(const struct cluster_state *cluster, uint32_t id,
                              char out[static CLUSTER_NAME_SIZE + 1])
{
    write_hex_name(cluster->identity->cluster_id, id, ~(uint64_t)id, out);
}

struct member cluster_with_current_address(const struct cluster_state *cluster,
                                           const struct member *member)
{
    if (member->node != cluster->identity->node_id)
        return *member;
    struct member self = *membership_own_address(cluster->membership);
    self.store_id = member->store_id;
    self.is_voter = member->is_voter;
    return self;
}

/* Clients receive these addresses and connect to them, so the address of this node must be the one
 * that is configured now. */
struct members cluster_current_members(const struct cluster_state *cluster)
{
    struct members members = *cluster_members(cluster);
    for (uint32_t i = 0; i < members.count; i++)
        members.at[i] = cluster_with_current_address(cluster, &members.at[i]);
    return members;
}

uint16_t cluster_client_port(const struct cluster_state *cluster, const struct member *member,
                             bool has_tls)
{
    uint16_t port = has_tls ? membership_tls_port(cluster->membership, member->node) : 0;
    return port != 0 ? port : member->port;
}

uint16_t cluster_program_version(const struct cluster_state *cluster, uint64_t id)
{
    if (id == cluster->identity->node_id)
        return VERSION_NEWEST;
    return cluster->peers == NULL ? 0 : peers_versions(cluster->peers, id).newest;
}

bool cluster_is_linked(const struct cluster_state *cluster, uint64_t id, uint64_t *contact_us)
{
    struct peers_status status;
    *contact_us = cluster->now->boot_us;
    if (id == cluster->identity->node_id)
        return true;
    if (cluster->peers == NULL || !peers_status(cluster->peers, id, &status))
        return false;
    *contact_us = status.contact_us;
    return status.is_linked[PEERS_CONTROL];
}
