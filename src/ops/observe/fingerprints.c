#include "ops/observe/fingerprints.h"

#include <inttypes.h>

#include "base/codec/hmac.h"
#include "base/util/endian.h"
#include "base/util/hash.h"
#include "data/keyspace/catalog.h"
#include "exec/state/settings.h"
#include "ops/observe/node_info.h"
#include "server/session/session.h"

/* A link may lack TLS, so the hash must not help to guess a password. */
static void append_keyed(struct buf *out, const char *name, const char *secret, uint64_t hash)
{
    uint8_t message[sizeof(hash)], code[HMAC_SIZE];
    if (secret[0] == 0)
        return;
    put_le64(message, hash);
    hmac_sha256(bytes_of_string(secret), bytes_of(message, sizeof(message)), code);
    buf_printf(out, "%s:%" PRIu64 "\r\n", name, get_le64(code));
}

/* The hashes are added, because the order of users, passwords and patterns has no meaning. */
static void append_users(const struct sessions *sessions, struct buf *out)
{
    const struct config *config = sessions->config;
    uint64_t stored = 0, sum = hash_bytes(bytes_of_string(config->sentinel_password), 0);
    struct buf rules = {0};
    for (size_t i = 0; i < sessions->users.count; i++) {
        const struct user *user = sessions->users.all[i];
        struct bytes name = buf_bytes(&user->name), entry;
        if (!user->exists)
            continue;
        if (catalog_find_applied(exec_catalog(sessions->exec), CATALOG_USER, name, &entry)) {
            stored++;
            continue;
        }
        buf_clear(&rules);
        acl_user_append_rules(&user->permissions, false, &rules);
        for (struct bytes rest = buf_bytes(&rules); rest.size > 0;)
            sum += hash_bytes(bytes_take_until(&rest, ' '), hash_bytes(name, 0));
    }
    buf_free(&rules);
    buf_printf(out, "stored_users:%" PRIu64 "\r\n", stored);
    append_keyed(out, "users", config->cluster_secret, sum);
    append_keyed(out, "users_other", config->cluster_secret_other, sum);
}

/* These are the directives of the cluster, with the following exceptions. */
static bool must_be_equal(struct bytes name)
{
    static const struct {
        const char *name;
        bool must_be_equal;
    } exceptions[] = {
        {"maxmemory", false},  /* Machines may differ. */
        {"masterauth", false}, /* Its hash would not be keyed. */
        {"appendfsync", true},    {"cluster-enabled", true},      {"entry-max", true},
        {"pipeline-order", true}, {"sentinel-master-name", true}, {"tls-auth-clients", true},
    };
    for (size_t i = 0; i < COUNT_OF(exceptions); i++) {
        if (bytes_is_word(name, exceptions[i].name))
            return exceptions[i].must_be_equal;
    }
    return config_is_of_cluster(name);
}

void fingerprints_append(const struct sessions *sessions, struct buf *out)
{
    struct buf value = {0};
    const char *name;
    append_users(sessions, out);
    buf_append_string(out, "settings:");
    for (size_t at = 0; (name = config_name_at(at)) != NULL; at++) {
        struct bytes pattern = bytes_of_string(name);
        size_t cursor = 0;
        buf_clear(&value);
        if (must_be_equal(pattern) &&
            config_get_next(sessions->config, &pattern, 1, &cursor, &name, &value))
            buf_printf(out, "%s=%" PRIx64 ",", name, hash_bytes(buf_bytes(&value), 0));
    }
    buf_append_string(out, "\r\n");
    buf_free(&value);
}

bool fingerprints_differ_in_users(const struct node_info *a, const struct node_info *b)
{
    return a->users != 0 && b->users != 0 && a->stored_users == b->stored_users &&
           a->users != b->users && a->users != b->users_other && a->users_other != b->users;
}

static bool has_other_hash(struct bytes list, struct bytes name, struct bytes hash)
{
    while (list.size > 0) {
        struct bytes item = bytes_take_until(&list, ',');
        if (bytes_equal(bytes_take_until(&item, '='), name))
            return !bytes_equal(item, hash);
    }
    return false;
}

void fingerprints_append_different_settings(const struct node_info *a, const struct node_info *b,
                                            struct buf *out)
{
    for (struct bytes list = a->settings; list.size > 0;) {
        struct bytes hash = bytes_take_until(&list, ','), name = bytes_take_until(&hash, '=');
        if (!has_other_hash(b->settings, name, hash))
            continue;
        buf_append_string(out, out->size == 0 ? "" : ", ");
        buf_append(out, name);
    }
}
