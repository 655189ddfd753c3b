#include "raft/membership/identity.h"

#include <stdio.h>

#include "base/os/path.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/number.h"

enum { HEX_SIZE = 16 };

#define HEADER_ANY BYTES_LITERAL("quoin-id ")

static void format_identity(const struct identity *identity, struct buf *out)
{
    ASSERT(identity->store_id != 0 && identity->node_id != 0 && identity->has_log <= 1);
    ASSERT(identity->version.used <= identity->version.required);
    buf_printf(out, "quoin-id %d\nrequired %016x\nused %016x\n", IDENTITY_FORMAT,
               identity->version.required, identity->version.used);
    buf_printf(out,
               "store %016llx\ncluster %016llx\nseed %016llx\nnode %016llx\nshards %016llx\n"
               "log %016llx\n",
               (unsigned long long)identity->store_id, (unsigned long long)identity->cluster_id,
               (unsigned long long)identity->seed, (unsigned long long)identity->node_id,
               (unsigned long long)identity->shards, (unsigned long long)identity->has_log);
    buf_append_string(out, "slots ");
    slot_rules_append(out, &identity->slot_rules);
    struct buf members = {0};
    members_append(&members, &identity->members);
    buf_append_string(out, "\nmembers ");
    for (size_t i = 0; i < members.size; i++)
        buf_printf(out, "%02x", members.data[i]);
    buf_append_string(out, "\n");
    buf_free(&members);
    buf_printf(out, "sum %016llx\n", (unsigned long long)hash_bytes(buf_bytes(out), 0));
}

static bool parse_hex_digit(uint8_t c, uint8_t *value)
{
    bool is_letter = c >= 'a' && c <= 'f';
    *value = (uint8_t)(is_letter ? c - 'a' + 10 : c - '0');
    return is_letter || (c >= '0' && c <= '9');
}

/* Removes the first line from `rest`, and sets *text to the part after the label. Returns false if
 * `rest` does not begin with a complete line that has this label. */
static bool read_line(struct bytes *rest, struct bytes label, struct bytes *text)
{
    const uint8_t *end = rest->size == 0 ? NULL : memchr(rest->data, '\n', rest->size);
    if (end == NULL || !bytes_start_with(*rest, label))
        return false;
    *text = bytes_of(rest->data + label.size, (size_t)(end - rest->data) - label.size);
    *rest = bytes_of(end + 1, rest->size - (size_t)(end + 1 - rest->data));
    return true;
}

static bool read_slots_line(struct bytes *rest, struct slot_rules *out)
{
    struct bytes text;
    return read_line(rest, BYTES_LITERAL("slots "), &text) && slot_rules_decode(text, out);
}

static bool read_members_line(struct bytes *rest, struct members *out)
{
    struct bytes text;
    if (!read_line(rest, BYTES_LITERAL("members "), &text))
        return false;
    struct buf bytes = {0};
    bool is_good = text.size % 2 == 0 && text.size > 0;
    for (size_t i = 0; is_good && i < text.size; i += 2) {
        uint8_t high = 0, low = 0;
        is_good = parse_hex_digit(text.data[i], &high) && parse_hex_digit(text.data[i + 1], &low);
        buf_append_u8(&bytes, (uint8_t)(high << 4 | low));
    }
    is_good = is_good && members_decode(buf_bytes(&bytes), out);
    buf_free(&bytes);
    return is_good;
}

/* Reads the line `name HEX16` from the beginning of `rest`, and removes it from `rest`. Returns
 * false if `rest` does not begin with such a line. */
static bool read_hex_line(struct bytes *rest, const char *name, uint64_t *value)
{
    struct bytes label = bytes_of_string(name);
    if (rest->size < label.size + HEX_SIZE + 2 || !bytes_start_with(*rest, label) ||
        rest->data[label.size] != ' ' || rest->data[label.size + 1 + HEX_SIZE] != '\n')
        return false;
    *value = 0;
    for (size_t i = 0; i < HEX_SIZE; i++) {
        uint8_t digit;
        if (!parse_hex_digit(rest->data[label.size + 1 + i], &digit))
            return false;
        *value = *value << 4 | digit;
    }
    *rest =
        bytes_of(rest->data + label.size + HEX_SIZE + 2, rest->size - label.size - HEX_SIZE - 2);
    return true;
}

/* Reads the first line, and removes it from `rest`. Returns the format of the file, or 0 if the
 * line is incomplete, or not that of an identity file. */
static uint64_t read_format_line(struct bytes *rest)
{
    uint64_t format;
    struct bytes text;
    return read_line(rest, HEADER_ANY, &text) && number_parse_u64(text, &format) ? format : 0;
}

static bool read_cluster_version(struct bytes *rest, struct cluster_version *out)
{
    uint64_t required, used;
    if (!read_hex_line(rest, "required", &required) || !read_hex_line(rest, "used", &used))
        return false;
    *out = (struct cluster_version){(uint16_t)required, (uint16_t)used};
    return used <= required && required <= UINT16_MAX;
}

/* Returns false if the text is malformed or has a value that no node writes (L11). */
static bool parse_identity(struct bytes text, struct identity *out)
{
    struct bytes rest = text;
    uint64_t sum;
    *out = (struct identity){0};
    if (read_format_line(&rest) != IDENTITY_FORMAT || !read_cluster_version(&rest, &out->version))
        return false;
    if (!read_hex_line(&rest, "store", &out->store_id) ||
        !read_hex_line(&rest, "cluster", &out->cluster_id) ||
        !read_hex_line(&rest, "seed", &out->seed) || !read_hex_line(&rest, "node", &out->node_id) ||
        !read_hex_line(&rest, "shards", &out->shards))
        return false;
    if (out->store_id == 0 || out->node_id == 0)
        return false;
    if (!read_hex_line(&rest, "log", &out->has_log) || out->has_log > 1)
        return false;
    if (!read_slots_line(&rest, &out->slot_rules) || !read_members_line(&rest, &out->members))
        return false;
    /* The Raft core asserts that a configuration with members has a voter. */
    if (out->members.count > 0 && !members_have_voter(&out->members))
        return false;
    size_t summed = text.size - rest.size;
    return read_hex_line(&rest, "sum", &sum) && rest.size == 0 &&
           sum == hash_bytes(bytes_of(text.data, summed), 0);
}

static enum identity_err check_cluster_version(const char *path, struct cluster_version version,
                                               struct buf *error)
{
    bool is_newer = version.required > VERSION_NEWEST;
    if (!is_newer && version.used >= VERSION_OLDEST)
        return IDENTITY_OK;
    buf_printf(error, "%s: ", path);
    version_explain_other_version(error, is_newer ? version.required : version.used);
    return IDENTITY_OTHER_VERSION;
}

static enum identity_err check_identity_text(const char *path, struct bytes text,
                                             struct identity *out, struct buf *error)
{
    struct bytes rest = text;
    uint64_t format = read_format_line(&rest);
    if (format != 0 && format != IDENTITY_FORMAT) {
        buf_printf(error, "%s: ", path);
        version_explain_other_format(error, format, IDENTITY_FORMAT);
        return IDENTITY_OTHER_VERSION;
    }
    if (parse_identity(text, out))
        return check_cluster_version(path, out->version, error);
    buf_printf(error, "%s: damaged: the checksum or the format is wrong (%zu bytes)", path,
               text.size);
    return IDENTITY_DAMAGED;
}

enum identity_err identity_read_named(struct disk *disk, const char *dir, const char *name,
                                      struct identity *out, struct buf *error)
{
    char *path = path_new(dir, name);
    struct buf text = {0};
    enum identity_err result;
    enum disk_err err = disk_read_file(disk, path, &text);
    if (err == DISK_OK) {
        result = check_identity_text(path, buf_bytes(&text), out, error);
    } else if (err == DISK_ABSENT) {
        result = IDENTITY_ABSENT;
    } else {
        buf_printf(error, "%s: %s", path, disk_err_text(err));
        result = IDENTITY_DISK;
    }
    buf_free(&text);
    mem_free(path);
    return result;
}

enum identity_err identity_read(struct disk *disk, const char *dir, struct identity *out,
                                struct buf *error)
{
    return identity_read_named(disk, dir, IDENTITY_FILE, out, error);
}

enum identity_err identity_write(struct disk *disk, const char *dir,
                                 const struct identity *identity, struct buf *error)
{
    return identity_write_named(disk, dir, IDENTITY_FILE, identity, error);
}

enum identity_err identity_write_named(struct disk *disk, const char *dir, const char *name,
                                       const struct identity *identity, struct buf *error)
{
    ASSERT(disk != NULL && identity->shards > 0);
    /* The next start refuses a file that has members but no voter. */
    ASSERT(identity->members.count == 0 || members_have_voter(&identity->members));
    char *path = path_new(dir, name);
    struct buf text = {0};
    format_identity(identity, &text);
    enum disk_err err = disk_replace_file(disk, dir, path, buf_bytes(&text));
    if (err != DISK_OK)
        buf_printf(error, "%s: %s", path, disk_err_text(err));
    buf_free(&text);
    mem_free(path);
    return err == DISK_OK ? IDENTITY_OK : IDENTITY_DISK;
}
