#include "node/address.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "raft/membership/cluster_list.h"

/* Returns the host name or address at which other nodes reach this node: the configured one, or the
 * first bound address that is not a wildcard. */
static const char *own_host_name(const struct config *config)
{
    if (config->cluster_announce_ip[0] != 0)
        return config->cluster_announce_ip;
    for (size_t i = 0; i < config->bind.count; i++) {
        const char *host = config->bind.items[i];
        /* The character '-' before an address only means that the address may be missing. */
        host += host[0] == '-';
        if (strcmp(host, "*") != 0 && strcmp(host, "0.0.0.0") != 0 && strcmp(host, "::") != 0)
            return host;
    }
    return "127.0.0.1";
}

/* Finds this node in the directive `cluster`. Returns false if it is not listed. */
static bool find_this_node_in_config(const struct config *config, const struct identity *identity,
                                     struct member *out)
{
    struct members listed;
    struct buf ignored = {0};
    bool is_list = cluster_list_parse(config->cluster, &listed, &ignored);
    const struct member *own = is_list ? members_find(&listed, identity->node_id) : NULL;
    buf_free(&ignored);
    if (own != NULL)
        *out = *own;
    return own != NULL;
}

int64_t address_client_port(const struct config *config)
{
    return config->port != 0 ? config->port : config->tls_port;
}

uint16_t address_tls_port(const struct config *config)
{
    ASSERT(config->tls_port >= 0 && config->tls_port <= UINT16_MAX);
    if (config->tls_port == 0 || config->cluster_announce_tls_port == 0)
        return (uint16_t)config->tls_port;
    return (uint16_t)config->cluster_announce_tls_port;
}

uint16_t address_peer_port(const struct config *config, const struct identity *identity)
{
    struct member listed;
    int64_t port = address_client_port(config) + CLUSTER_PEER_PORT_OFFSET;
    if (config->cluster_port != 0)
        port = config->cluster_port;
    else if (find_this_node_in_config(config, identity, &listed))
        port = listed.peer_port;
    return port > 0 && port <= UINT16_MAX ? (uint16_t)port : 0;
}

bool address_is_stated(const struct config *config, const struct identity *identity)
{
    struct member listed;
    return config->cluster_announce_ip[0] != 0 || config->join[0] != 0 ||
           find_this_node_in_config(config, identity, &listed);
}

bool address_overrides_announced_ip(const struct config *config, const struct identity *identity)
{
    struct member listed;
    return config->cluster_announce_ip[0] != 0 &&
           find_this_node_in_config(config, identity, &listed) &&
           strcmp(listed.host, config->cluster_announce_ip) != 0;
}

/* The name of the machine may be followed by a domain, as for the pods of a StatefulSet. */
static bool is_own_host(const struct config *config, const char *host)
{
    char name[MEMBERS_HOST_MAX + 1] = "";
    for (size_t i = 0; i < config->bind.count; i++) {
        const char *bound = config->bind.items[i];
        if (strcmp(host, bound + (bound[0] == '-')) == 0)
            return true;
    }
    size_t size = gethostname(name, sizeof(name) - 1) == 0 ? strlen(name) : 0;
    return strcmp(host, config->cluster_announce_ip) == 0 ||
           (size > 0 && strncmp(host, name, size) == 0 && (host[size] == 0 || host[size] == '.'));
}

uint64_t address_find_own_number(const struct config *config, const struct members *listed)
{
    int64_t port = config->cluster_announce_port != 0 ? config->cluster_announce_port
                                                      : address_client_port(config);
    uint64_t number = 0;
    for (uint32_t i = 0; i < listed->count; i++) {
        if (listed->at[i].port != port || !is_own_host(config, listed->at[i].host))
            continue;
        if (number != 0)
            return 0;
        number = listed->at[i].node;
    }
    return number;
}

void address_describe_node(const struct config *config, const struct identity *identity,
                           struct member *out)
{
    /* The other nodes connect to the address in the directive `cluster`, so it comes first. */
    if (!find_this_node_in_config(config, identity, out)) {
        int64_t port = config->cluster_announce_port;
        if (port == 0)
            port = config->port != 0 ? config->port : address_tls_port(config);
        *out = (struct member){.is_voter = true,
                               .port = (uint16_t)port,
                               .peer_port = address_peer_port(config, identity)};
        (void)snprintf(out->host, sizeof(out->host), "%s", own_host_name(config));
    }
    out->node = identity->node_id;
    out->store_id = identity->store_id;
}
