#include "server/commands/client_filter.h"

#include <stdlib.h>

#include "base/util/mem.h"
#include "base/util/number.h"
#include "server/access/client_line.h"
#include "server/session/session.h"

/* The filters before FILTER_MAXAGE also exist with the prefix "NOT-". */
enum filter_kind {
    FILTER_ID,
    FILTER_TYPE,
    FILTER_USER,
    FILTER_ADDR,
    FILTER_LADDR,
    FILTER_IP,
    FILTER_NAME,
    FILTER_LIB_NAME,
    FILTER_LIB_VER,
    FILTER_DB,
    FILTER_FLAGS,
    FILTER_CAPA,
    FILTER_MAXAGE,
    FILTER_IDLE,
    FILTER_SKIPME,
};

enum { FILTER_KINDS = FILTER_SKIPME + 1 };

static const char *const names[FILTER_KINDS] = {
    [FILTER_ID] = "id",         [FILTER_TYPE] = "type",         [FILTER_USER] = "user",
    [FILTER_ADDR] = "addr",     [FILTER_LADDR] = "laddr",       [FILTER_IP] = "ip",
    [FILTER_NAME] = "name",     [FILTER_LIB_NAME] = "lib-name", [FILTER_LIB_VER] = "lib-ver",
    [FILTER_DB] = "db",         [FILTER_FLAGS] = "flags",       [FILTER_CAPA] = "capa",
    [FILTER_MAXAGE] = "maxage", [FILTER_IDLE] = "idle",         [FILTER_SKIPME] = "skipme",
};

/* The flags of CLIENT LIST in Valkey 9. No client of this server has some of them. */
#define KNOWN_FLAGS "ABEIMNOPRSTUbcdeirtux"

struct condition {
    bool is_set;
    struct bytes text; /* the argument */
    int64_t number;    /* the argument as a number, for filters that have one */
    struct buf ids;    /* for FILTER_ID: a sorted array of uint64_t */
};

struct client_filter {
    const struct session *caller;
    struct condition conditions[FILTER_KINDS][2]; /* the second one is that of "NOT-" */
};

static bool find_kind(struct bytes word, enum filter_kind *kind, bool *is_negated)
{
    const struct bytes prefix = BYTES_LITERAL("not-");
    *is_negated =
        word.size > prefix.size && bytes_equal_nocase(bytes_of(word.data, prefix.size), prefix);
    if (*is_negated)
        word = bytes_of(word.data + prefix.size, word.size - prefix.size);
    for (int i = 0; i < (*is_negated ? FILTER_MAXAGE : FILTER_KINDS); i++) {
        *kind = (enum filter_kind)i;
        if (bytes_is_word(word, names[i]))
            return true;
    }
    return false;
}

bool client_filter_is_name(struct bytes word)
{
    enum filter_kind kind;
    bool is_negated;
    return find_kind(word, &kind, &is_negated);
}

/* Returns whether each of the letters occurs in the set. */
static bool has_letters(struct bytes set, struct bytes letters)
{
    for (size_t i = 0; i < letters.size; i++) {
        if (memchr(set.data, letters.data[i], set.size) == NULL)
            return false;
    }
    return true;
}

/* ---- parsing: each function writes the error reply if the value is invalid ---- */

/* Parses the ids from *at on. *at becomes the position of the last one. */
static void parse_ids(struct call *c, int *at, struct condition *condition)
{
    int64_t id;
    while (
        call_parse_int_range(c, *at, 1, INT64_MAX, &id, "ERR client-id should be greater than 0")) {
        buf_append(&condition->ids, bytes_of(&id, sizeof(id)));
        if (*at + 1 == c->argc || !number_parse_i64(c->argv[*at + 1], &id))
            return;
        ++*at;
    }
}

static void check_type(struct call *c, struct bytes text)
{
    static const char *const types[] = {"normal", "pubsub",  "master",
                                        "slave",  "primary", "replica"};
    for (size_t i = 0; i < COUNT_OF(types); i++) {
        if (bytes_is_word(text, types[i]))
            return;
    }
    call_error(c, "ERR Unknown client type '%.*s'", (int)text.size, (const char *)text.data);
}

static void parse_database(struct call *c, const char *name, struct condition *condition)
{
    int64_t count = c->session->sessions->config->databases;
    if (!number_parse_i64(condition->text, &condition->number))
        call_error(c, "ERR %s is not an integer or out of range", name);
    else if (condition->number < 0 || condition->number >= count)
        call_error(c, "ERR %s number should be between 0 and %lld", name, (long long)count - 1);
}

static void parse_seconds(struct call *c, const char *name, struct condition *condition)
{
    if (!number_parse_i64(condition->text, &condition->number))
        call_error(c, "ERR %s is not an integer or out of range", name);
    else if (condition->number <= 0)
        call_error(c, "ERR %s should be greater than 0", name);
}

static void check_letters(struct call *c, enum filter_kind kind, bool is_negated, struct bytes text)
{
    bool is_capa = kind == FILTER_CAPA;
    const char *negated = is_capa ? "NOT-CAPA" : "NOT-FLAGS";
    if (!has_letters(bytes_of_string(is_capa ? "r" : KNOWN_FLAGS), text))
        call_error(c, "ERR Unknown %s found in the %s filter: %.*s", names[kind],
                   is_negated ? negated : "provided", (int)text.size, (const char *)text.data);
}

/* Parses the filter at *at. *at becomes the position of its last argument. */
static void parse_condition(struct call *c, int *at, struct client_filter *filter)
{
    enum filter_kind kind;
    bool is_negated;
    if (*at + 1 == c->argc || !find_kind(c->argv[*at], &kind, &is_negated)) {
        call_error_syntax(c);
        return;
    }
    struct condition *condition = &filter->conditions[kind][is_negated];
    struct bytes text = condition->text = c->argv[++*at];
    condition->is_set = true;
    if (kind == FILTER_ID)
        parse_ids(c, at, condition);
    else if (kind == FILTER_TYPE)
        check_type(c, text);
    else if (kind == FILTER_USER && users_find(&c->session->sessions->users, text) == NULL)
        call_error(c, "ERR No such user '%.*s'", (int)text.size, (const char *)text.data);
    else if (kind == FILTER_DB)
        parse_database(c, is_negated ? "NOT-DB" : "DB", condition);
    else if (kind == FILTER_FLAGS || kind == FILTER_CAPA)
        check_letters(c, kind, is_negated, text);
    else if (kind == FILTER_MAXAGE || kind == FILTER_IDLE)
        parse_seconds(c, names[kind], condition);
    else if (kind == FILTER_SKIPME && !bytes_is_word(text, "yes") && !bytes_is_word(text, "no"))
        call_error_syntax(c);
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t first = *(const uint64_t *)a, second = *(const uint64_t *)b;
    return (first > second) - (first < second);
}

struct client_filter *client_filter_parse(struct call *c, bool skips_me)
{
    struct client_filter *filter = mem_zero(sizeof(*filter));
    filter->caller = c->session;
    filter->conditions[FILTER_SKIPME][0] =
        (struct condition){.is_set = skips_me, .text = BYTES_LITERAL("yes")};
    for (int at = 2; at < c->argc && !c->has_failed; at++)
        parse_condition(c, &at, filter);
    if (c->has_failed) {
        client_filter_free(filter);
        return NULL;
    }
    for (int i = 0; i < 2; i++) {
        struct buf *ids = &filter->conditions[FILTER_ID][i].ids;
        if (ids->size > 0)
            qsort(ids->data, ids->size / sizeof(uint64_t), sizeof(uint64_t), compare_ids);
    }
    return filter;
}

struct client_filter *client_filter_of_address(struct call *c)
{
    struct client_filter *filter = mem_zero(sizeof(*filter));
    filter->conditions[FILTER_ADDR][0] = (struct condition){.is_set = true, .text = c->argv[2]};
    return filter;
}

void client_filter_free(struct client_filter *filter)
{
    if (filter == NULL)
        return;
    buf_free(&filter->conditions[FILTER_ID][0].ids);
    buf_free(&filter->conditions[FILTER_ID][1].ids);
    mem_free(filter);
}

/* ---- matching ---- */

/* own NULL: the client has not set the text. */
static bool is_text(const char *own, struct bytes text)
{
    return own != NULL && bytes_equal(bytes_of_string(own), text);
}

static bool has_address(const struct session *session, enum filter_kind kind, struct bytes text)
{
    char own[NET_ADDRESS_TEXT_SIZE];
    if (kind == FILTER_LADDR)
        session_format_local_address(session, own);
    else
        session_format_peer_address(session, own);
    const char *colon = strrchr(own, ':');
    if (kind != FILTER_IP || colon == NULL)
        return is_text(own, text);
    size_t brackets = own[0] == '['; /* around an address of IPv6 */
    return bytes_equal(bytes_of(own + brackets, (size_t)(colon - own) - 2 * brackets), text);
}

static bool has_flags(const struct session *session, struct bytes letters)
{
    struct buf own = {0};
    client_append_flags(session, &own);
    bool has_all = has_letters(buf_bytes(&own), letters);
    buf_free(&own);
    return has_all;
}

static bool meets_condition(const struct client_filter *filter, const struct session *session,
                            enum filter_kind kind, const struct condition *condition)
{
    struct bytes text = condition->text;
    switch (kind) {
    case FILTER_ID:
        return bsearch(&session->id, condition->ids.data, condition->ids.size / sizeof(uint64_t),
                       sizeof(uint64_t), compare_ids) != NULL;
    case FILTER_TYPE: /* Other nodes are no clients: they connect to another port. */
        if (session_has_option(session, SESSION_REPLICA))
            return bytes_is_word(text, "replica") || bytes_is_word(text, "slave");
        return bytes_is_word(text, session_is_subscribed(session) ? "pubsub" : "normal");
    case FILTER_USER:
        return bytes_equal(buf_bytes(&session->login.user->name), text);
    case FILTER_ADDR:
    case FILTER_LADDR:
    case FILTER_IP:
        return has_address(session, kind, text);
    case FILTER_NAME:
        return is_text(session->labels[LABEL_NAME], text);
    case FILTER_LIB_NAME:
        return is_text(session->labels[LABEL_LIB_NAME], text);
    case FILTER_LIB_VER:
        return is_text(session->labels[LABEL_LIB_VERSION], text);
    case FILTER_DB:
        return session->database == condition->number;
    case FILTER_FLAGS:
        return has_flags(session, text);
    case FILTER_CAPA:
        return text.size == 0 || session_has_option(session, SESSION_FOLLOWS_REDIRECTS);
    case FILTER_MAXAGE:
        return client_seconds_since(session, session->created_us) >= (uint64_t)condition->number;
    case FILTER_IDLE:
        return client_seconds_since(session, session_describe_connection(session).last_active_us) >=
               (uint64_t)condition->number;
    case FILTER_SKIPME:
        return session != filter->caller || bytes_is_word(text, "no");
    }
    UNREACHABLE();
}

bool client_filter_matches(const struct client_filter *filter, const struct session *session)
{
    for (int kind = 0; kind < FILTER_KINDS; kind++) {
        for (int is_negated = 0; is_negated < 2; is_negated++) {
            const struct condition *condition = &filter->conditions[kind][is_negated];
            if (condition->is_set &&
                meets_condition(filter, session, (enum filter_kind)kind, condition) == is_negated)
                return false;
        }
    }
    return !session->is_closing_soon;
}
