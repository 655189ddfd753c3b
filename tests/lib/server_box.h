/* Runs a server with fake_exec.h and clients without sockets. The test starts each turn. One .c
 * file of the test program includes this header. */
#pragma once

#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "ops/admin/info_command.h"
#include "ops/admin/shutdown.h"
#include "base/config/config.h"
#include "fake_exec.h"
#include "base/metrics/metrics.h"
#include "server/server.h"
#include "server/session/session.h"

struct box {
    struct config config;
    struct command_table *table;
    struct exec *exec;
    struct log log;
    struct server *server;
    struct metrics *metrics;
    struct shutdown shutdown; /* without saves, so SHUTDOWN SAVE must not be sent */
    struct turn_time now;
    int config_changes; /* calls of server_owner.apply_config */
    struct buf taken;   /* the last result of box_take, with a terminator */
};

static inline void box_count_config_change(void *box)
{
    ((struct box *)box)->config_changes++;
}

/* Starts the server. If measure_us is NULL, all commands take no time. If loop is NULL, there are
 * no sockets. */
static inline void box_open_on(struct box *box, uint64_t (*measure_us)(void), struct loop *loop)
{
    *box = (struct box){.now = {.boot_us = 1000000, .wall_us = 1700000000000000}};
    config_init(&box->config);
    assert_true(log_init(&box->log, LOG_LEVEL_NOTHING, NULL));
    box->exec = fake_exec_new();
    box->table = command_table_new();
    box->server = server_new(box->table);
    box->metrics = metrics_new();
    command_table_add(box->table, info_commands, box->metrics);
    command_table_add(box->table, shutdown_commands, &box->shutdown);
    command_table_add(box->table, fake_commands, NULL);
    struct server_options options = {
        .config = &box->config,
        .table = box->table,
        .exec = box->exec,
        .log = &box->log,
        .loop = loop,
        .measure_us = measure_us,
        .metrics = box->metrics,
        .owner = {.context = box, .apply_config = box_count_config_change},
        .seed = 1};
    server_open(box->server, &options);
    server_add_metrics(box->server, box->metrics);
}

static inline void box_open(struct box *box)
{
    box_open_on(box, NULL, NULL);
}

static inline void box_close(struct box *box)
{
    server_free(box->server);
    command_table_free(box->table);
    metrics_free(box->metrics);
    fake_exec_free(box->exec);
    log_fini(&box->log);
    config_fini(&box->config);
    buf_free(&box->taken);
}

/* Runs a turn without committing new entries. */
static inline void box_turn(struct box *box)
{
    server_execute(box->server, box->now);
    server_handle_applied_entries(box->server);
    server_write(box->server);
}

/* Advances the time and runs a turn. */
static inline void box_sleep(struct box *box, uint64_t ms)
{
    box->now.boot_us += ms * 1000;
    box->now.wall_us += ms * 1000;
    box_turn(box);
}

static inline void box_feed(struct session *client, const char *text)
{
    assert_true(server_client_add_input(client, bytes_of_string(text)));
}

/* Returns the output that may be sent to the client now, as a string. */
static inline const char *box_take(struct box *box, struct session *client)
{
    buf_clear(&box->taken);
    (void)server_client_read_output(client, &box->taken);
    buf_append_u8(&box->taken, 0);
    return (const char *)box->taken.data;
}

/* Sends a request, commits everything, and returns the reply. */
static inline const char *box_ask(struct box *box, struct session *client, const char *text)
{
    box_feed(client, text);
    bool is_held;
    do { /* A request may wait for the commit of earlier ones (server/request/order.h). */
        box_turn(box);
        is_held = client->request_state == REQUEST_READY && !session_is_blocked(client) &&
                  output_is_gated(&client->output);
        fake_exec_commit(box->exec);
        server_handle_applied_entries(box->server);
    } while (is_held);
    return box_take(box, client);
}

#define BOX_EXPECT(box, client, text, answer)                                                      \
    assert_string_equal(box_ask(box, client, text), answer)

/* The fixture of most tests: a server and one client. */
struct fixture {
    struct box box;
    struct session *client;
};

static inline int open_fixture(void **state)
{
    struct fixture *f = mem_zero(sizeof(*f));
    box_open(&f->box);
    f->client = server_client_new(f->box.server);
    *state = f;
    return 0;
}

static inline int close_fixture(void **state)
{
    struct fixture *f = *state;
    server_client_free(f->client);
    box_close(&f->box);
    mem_free(f);
    return 0;
}

/* Sends a request and asserts the reply that the client receives after everything is committed. */
#define EXPECT(f, text, answer) BOX_EXPECT(&(f)->box, (f)->client, text, answer)

#define FIXTURE_TEST(name) cmocka_unit_test_setup_teardown(name, open_fixture, close_fixture)
