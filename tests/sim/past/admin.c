#include "admin.h"

#include <stdarg.h>
#include <stdio.h>

#include "../../../utils/admin/wire.h"
#include "../node/cluster.h"
#include "base/os/fiber.h"
#include "base/util/mem.h"
#include "sim_disk.h"

enum { FIRST_PORT = 7001 };

static struct admin_tool *the_admin; /* The functions of wire.h have no context. */

struct admin_tool *admin_tool_new(struct cluster *cluster)
{
    struct admin_tool *admin = the_admin = mem_zero(sizeof(*admin));
    struct buf error = {0};
    admin->cluster = cluster;
    admin->disk = sim_disk_new();
    admin->fibers = fiber_pool_new(FIBER_STACK_SIZE);
    admin->copy.tool = &admin->tool;
    admin->copy.source.client = client_new(&admin->tool, &error);
    backup_writer_init(&admin->copy.writer, backup_storage_of_disk(admin->disk), ADMIN_DIR,
                       &admin->copy.manifest);
    admin->copy.writer.content_size = 256; /* Even a small base can then be resumed. */
    bool is_ready =
        admin->copy.source.client != NULL && disk_make_dir(admin->disk, ADMIN_DIR) == DISK_OK;
    ASSERT(is_ready);
    return admin;
}

void admin_tool_free(struct admin_tool *admin)
{
    client_free(admin->copy.source.client);
    source_fini(&admin->copy.source);
    backup_writer_fini(&admin->copy.writer);
    backup_manifest_fini(&admin->copy.manifest);
    fiber_pool_free(admin->fibers);
    sim_disk_free(admin->disk);
    mem_free(admin);
    the_admin = NULL;
}

static void run_round(void *argument)
{
    struct admin_tool *admin = argument;
    struct buf error = {0};
    admin->result = copy_round(&admin->copy, &error);
    cluster_trace(admin->cluster, "backup: a round ends with %d: %.*s", (int)admin->result,
                  (int)error.size, (const char *)error.data);
    buf_free(&error);
}

void admin_tool_begin_round(struct admin_tool *admin)
{
    ASSERT(admin->fiber == NULL);
    admin->fiber = fiber_new(admin->fibers, run_round, admin);
}

bool admin_tool_is_running(const struct admin_tool *admin)
{
    return admin->fiber != NULL;
}

bool admin_tool_step(struct admin_tool *admin)
{
    if (admin->fiber == NULL || fiber_resume(admin->fiber))
        return false;
    admin->fiber = NULL;
    return true;
}

void admin_tool_hang_up(struct admin_tool *admin, int node)
{
    if (admin->talk.origin == node)
        talk_hang_up(&admin->talk);
}

/* ---- in the place of utils/admin/tool.c ---- */

const char *tool_option(const struct tool *tool, const char *name)
{
    (void)tool;
    return strcmp(name, "-u") == 0 ? "redis://10.0.0.1:7001" : NULL;
}

void tool_note(const struct tool *tool, const char *format, ...)
{
    char line[512];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    (void)tool;
    cluster_trace(the_admin->cluster, "backup: %s", line);
}

void tool_progress(struct tool *tool, const char *what, uint64_t done, uint64_t total)
{
    (void)tool, (void)what, (void)done, (void)total;
}

/* ---- in the place of utils/admin/wire.c ---- */

static bool fail(struct buf *error)
{
    buf_append_string(error, "the node does not respond");
    return false;
}

bool wire_use_tls(struct wire *wire, const struct tool *tool, struct buf *error)
{
    (void)wire, (void)tool;
    return fail(error);
}

void wire_set_timeout(struct wire *wire, uint32_t timeout_ms)
{
    wire->timeout_ms = timeout_ms;
}

bool wire_connect(struct wire *wire, const char *host, uint16_t port, struct buf *error)
{
    (void)wire, (void)host;
    ASSERT(port >= FIRST_PORT && port < FIRST_PORT + the_admin->cluster->node_count);
    return talk_connect_to(&the_admin->talk, the_admin->cluster, port - FIRST_PORT) || fail(error);
}

void wire_close(struct wire *wire)
{
    (void)wire;
    talk_hang_up(&the_admin->talk);
}

void wire_fini(struct wire *wire)
{
    wire_close(wire);
}

bool wire_send(struct wire *wire, struct bytes bytes, struct buf *error)
{
    (void)wire;
    buf_append(&the_admin->talk.unsent, bytes);
    return the_admin->talk.client != NULL || fail(error);
}

bool wire_receive(struct wire *wire, struct buf *input, struct buf *error)
{
    struct talk *talk = &the_admin->talk;
    uint64_t until_us = the_admin->cluster->now_us + (uint64_t)wire->timeout_ms * 1000;
    size_t size = input->size;
    while (talk->client != NULL && the_admin->cluster->now_us < until_us) {
        talk_send(talk);
        (void)server_client_read_output(talk->client, input);
        if (input->size > size)
            return true;
        fiber_yield(the_admin->fiber);
    }
    return fail(error);
}
