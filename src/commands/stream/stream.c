/* Entries of streams: XADD, XLEN, XRANGE, XTRIM, XSETID, XCFGSET, XIDMPRECORD. */
#include "commands/stream/stream_arguments.h"
#include "commands/stream/stream_commands.h"

static bool find_stream(struct call *c, const struct value **stream)
{
    return call_find_value(c, c->argv[1], TYPE_STREAM, stream);
}

/* ---- XADD ---- */

struct new_id {
    bool is_auto, is_auto_seq;
    struct stream_id id;
};

/* Parses the id argument of XADD: "*", "ms-*" or a complete id. If it is invalid, replies an error
 * and returns false. */
static bool parse_new_id(struct call *c, int at, struct new_id *wanted)
{
    struct bytes text = c->argv[at];
    *wanted = (struct new_id){.is_auto = bytes_equal(text, BYTES_LITERAL("*"))};
    if (wanted->is_auto)
        return true;
    wanted->is_auto_seq =
        text.size > 2 && text.data[text.size - 1] == '*' && text.data[text.size - 2] == '-';
    if (!wanted->is_auto_seq)
        return stream_id_parse_argument(c, at, 0, true, &wanted->id);
    if (stream_id_parse(bytes_of(text.data, text.size - 2), 0, true, &wanted->id) &&
        memchr(text.data, '-', text.size - 2) == NULL)
        return true;
    call_error(c, "ERR Invalid stream ID specified as stream command argument");
    return false;
}

static bool is_zero(struct stream_id id)
{
    return id.ms == 0 && id.seq == 0;
}

/* Determines the id of the new entry. Returns false if this id is not above the last id of the
 * stream. */
static bool choose_new_id(const struct call *c, const struct new_id *wanted, struct stream_id last,
                          struct stream_id *id)
{
    uint64_t now_ms = (uint64_t)c->now_ms;
    *id = wanted->id;
    if (wanted->is_auto) {
        *id = (struct stream_id){now_ms, 0};
        if (now_ms > last.ms)
            return true;
        *id = last;
        return stream_id_increment(id);
    }
    if (wanted->is_auto_seq && id->ms == last.ms) {
        id->seq = last.seq + 1;
        return last.seq < UINT64_MAX;
    }
    return stream_id_compare(*id, last) > 0;
}

static bool parse_xadd(struct call *c, int *at, struct stream_options *options,
                       struct new_id *wanted)
{
    if (!stream_options_parse(c, true, at, options))
        return false;
    int left = c->argc - *at - 1;
    if ((*at < c->argc && !parse_new_id(c, *at, wanted)) || !stream_options_check(c, true, options))
        return false;
    if (left < 2 || left % 2 != 0) {
        call_error(c, "ERR wrong number of arguments for 'xadd' command");
        return false;
    }
    if (!wanted->is_auto && !wanted->is_auto_seq && is_zero(wanted->id)) {
        call_error(c, "ERR The ID specified in XADD must be greater than 0-0");
        return false;
    }
    /* An upstream replaces the id * when it passes XADD on, but keeps IDMP. */
    if (!wanted->is_auto && options->producer.size > 0 && !call_is_from_upstream(c)) {
        call_error(c, "ERR IDMP/IDMPAUTO can be used only with auto-generated IDs");
        return false;
    }
    return true;
}

/* Returns the number of entries that were removed. The change stream describes a gap as XDEL, which
 * raises max_deleted_id. So only the copy of an upstream keeps this id, as the upstream does. */
static uint64_t trim_stream(const struct call *c, struct edit *edit,
                            const struct stream_options *options)
{
    struct stream_trim trim = options->trim;
    trim.keeps_max_deleted_id = call_is_from_upstream(c);
    return options->has_trim ? stream_trim(edit, &trim) : 0;
}

/* Returns an upper limit of the number of entries that will be removed. */
static uint64_t estimate_trimmed(const struct value *stream, const struct stream_options *options)
{
    if (stream == NULL || !options->has_trim)
        return 0;
    if (options->trim.by_id)
        return stream->count;
    return stream->count > options->trim.max_count ? stream->count - options->trim.max_count : 0;
}

/* If the producer has already sent this message, replies the id of the existing entry and returns
 * true. Sets *is_known if the history has the message. A master has decided with its own history
 * and clock: it leaves the id * only in a duplicate. */
static bool reply_if_duplicate(struct call *c, struct edit *edit, const struct new_id *wanted,
                               const struct stream_options *options, bool *is_known)
{
    struct stream_id id = {0};
    if (options->producer.size == 0)
        return false;
    *is_known = stream_message_find(edit, options->producer, options->message, c->now_ms, &id);
    if (!(call_is_from_upstream(c) ? wanted->is_auto : *is_known))
        return false;
    if (*is_known)
        stream_message_count_duplicate(edit);
    call_edit_end(c, c->argv[1], edit, *is_known);
    stream_reply_id(c, id);
    return true;
}

static void add_entry(struct call *c, const struct new_id *wanted,
                      const struct stream_options *options, int first)
{
    struct edit edit;
    struct stream_id id;
    bool is_known = false;
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit) ||
        reply_if_duplicate(c, &edit, wanted, options, &is_known))
        return;
    struct stream_id last = stream_last_id(edit.value);
    bool is_exhausted = last.ms == UINT64_MAX && last.seq == UINT64_MAX;
    if (is_exhausted || !choose_new_id(c, wanted, last, &id)) {
        call_edit_end(c, c->argv[1], &edit, false);
        call_error(c, "%s",
                   is_exhausted ? "ERR The stream has exhausted the last possible ID, unable to "
                                  "add more items"
                                : "ERR The ID specified in XADD is equal or smaller than the "
                                  "target stream top item");
        return;
    }
    stream_append(&edit, id, c->argv + first, (uint32_t)(c->argc - first) / 2);
    if (options->producer.size > 0 && !is_known)
        stream_message_add(&edit, options->producer, options->message, id, c->now_ms);
    uint64_t trimmed = trim_stream(c, &edit, options);
    call_edit_end(c, c->argv[1], &edit, true);
    call_notify(c, 't', "xadd", c->argv[1]);
    if (trimmed > 0)
        call_notify(c, 't', "xtrim", c->argv[1]);
    stream_reply_id(c, id);
}

/* Loads the pages at both ends of a paged stream, so that the edit does not hold the shard
 * meanwhile. */
static void load_ends_in_advance(const struct value *stream, const struct stream_options *options)
{
    stream_expect_entry(stream, stream_last_id(stream));
    if (options->has_trim)
        stream_expect_entry(stream, (struct stream_id){0});
    stream_await_expected(stream);
}

void stream_xadd(struct call *c)
{
    struct stream_options options;
    struct new_id wanted = {0};
    const struct value *stream;
    uint8_t digest[STREAM_MESSAGE_DIGEST];
    int at;
    if (!parse_xadd(c, &at, &options, &wanted) || !find_stream(c, &stream))
        return;
    if (options.producer.size > 0 && options.message.size == 0) {
        stream_message_digest(c->argv + at + 1, (uint32_t)(c->argc - at - 1) / 2, digest);
        options.message = bytes_of(digest, sizeof(digest));
    }
    if (options.has_trim && !call_expect_changes(c, estimate_trimmed(stream, &options)))
        return;
    if (stream != NULL && value_is_paged(stream))
        load_ends_in_advance(stream, &options);
    if (stream == NULL && options.no_create)
        reply_null(&c->reply);
    else
        add_entry(c, &wanted, &options, at + 1);
}

/* ---- XLEN, XRANGE, XTRIM ---- */

void stream_xlen(struct call *c)
{
    const struct value *stream;
    if (find_stream(c, &stream))
        reply_int(&c->reply, stream == NULL ? 0 : (int64_t)stream->count);
}

static bool parse_count(struct call *c, int64_t *count)
{
    *count = -1;
    for (int at = 4; at < c->argc; at += 2) {
        if (!call_is_word(c, at, "count") || at + 1 == c->argc) {
            call_error_syntax(c);
            return false;
        }
        if (!call_parse_int(c, at + 1, count))
            return false;
        if (*count < 0)
            *count = 0;
    }
    return true;
}

static void reply_range(struct call *c, bool is_reverse)
{
    struct stream_id from, to;
    const struct value *stream;
    int64_t count;
    if (!stream_interval_parse(c, is_reverse ? 3 : 2, is_reverse ? 2 : 3, &from, &to) ||
        !parse_count(c, &count) || !find_stream(c, &stream))
        return;
    uint64_t read_max = stream == NULL ? 0 : stream->count;
    if (count >= 0 && (uint64_t)count < read_max)
        read_max = (uint64_t)count;
    if (!call_expect_reads(c, read_max))
        return;
    if (stream == NULL)
        reply_array(&c->reply, 0);
    else if (count == 0)
        reply_null_array(&c->reply);
    else
        (void)stream_reply_range(c, stream, from, to, is_reverse, count < 0 ? 0 : (uint64_t)count);
}

void stream_xrange(struct call *c)
{
    reply_range(c, false);
}

void stream_xrevrange(struct call *c)
{
    reply_range(c, true);
}

void stream_xtrim(struct call *c)
{
    struct stream_options options;
    const struct value *stream;
    struct edit edit;
    int at;
    if (!stream_options_parse(c, false, &at, &options) ||
        !stream_options_check(c, false, &options) || !find_stream(c, &stream))
        return;
    if (stream == NULL) {
        reply_int(&c->reply, 0);
        return;
    }
    if (!call_expect_work(c, estimate_trimmed(stream, &options)) ||
        !call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    uint64_t trimmed = trim_stream(c, &edit, &options);
    call_edit_end(c, c->argv[1], &edit, trimmed > 0);
    if (trimmed > 0)
        call_notify(c, 't', "xtrim", c->argv[1]);
    reply_int(&c->reply, (int64_t)trimmed);
}

/* ---- XSETID ---- */

struct xsetid {
    struct stream_id last, max_deleted;
    int64_t added;
    bool has_added, has_max_deleted;
};

static bool parse_xsetid(struct call *c, struct xsetid *xsetid)
{
    *xsetid = (struct xsetid){0};
    if (!stream_id_parse_argument(c, 2, 0, true, &xsetid->last))
        return false;
    for (int at = 3; at < c->argc; at += 2) {
        bool has_more = at + 1 < c->argc;
        if (has_more && call_is_word(c, at, "entriesadded")) {
            xsetid->has_added = true;
            if (!call_parse_int(c, at + 1, &xsetid->added))
                return false;
            if (xsetid->added < 0) {
                call_error(c, "ERR entries_added must be positive");
                return false;
            }
        } else if (has_more && call_is_word(c, at, "maxdeletedid")) {
            xsetid->has_max_deleted = true;
            if (!stream_id_parse_argument(c, at + 1, 0, true, &xsetid->max_deleted))
                return false;
            if (stream_id_compare(xsetid->last, xsetid->max_deleted) < 0) {
                call_error(c, "ERR The ID specified in XSETID is smaller than the provided "
                              "max_deleted_entry_id");
                return false;
            }
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    return true;
}

static struct stream_id last_entry_id(const struct value *stream)
{
    struct stream_walk walk = stream_walk_begin(stream, (struct stream_id){0}, STREAM_ID_MAX, true);
    struct stream_entry entry;
    return stream_next(&walk, &entry) ? entry.id : (struct stream_id){0};
}

static const char *xsetid_error(const struct value *stream, const struct xsetid *xsetid)
{
    if (stream_id_compare(xsetid->last, stream_info(stream).max_deleted_id) < 0)
        return "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id";
    if (stream->count > 0 && stream_id_compare(xsetid->last, last_entry_id(stream)) < 0)
        return "ERR The ID specified in XSETID is smaller than the target stream top item";
    if (stream->count > 0 && xsetid->has_added && stream->count > (uint64_t)xsetid->added)
        return "ERR The entries_added specified in XSETID is smaller than the target stream length";
    return NULL;
}

void stream_xsetid(struct call *c)
{
    struct xsetid xsetid;
    const struct value *stream;
    struct edit edit;
    if (!parse_xsetid(c, &xsetid) || !find_stream(c, &stream))
        return;
    const char *error = stream == NULL ? "ERR no such key" : xsetid_error(stream, &xsetid);
    if (error != NULL) {
        call_error(c, "%s", error);
        return;
    }
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    struct stream_info info = stream_info(edit.value);
    bool sets_deleted = xsetid.has_max_deleted && !is_zero(xsetid.max_deleted);
    stream_set_ids(&edit, xsetid.last,
                   xsetid.has_added ? (uint64_t)xsetid.added : info.entries_added,
                   sets_deleted ? xsetid.max_deleted : info.max_deleted_id);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, c->argv[1], &edit, true);
    call_notify(c, 't', "xsetid", c->argv[1]);
    reply_ok(&c->reply);
}

/* ---- XCFGSET ---- */

static bool parse_setting(struct call *c, int at, int64_t max, int64_t *value)
{
    const char *error = max == STREAM_IDMP_SIZE_MAX
                            ? "ERR IDMP-MAXSIZE must be between 1 and 10000 entries"
                            : "ERR IDMP-DURATION must be between 1 and 86400 seconds";
    if (!call_parse_int(c, at, value))
        return false;
    if (*value >= 1 && *value <= max)
        return true;
    call_error(c, "%s", error);
    return false;
}

/* Parses the arguments of XCFGSET. A setting that is not given becomes 0. If an argument is
 * invalid, replies an error and returns false. */
static bool parse_xcfgset(struct call *c, int64_t *duration_s, int64_t *size_max)
{
    *duration_s = *size_max = 0;
    for (int at = 2; at < c->argc; at += 2) {
        bool is_duration = call_is_word(c, at, "idmp-duration");
        if (at + 1 == c->argc || (!is_duration && !call_is_word(c, at, "idmp-maxsize"))) {
            call_error_syntax(c);
            return false;
        }
        if (is_duration ? !parse_setting(c, at + 1, STREAM_IDMP_DURATION_MAX, duration_s)
                        : !parse_setting(c, at + 1, STREAM_IDMP_SIZE_MAX, size_max))
            return false;
    }
    if (c->argc > 2)
        return true;
    call_error(c, "ERR At least one parameter must be specified");
    return false;
}

void stream_xcfgset(struct call *c)
{
    int64_t duration_s, size_max;
    const struct value *stream;
    struct edit edit;
    if (!parse_xcfgset(c, &duration_s, &size_max) || !find_stream(c, &stream))
        return;
    if (stream == NULL) {
        call_error(c, "ERR no such key");
        return;
    }
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    struct stream_message_history_info info = stream_message_history_info(edit.value, c->now_ms);
    bool has_changed = stream_configure_message_history(
        &edit, duration_s > 0 ? (uint32_t)duration_s : info.duration_s,
        size_max > 0 ? (uint32_t)size_max : info.size_max);
    call_edit_end(c, c->argv[1], &edit, has_changed);
    reply_ok(&c->reply);
}

/* ---- XIDMPRECORD ---- */

static const char *xidmprecord_error(const struct call *c, const struct value *stream,
                                     struct stream_id id)
{
    if (stream == NULL)
        return "ERR no such key";
    if (c->argv[2].size == 0)
        return "ERR producer ID must be non-empty";
    if (c->argv[3].size == 0)
        return "ERR idempotent ID must be non-empty";
    return stream_has_entry(stream, id) || call_is_from_upstream(c)
               ? NULL
               : "ERR No such message in stream";
}

/* An upstream has checked the command against its own history, whose messages expire earlier. */
void stream_xidmprecord(struct call *c)
{
    const struct value *stream;
    struct stream_id id, known;
    struct edit edit;
    if (!find_stream(c, &stream) || !stream_id_parse_argument(c, 4, 0, true, &id))
        return;
    const char *error = xidmprecord_error(c, stream, id);
    if (error != NULL) {
        call_error(c, "%s", error);
        return;
    }
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    bool is_known = stream_message_find(&edit, c->argv[2], c->argv[3], c->now_ms, &known);
    if (!is_known)
        stream_message_add(&edit, c->argv[2], c->argv[3], id, c->now_ms);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, c->argv[1], &edit, !is_known);
    if (is_known && stream_id_compare(known, id) != 0 && !call_is_from_upstream(c))
        call_error(c, "ERR IID already exists for this producer with a different stream ID");
    else
        reply_ok(&c->reply);
}
