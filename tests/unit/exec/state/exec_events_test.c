/* Keyspace events, and reports of changed keys: both are sent when the log entry is applied, in the
 * order of the log, and never for an entry that was replaced. */
#include "exec_rival.h"

struct listener {
    struct fixture *f;
    struct buf seen; /* what exec has reported, as text */
};

static void read_outbox(struct listener *listener)
{
    for (struct outbox_item item; outbox_take(exec_outbox(listener->f->box.exec), &item);) {
        if (item.kind == OUTBOX_EVENT)
            buf_printf(&listener->seen, "%d:%s:", item.number, (const char *)item.text.data);
        else
            buf_printf(&listener->seen, "%u:", item.gate.shard);
        buf_append(&listener->seen,
                   item.kind == OUTBOX_ALL_CHANGED ? BYTES_LITERAL("all") : item.name);
        buf_append_u8(&listener->seen, ' ');
    }
}

static struct listener *listener_new(const char *events)
{
    struct listener *listener = mem_zero(sizeof(*listener));
    struct fixture *f = listener->f = fixture_new(1);
    (void)snprintf(f->box.limits.events, sizeof(f->box.limits.events), "%s", events);
    exec_set_limits(f->box.exec, f->box.limits);
    return listener;
}

static void listener_free(struct listener *listener)
{
    fixture_free(listener->f);
    buf_free(&listener->seen);
    mem_free(listener);
}

/* Checks what was reported since the last check. */
static void check_seen(struct listener *listener, const char *expected)
{
    read_outbox(listener);
    buf_append_u8(&listener->seen, 0);
    assert_string_equal((const char *)listener->seen.data, expected);
    buf_clear(&listener->seen);
}

static void an_event_is_published_when_its_change_is_committed(void **state)
{
    (void)state;
    struct listener *listener = listener_new("$gmn");
    struct fixture *f = listener->f;
    call(f, &f->a, "GET nothing");
    check_seen(listener, "0:keymiss:nothing ");
    write_ahead(f, &f->a, "SET k v");
    send(f, &f->b, "DEL k");
    send(f, &f->c, "GET k"); /* shows the deletion, so its event also waits */
    check_seen(listener, "");
    f->box.puppets[0].stores_none = false;
    box_wait(&f->box, &f->c);
    check_seen(listener, "0:new:k 0:set:k 0:del:k 0:keymiss:k ");
    call(f, &f->a, "RPUSH l 1"); /* the class l is not enabled, but n is */
    check_seen(listener, "0:new:l ");
    listener_free(listener);
}

static void the_event_of_a_replaced_entry_is_dropped(void **state)
{
    (void)state;
    struct listener *listener = listener_new("$g");
    struct fixture *f = listener->f;
    call(f, &f->a, "SET before v");
    check_seen(listener, "0:set:before ");
    uint64_t last = shard_last_index(shard_of(f, 0));
    write_ahead(f, &f->a, "SET lost v");
    rival_replaces(f, 0, last);
    box_turns(&f->box, 3);
    f->box.puppets[0].stores_none = false;
    win(f);
    call(f, &f->b, "SET after v");
    check_seen(listener, "0:set:after ");
    listener_free(listener);
}

static void many_events_are_published_in_order(void **state)
{
    (void)state;
    struct listener *listener = listener_new("$");
    struct fixture *f = listener->f;
    struct buf expected = {0};
    for (int i = 0; i < 300; i++) {
        char line[32];
        (void)snprintf(line, sizeof(line), "SET k%d v", i);
        call(f, &f->a, line);
        buf_printf(&expected, "0:set:k%d ", i);
    }
    buf_append_u8(&expected, 0);
    check_seen(listener, (const char *)expected.data);
    buf_free(&expected);
    listener_free(listener);
}

static void changed_keys_are_reported_and_a_flush_counts_for_all(void **state)
{
    (void)state;
    struct listener *listener = listener_new("");
    struct fixture *f = listener->f;
    call(f, &f->a, "SET unseen v");
    events_track_changes(f->box.exec, true);
    call(f, &f->a, "MSET a 1 b 2");
    call(f, &f->a, "FLUSHALL");
    check_seen(listener, "0:a 0:b 0:all ");
    lose(f, 0);
    check_seen(listener, "0:all "); /* the new leader may have changed any key */
    events_track_changes(f->box.exec, false);
    listener_free(listener);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_event_is_published_when_its_change_is_committed),
        cmocka_unit_test(the_event_of_a_replaced_entry_is_dropped),
        cmocka_unit_test(many_events_are_published_in_order),
        cmocka_unit_test(changed_keys_are_reported_and_a_flush_counts_for_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
