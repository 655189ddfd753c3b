/* Parsing of the arguments that several stream commands have, and replies of entries. See
 * stream_arguments.h. */
#include "commands/stream/stream_arguments.h"

#include "base/util/number.h"

/* Parses one of the two numbers of an id. Like strtoull, the function accepts spaces, a plus sign
 * and zeros before the digits. */
static bool parse_id_number(struct bytes text, uint64_t *value)
{
    size_t skipped = 0;
    while (skipped < text.size && (text.data[skipped] == ' ' ||
                                   (text.data[skipped] >= '\t' && text.data[skipped] <= '\r')))
        skipped++;
    if (skipped < text.size && text.data[skipped] == '+')
        skipped++;
    while (skipped + 1 < text.size && text.data[skipped] == '0')
        skipped++;
    return number_parse_u64(bytes_of(text.data + skipped, text.size - skipped), value);
}

bool stream_id_parse(struct bytes text, uint64_t seq_default, bool is_strict, struct stream_id *id)
{
    if (!is_strict && bytes_equal(text, BYTES_LITERAL("-"))) {
        *id = (struct stream_id){0};
        return true;
    }
    if (!is_strict && bytes_equal(text, BYTES_LITERAL("+"))) {
        *id = STREAM_ID_MAX;
        return true;
    }
    const uint8_t *dash = text.size == 0 ? NULL : memchr(text.data, '-', text.size);
    size_t ms_size = dash == NULL ? text.size : (size_t)(dash - text.data);
    id->seq = seq_default;
    return parse_id_number(bytes_of(text.data, ms_size), &id->ms) &&
           (dash == NULL || parse_id_number(bytes_of(dash + 1, text.size - ms_size - 1), &id->seq));
}

bool stream_id_parse_argument(struct call *c, int at, uint64_t seq_default, bool is_strict,
                              struct stream_id *id)
{
    if (stream_id_parse(c->argv[at], seq_default, is_strict, id))
        return true;
    call_error(c, "ERR Invalid stream ID specified as stream command argument");
    return false;
}

static bool parse_interval_end(struct call *c, int at, uint64_t seq_default, struct stream_id *id,
                               bool *is_excluded)
{
    struct bytes text = c->argv[at];
    *is_excluded = text.size > 1 && text.data[0] == '(';
    if (*is_excluded)
        text = bytes_of(text.data + 1, text.size - 1);
    if (stream_id_parse(text, seq_default, *is_excluded, id))
        return true;
    call_error(c, "ERR Invalid stream ID specified as stream command argument");
    return false;
}

bool stream_interval_parse(struct call *c, int from_at, int to_at, struct stream_id *from,
                           struct stream_id *to)
{
    bool is_excluded;
    if (!parse_interval_end(c, from_at, 0, from, &is_excluded))
        return false;
    if (is_excluded && !stream_id_increment(from)) {
        call_error(c, "ERR invalid start ID for the interval");
        return false;
    }
    if (!parse_interval_end(c, to_at, UINT64_MAX, to, &is_excluded))
        return false;
    if (is_excluded && !stream_id_decrement(to)) {
        call_error(c, "ERR invalid end ID for the interval");
        return false;
    }
    return true;
}

/* ---- trimming ---- */

static bool parse_trim(struct call *c, bool by_id, int *at, struct stream_options *options)
{
    if (options->has_trim) {
        call_error(c, "ERR syntax error, MAXLEN and MINID options at the same time are not "
                      "compatible");
        return false;
    }
    options->has_trim = true;
    options->trim.by_id = by_id;
    *at += 1;
    bool is_approximate = call_is_word(c, *at, "~");
    if ((is_approximate || call_is_word(c, *at, "=")) && *at + 1 < c->argc)
        *at += 1;
    else
        is_approximate = false;
    options->trim.is_approximate = is_approximate;
    if (by_id)
        return stream_id_parse_argument(c, *at, 0, true, &options->trim.min_id);
    int64_t count;
    if (!call_parse_int(c, *at, &count))
        return false;
    if (count < 0) {
        call_error(c, "ERR The MAXLEN argument must be >= 0.");
        return false;
    }
    options->trim.max_count = (uint64_t)count;
    return true;
}

static bool parse_limit(struct call *c, int *at, struct stream_options *options)
{
    int64_t limit;
    *at += 1;
    if (!call_parse_int(c, *at, &limit))
        return false;
    if (limit < 0) {
        call_error(c, "ERR The LIMIT argument must be >= 0.");
        return false;
    }
    options->has_limit = true;
    options->trim.limit = (uint64_t)limit;
    return true;
}

bool stream_options_check(struct call *c, bool is_xadd, struct stream_options *options)
{
    enum { NODES = 100, LIMIT_MAX = 1000000, LIMIT_UNBOUNDED = 10000 };
    const char *error = NULL;
    if (options->has_limit && !options->has_trim)
        error = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy";
    else if (!is_xadd && !options->has_trim)
        error = "ERR syntax error, XTRIM must be called with a trimming strategy";
    /* An upstream replaces the option ~ when it passes a command on, but keeps LIMIT. */
    else if (options->has_limit && !options->trim.is_approximate && !call_is_from_upstream(c))
        error = "ERR syntax error, LIMIT cannot be used without the special ~ option";
    if (error != NULL) {
        call_error(c, "%s", error);
        return false;
    }
    if (options->has_trim && options->trim.is_approximate && !options->has_limit) {
        int64_t entries = c->types->stream_node_max_entries;
        int64_t limit = entries > LIMIT_MAX ? LIMIT_MAX : NODES * entries;
        limit = limit <= 0 ? LIMIT_UNBOUNDED : limit > LIMIT_MAX ? LIMIT_MAX : limit;
        options->trim.limit = (uint64_t)limit;
    }
    return true;
}

bool stream_references_parse(const struct call *c, int at, enum stream_references *references)
{
    static const struct {
        const char *word;
        enum stream_references references;
    } words[] = {{"keepref", STREAM_KEEP_REFERENCES},
                 {"delref", STREAM_DROP_REFERENCES},
                 {"acked", STREAM_ONLY_ACKED}};
    for (size_t i = 0; i < COUNT_OF(words); i++) {
        if (!call_is_word(c, at, words[i].word))
            continue;
        *references = words[i].references;
        return true;
    }
    return false;
}

static bool parse_references(struct call *c, struct stream_options *options)
{
    bool is_first = !options->has_references;
    options->has_references = true;
    if (!is_first)
        call_error_syntax(c);
    return is_first;
}

/* Parses the option "IDMP producer message" or "IDMPAUTO producer", and moves *at to its last
 * argument. If the option is invalid, replies an error and returns false. */
static bool parse_producer(struct call *c, bool has_message, int *at,
                           struct stream_options *options)
{
    const char *error = NULL;
    if (options->producer.size > 0)
        error = "ERR IDMP/IDMPAUTO specified multiple times";
    else if (c->argv[*at + 1].size == 0)
        error = has_message ? "ERR IDMP requires a non-empty producer ID"
                            : "ERR IDMPAUTO requires a non-empty producer ID";
    else if (has_message && c->argv[*at + 2].size == 0)
        error = "ERR IDMP requires a non-empty idempotent ID";
    if (error != NULL) {
        call_error(c, "%s", error);
        return false;
    }
    options->producer = c->argv[*at + 1];
    if (has_message)
        options->message = c->argv[*at + 2];
    *at += has_message ? 2 : 1;
    return true;
}

/* Parses the option at argument *at, and moves *at to the last argument of the option. Returns
 * false if the options are over: either the option is invalid and an error was replied, or the
 * argument is the id of XADD and *is_id is true. */
static bool parse_option(struct call *c, bool is_xadd, int *at, struct stream_options *options,
                         bool *is_id)
{
    bool has_more = *at + 1 < c->argc;
    if (is_xadd && bytes_equal(c->argv[*at], BYTES_LITERAL("*"))) {
        *is_id = true;
        return false;
    }
    if (has_more && call_is_word(c, *at, "maxlen"))
        return parse_trim(c, false, at, options);
    if (has_more && call_is_word(c, *at, "minid"))
        return parse_trim(c, true, at, options);
    if (has_more && call_is_word(c, *at, "limit"))
        return parse_limit(c, at, options);
    if ((has_more || !is_xadd) && stream_references_parse(c, *at, &options->trim.references))
        return parse_references(c, options);
    if (is_xadd && call_is_word(c, *at, "nomkstream"))
        return options->no_create = true;
    if (is_xadd && has_more && call_is_word(c, *at, "idmpauto"))
        return parse_producer(c, false, at, options);
    if (is_xadd && *at + 2 < c->argc && call_is_word(c, *at, "idmp"))
        return parse_producer(c, true, at, options);
    *is_id = is_xadd;
    if (!is_xadd)
        call_error_syntax(c);
    return false;
}

bool stream_options_parse(struct call *c, bool is_xadd, int *at, struct stream_options *options)
{
    bool is_id = false;
    *options = (struct stream_options){0};
    for (*at = 2; *at < c->argc; *at += 1) {
        if (parse_option(c, is_xadd, at, options, &is_id))
            continue;
        if (!is_id)
            return false;
        break;
    }
    return true;
}

/* ---- ids and consumers ---- */

bool stream_ids_are_valid(struct call *c, int first, int count)
{
    ASSERT(first + count <= c->argc);
    struct stream_id id;
    for (int i = first; i < first + count; i++) {
        if (!stream_id_parse_argument(c, i, 0, true, &id))
            return false;
    }
    return true;
}

void stream_load_pending_in_advance(const struct call *c, const struct value *stream,
                                    const struct stream_group *group, int first, int count)
{
    if (!value_is_paged(stream))
        return;
    struct stream_id id;
    for (int i = first; i < first + count && stream_id_parse(c->argv[i], 0, true, &id); i++)
        stream_expect_pending(group, id);
    stream_await_expected(stream);
}

void stream_load_entries_in_advance(const struct call *c, const struct value *stream,
                                    const struct stream_group *group, int first, int count)
{
    if (!value_is_paged(stream))
        return;
    struct stream_id id;
    for (int i = first; i < first + count && stream_id_parse(c->argv[i], 0, true, &id); i++)
        stream_expect_entry(stream, id);
    if (group != NULL)
        stream_load_pending_in_advance(c, stream, group, first, count);
    else
        stream_await_expected(stream);
}

struct stream_consumer *stream_consumer_find_or_add(struct call *c, struct bytes key,
                                                    struct edit *edit, struct stream_group *group,
                                                    struct bytes name)
{
    struct stream_consumer *consumer = stream_consumer_find(group, name);
    if (consumer != NULL) {
        stream_consumer_set_seen(consumer, c->now_ms);
        return consumer;
    }
    consumer = stream_consumer_add(edit, group, name, c->now_ms);
    call_notify(c, 't', "xgroup-createconsumer", key);
    return consumer;
}

/* ---- replies ---- */

void stream_reply_id(struct call *c, struct stream_id id)
{
    char text[2 * NUMBER_INTEGER_SIZE_MAX + 1];
    size_t size = number_format_u64(text, id.ms);
    text[size++] = '-';
    size += number_format_u64(text + size, id.seq);
    reply_bulk(&c->reply, bytes_of(text, size));
}

void stream_reply_consumer_name(struct call *c, const struct stream_group *group,
                                const struct stream_pending *pending)
{
    const struct stream_consumer *consumer = stream_consumer_by_number(group, pending->consumer);
    reply_bulk(&c->reply, consumer == NULL ? bytes_of(NULL, 0) : buf_bytes(&consumer->name));
}

static void reply_id_and_pairs(struct call *c, struct stream_entry *entry)
{
    stream_reply_id(c, entry->id);
    reply_array(&c->reply, 2 * (size_t)entry->pair_count);
    for (uint32_t i = 0; i < entry->pair_count; i++) {
        struct stream_text field, value;
        stream_entry_next_pair(entry, &field, &value);
        reply_bulk(&c->reply, field.bytes);
        reply_bulk(&c->reply, value.bytes);
    }
}

void stream_reply_entry(struct call *c, struct stream_entry *entry)
{
    reply_array(&c->reply, 2);
    reply_id_and_pairs(c, entry);
}

void stream_reply_delivery(struct call *c, struct stream_entry *entry, int64_t idle_ms,
                           uint64_t times)
{
    reply_array(&c->reply, 4);
    reply_id_and_pairs(c, entry);
    reply_int(&c->reply, idle_ms);
    reply_int(&c->reply, (int64_t)times);
}

uint64_t stream_reply_range(struct call *c, const struct value *stream, struct stream_id from,
                            struct stream_id to, bool is_reverse, uint64_t count)
{
    struct stream_walk walk = stream_walk_begin(stream, from, to, is_reverse);
    struct stream_entry entry;
    size_t mark = reply_defer(&c->reply);
    uint64_t given = 0;
    for (; (count == 0 || given < count) && stream_next(&walk, &entry); given++)
        stream_reply_entry(c, &entry);
    reply_defer_array(&c->reply, mark, given);
    return given;
}
