#include "side.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/util/number.h"

bool failure_set(struct failure *failure, enum tool_exit code, const char *format, ...)
{
    struct failure next = {.code = code};
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(next.text, sizeof(next.text), format, arguments);
    va_end(arguments);
    *failure = next;
    return false;
}

struct address address_of(struct bytes host, uint64_t port)
{
    struct address address;
    (void)snprintf(address.text, sizeof(address.text), "%.*s:%" PRIu64, TEXT(host), port);
    return address;
}

uint64_t number_of(struct bytes text)
{
    uint64_t number;
    return number_parse_u64(text, &number) ? number : 0;
}

/* ---- the connection ---- */

bool side_init(struct side *side)
{
    struct buf error = {0};
    side->client = client_new_for_url(side->tool, side->origin, &error);
    if (side->client == NULL)
        failure_set(side->failure, TOOL_UNABLE, "%.*s", TEXT(error));
    buf_free(&error);
    return side->client != NULL;
}

void side_fini(struct side *side)
{
    client_free(side->client);
    buf_free(&side->info);
    *side = (struct side){0};
}

/* Records the result of a function of client.h, and frees `error`. */
static const struct client_reply *conclude(struct side *side, enum client_err err,
                                           const struct client_reply *reply, struct buf *error)
{
    side->is_connected = err != CLIENT_BROKEN;
    side->refusal = err == CLIENT_REFUSED ? reply->text : BYTES_LITERAL("");
    if (err != CLIENT_OK)
        failure_set(side->failure, TOOL_UNABLE, "%s %.*s%s", side->origin.option, TEXT(*error),
                    side_has_refused(side, "NOPERM")
                        ? "; conf/guide/migration.md lists the rights that the user needs"
                        : "");
    buf_free(error);
    return err == CLIENT_OK ? reply : NULL;
}

/* A server may have closed an idle connection, so a failure of the old one is not final. */
bool side_connect(struct side *side, const char *address)
{
    struct buf error = {0};
    if (side->is_connected && (address == NULL || strcmp(address, side_address(side)) == 0) &&
        side_refresh(side))
        return true;
    enum client_err err = client_connect(side->client, address, &error);
    conclude(side, err == CLIENT_OK ? CLIENT_OK : CLIENT_BROKEN, NULL, &error);
    return side->is_connected && side_refresh(side);
}

static bool append_info(struct side *side, const struct client_reply *reply)
{
    if (reply != NULL)
        buf_append(&side->info, reply->text);
    return reply != NULL;
}

bool side_refresh(struct side *side)
{
    const struct client_reply *reply = side_call(side, "INFO");
    if (reply != NULL)
        buf_clear(&side->info);
    return append_info(side, reply) &&
           (!side_is_quoin(side) || append_info(side, side_call(side, "INFO raft")));
}

const char *side_address(const struct side *side)
{
    return client_address(side->client);
}

/* ---- commands ---- */

const struct client_reply *side_exchange(struct side *side, struct bytes commands)
{
    const struct client_reply *reply;
    struct buf error = {0};
    enum client_err err = client_exchange(side->client, commands, &reply, &error);
    return conclude(side, err, reply, &error);
}

const struct client_reply *side_call_words(struct side *side, const struct bytes *words,
                                           size_t count)
{
    const struct client_reply *reply;
    struct buf error = {0};
    enum client_err err = client_call(side->client, words, count, &reply, &error);
    return conclude(side, err, reply, &error);
}

const struct client_reply *side_call(struct side *side, const char *format, ...)
{
    const struct client_reply *reply;
    struct buf error = {0};
    char text[128];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    enum client_err err = client_call_text(side->client, &reply, &error, "%s", text);
    return conclude(side, err, reply, &error);
}

bool side_has_refused(const struct side *side, const char *prefix)
{
    return bytes_start_with(side->refusal, bytes_of_string(prefix));
}

bool side_get_config(struct side *side, const char *name, struct bytes *value)
{
    const struct client_reply *reply = side_call(side, "CONFIG GET %s", name);
    *value = reply != NULL ? client_field(reply, name)->text : BYTES_LITERAL("");
    return reply != NULL;
}

/* The error for an unknown command repeats the arguments, which may be secret. So CONFIG GET is
 * tried first. */
bool side_set_config(struct side *side, const char *name, struct bytes value)
{
    struct bytes old;
    struct bytes words[] = {BYTES_LITERAL("CONFIG"), BYTES_LITERAL("SET"), bytes_of_string(name),
                            value};
    return side_get_config(side, name, &old) &&
           (bytes_equal(old, value) || side_call_words(side, words, COUNT_OF(words)) != NULL);
}

/* ---- INFO ---- */

static struct bytes take_line(struct bytes *rest)
{
    struct bytes line = bytes_take_until(rest, '\n');
    return bytes_take_until(&line, '\r');
}

struct bytes side_text(const struct side *side, const char *name)
{
    for (struct bytes rest = buf_bytes(&side->info); rest.size > 0;) {
        struct bytes line = take_line(&rest);
        if (bytes_is_word(bytes_take_until(&line, ':'), name))
            return line;
    }
    return BYTES_LITERAL("");
}

uint64_t side_number(const struct side *side, const char *name)
{
    return number_of(side_text(side, name));
}

bool side_reports(const struct side *side, const char *name, const char *value)
{
    return bytes_is_word(side_text(side, name), value);
}

bool info_row_next(struct info_row *row, const char *prefix)
{
    while (row->rest.size > 0) {
        row->values = take_line(&row->rest);
        struct bytes name = bytes_take_until(&row->values, ':');
        if (bytes_start_with(name, bytes_of_string(prefix)) &&
            number_parse_u64(bytes_skip(name, strlen(prefix)), &row->number))
            return true;
    }
    return false;
}

struct bytes info_row_value(const struct info_row *row, const char *name)
{
    for (struct bytes rest = row->values; rest.size > 0;) {
        struct bytes pair = bytes_take_until(&rest, ',');
        if (bytes_is_word(bytes_take_until(&pair, '='), name))
            return pair;
    }
    return BYTES_LITERAL("");
}

bool side_is_quoin(const struct side *side)
{
    return side_text(side, "quoin_version").size > 0;
}

uint64_t side_key_count(const struct side *side)
{
    uint64_t count = 0;
    for (struct info_row row = {.rest = buf_bytes(&side->info)}; info_row_next(&row, "db");)
        count += number_of(info_row_value(&row, "keys"));
    return count;
}

bool side_is_replica(const struct side *side)
{
    return side_reports(side, "role", "slave") &&
           (!side_is_quoin(side) || side_reports(side, "slave_priority", "0"));
}

struct address side_master(const struct side *side)
{
    return address_of(side_text(side, "master_host"), side_number(side, "master_port"));
}
