#include "base/codec/changes.h"

#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "base/util/endian.h"
#include "base/util/number.h"

/* Deletes the keys of a range of slots on a server without slots. The script computes the slot of a
 * key as the specification of Redis Cluster defines it. It uses SCAN, because KEYS on a replica
 * leaves out expired keys, which no later change would delete. */
static const char FLUSH_SLOTS_SCRIPT[] =
    "-- FLUSHDB or FLUSHALL (ARGV[1]) for the slots ARGV[2] to ARGV[3]\n"
    "local first, last, crcs = tonumber(ARGV[2]), tonumber(ARGV[3]), {}\n"
    "local xor, band, byte = bit.bxor, bit.band, string.byte\n"
    "for i = 0, 255 do\n"
    "  local crc = i * 256\n"
    "  for _ = 1, 8 do crc = band(xor(crc * 2, crc >= 32768 and 4129 or 0), 65535) end\n"
    "  crcs[i] = crc\n"
    "end\n"
    "local function slot(key)\n"
    "  local from, to, crc = 1, #key, 0\n"
    "  local open = string.find(key, '{', 1, true)\n"
    "  local close = open and string.find(key, '}', open + 1, true)\n"
    "  if close and close > open + 1 then from, to = open + 1, close - 1 end\n"
    "  for i = from, to do\n"
    "    crc = xor(crc % 256 * 256, crcs[xor((crc - crc % 256) / 256, byte(key, i))])\n"
    "  end\n"
    "  return crc % 16384\n"
    "end\n"
    "local function flush()\n"
    "  local cursor = '0'\n"
    "  repeat\n"
    "    local found = redis.call('SCAN', cursor, 'COUNT', 1000)\n"
    "    cursor = found[1]\n"
    "    for _, key in ipairs(found[2]) do\n"
    "      local at = slot(key)\n"
    "      if at >= first and at <= last then redis.call('UNLINK', key) end\n"
    "    end\n"
    "  until cursor == '0'\n"
    "end\n"
    "if ARGV[1] == 'FLUSHDB' then return flush() end\n"
    "for database = 0, 16383 do\n"
    "  if redis.pcall('SELECT', database).err then break end\n"
    "  flush()\n"
    "end\n";

/* ---- the row ---- */

bool changes_find(struct bytes rows, struct bytes *changes)
{
    struct row row;
    do {
        if (rows_next(&rows, &row) != ROWS_OK)
            return false;
    } while (row.key.data[0] == ROW_KIND_REQUEST);
    if (row.key.data[0] != ROW_KIND_CHANGES || row.key.size != 1 || row.op != ROW_PUT)
        return false;
    *changes = row.value;
    return true;
}

void changes_append_row(struct buf *rows, struct bytes changes)
{
    const uint8_t key = ROW_KIND_CHANGES;
    rows_append(rows, ROW_PUT, bytes_of(&key, 1), changes);
}

/* ---- decoding ---- */

bool change_next_argument(struct bytes *rest, struct bytes *argument)
{
    if (rest->size == 0)
        return false;
    size_t size = rest->data[0], head_size = 1;
    if (size == CHANGE_LONG_ARGUMENT) {
        head_size += sizeof(uint32_t);
        if (rest->size < head_size)
            return false;
        size = get_le32(rest->data + 1);
    }
    if (size > rest->size - head_size)
        return false;
    *argument = bytes_of(rest->data + head_size, size);
    *rest = bytes_of(argument->data + size, rest->size - head_size - size);
    return true;
}

static bool parse_slots(struct change *change, struct bytes first_text, struct bytes last_text)
{
    uint64_t first, last;
    if (!number_parse_u64(first_text, &first) || !number_parse_u64(last_text, &last) ||
        first > last || last >= ROW_KEY_SLOTS)
        return false;
    change->first_slot = (uint16_t)first;
    change->last_slot = (uint16_t)last;
    return true;
}

/* Sets the fields that depend on the kind. `first` has the first three arguments, if they exist. */
static bool read_kind(struct change *change, uint8_t kind, const struct bytes first[3])
{
    change->kind = (enum change_kind)kind;
    switch (kind) {
    case CHANGE_KEY:
        change->keys[change->key_count++] = first[1];
        return change->argument_count >= 2;
    case CHANGE_SUBCOMMAND:
        change->keys[change->key_count++] = first[2];
        return change->argument_count >= 3;
    case CHANGE_TWO_KEYS:
        change->keys[change->key_count++] = first[1];
        change->keys[change->key_count++] = first[2];
        return change->argument_count >= 3;
    case CHANGE_DATABASES:
    case CHANGE_FUNCTIONS:
        return change->argument_count >= 1;
    case CHANGE_MESSAGE:
        return change->argument_count == 3;
    case CHANGE_FLUSH_SLOTS:
        return change->argument_count == 3 && parse_slots(change, first[1], first[2]);
    default:
        return false;
    }
}

enum changes_err changes_next(struct bytes *rest, struct change *change)
{
    if (rest->size == 0)
        return CHANGES_END;
    if (rest->size < CHANGE_HEAD_SIZE || get_le16(rest->data + 1) >= CHANGE_DATABASE_MAX)
        return CHANGES_BAD;
    *change = (struct change){
        .database = get_le16(rest->data + 1),
        .argument_count = get_le32(rest->data + 3),
        .arguments = bytes_of(rest->data + CHANGE_HEAD_SIZE, rest->size - CHANGE_HEAD_SIZE),
    };
    struct bytes after = change->arguments, first[3] = {{0}}, other;
    for (uint32_t i = 0; i < change->argument_count; i++) {
        if (!change_next_argument(&after, i < COUNT_OF(first) ? &first[i] : &other))
            return CHANGES_BAD;
    }
    if (!read_kind(change, rest->data[0], first))
        return CHANGES_BAD;
    change->name = first[0];
    change->arguments.size -= after.size;
    *rest = after;
    return CHANGES_OK;
}

/* ---- RESP ---- */

static void append_line(struct buf *out, char type, uint64_t number)
{
    char *at = (char *)buf_reserve(out, 1 + NUMBER_INTEGER_SIZE_MAX + 2);
    at[0] = type;
    size_t size = 1 + number_format_u64(at + 1, number);
    at[size++] = '\r';
    at[size++] = '\n';
    (void)buf_extend(out, size);
}

static void append_bulk_string(struct buf *out, struct bytes bytes)
{
    append_line(out, '$', bytes.size);
    buf_append(out, bytes);
    memcpy(buf_extend(out, 2), "\r\n", 2);
}

static void append_bulk_number(struct buf *out, uint64_t number)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    append_bulk_string(out, bytes_of(text, number_format_u64(text, number)));
}

static void append_flush_script(struct bytes name, uint16_t first_slot, uint16_t last_slot,
                                struct buf *out)
{
    append_line(out, '*', 6);
    append_bulk_string(out, BYTES_LITERAL("EVAL"));
    append_bulk_string(out, bytes_of_string(FLUSH_SLOTS_SCRIPT));
    append_bulk_string(out, BYTES_LITERAL("0"));
    append_bulk_string(out, name);
    append_bulk_number(out, first_slot);
    append_bulk_number(out, last_slot);
}

void change_append_resp(const struct change *change, struct buf *out)
{
    if (change->kind == CHANGE_FLUSH_SLOTS) {
        append_flush_script(change->name, change->first_slot, change->last_slot, out);
        return;
    }
    append_line(out, '*', change->argument_count);
    struct bytes rest = change->arguments, argument;
    while (change_next_argument(&rest, &argument))
        append_bulk_string(out, argument);
}

bool change_limit_flush(struct change *change, uint16_t first_slot, uint16_t last_slot)
{
    if (change->kind == CHANGE_DATABASES &&
        bytes_start_with(change->name, BYTES_LITERAL("FLUSH"))) {
        change->kind = CHANGE_FLUSH_SLOTS;
        change->last_slot = ROW_KEY_SLOTS - 1;
    }
    if (change->kind != CHANGE_FLUSH_SLOTS)
        return true;
    change->first_slot = first_slot > change->first_slot ? first_slot : change->first_slot;
    change->last_slot = last_slot < change->last_slot ? last_slot : change->last_slot;
    return change->first_slot <= change->last_slot;
}
