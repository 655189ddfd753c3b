#include "server/access/access_keys.h"

void access_key_append(const struct access_key *key, struct buf *out)
{
    ASSERT(key->secret.size > 0 && key->secret.size <= ACCESS_KEY_SECRET_MAX);
    buf_append_u8(out, (uint8_t)key->secret.size);
    buf_append(out, key->secret);
    buf_append(out, key->user);
}

bool access_key_parse(struct bytes data, struct access_key *key)
{
    if (data.size == 0 || data.data[0] == 0 || data.data[0] >= data.size)
        return false;
    key->secret = bytes_of(data.data + 1, data.data[0]);
    key->user = bytes_of(key->secret.data + key->secret.size, data.size - 1 - key->secret.size);
    return true;
}

bool access_keys_find(const struct catalog *catalog, struct bytes id, struct access_key *key)
{
    struct bytes data;
    return id.size > 0 && catalog_find_applied(catalog, CATALOG_ACCESS_KEY, id, &data) &&
           access_key_parse(data, key);
}
