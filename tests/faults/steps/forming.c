#include "forming.h"

#include "foretell.h"
#include "ports.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

enum { STARTS_MAX = 20 };

void forming_init(struct forming *forming)
{
    uint16_t ports[FORMING_PORTS];
    char cluster[128];
    *forming = (struct forming){0};
    for (int i = 0; i < FORMING_PORTS; i++)
        ports[i] = claim_free_port(&forming->port_claims[i]);
    (void)snprintf(cluster, sizeof(cluster), "1=127.0.0.1:%u@%u,2=127.0.0.1:%u@%u", ports[0],
                   ports[1], ports[2], ports[3]);
    for (int i = 0; i < 2; i++) {
        struct machine *machine = &forming->machines[i];
        machine_init(machine, (uint64_t)i + 1, cluster);
        machine->config.port = ports[2 * i];
        machine->config.cluster_port = ports[2 * i + 1];
        machine->has_sockets = true;
    }
}

void forming_fini(struct forming *forming)
{
    for (int i = 0; i < 2; i++) {
        machine_crash(&forming->machines[i], SIM_CRASH_KEEP);
        machine_fini(&forming->machines[i]);
    }
    for (int i = 0; i < FORMING_PORTS; i++)
        (void)close(forming->port_claims[i]);
}

static bool open(struct machine *machine)
{
    for (int i = 0; i < STARTS_MAX; i++) {
        struct buf error = {0};
        struct foretold foretold;
        char difference[400] = "";
        foretell(machine, &foretold);
        bool is_open = machine_open(machine, &error);
        bool may_fail = machine->is_stopped || machine->had_fault;
        if (!may_fail)
            foretold_compare(&foretold, machine, difference, sizeof(difference));
        if (difference[0] != 0) {
            fprintf(stderr,
                    "node %llu starts differently from the report of quoin-admin inspect: %s\n",
                    (unsigned long long)machine->node_id, difference);
            buf_free(&error);
            return false;
        }
        if (!is_open && !may_fail)
            fprintf(stderr, "node %llu: %.*s\n", (unsigned long long)machine->node_id,
                    (int)error.size, (const char *)error.data);
        buf_free(&error);
        if (is_open || !may_fail)
            return is_open;
        machine_end_by_plan(machine);
    }
    return false;
}

struct starter {
    struct forming *forming;
    struct machine *machine;
    bool is_open;
};

/* Runs a node in its own thread. After the cluster is formed, the node continues with turns,
 * because the other node may not have received the result yet. */
static void *start(void *argument)
{
    struct starter *starter = argument;
    struct forming *forming = starter->forming;
    starter->is_open = open(starter->machine);
    atomic_fetch_add(&forming->open_count, 1);
    while (starter->is_open && atomic_load(&forming->open_count) < 2) {
        machine_run_jobs(starter->machine);
        if (!machine_turn(starter->machine))
            starter->is_open = false;
        (void)usleep(1000);
    }
    return NULL;
}

static void compare(struct forming *forming)
{
    const struct identity *a = &forming->machines[0].node->directory.identity;
    const struct identity *b = &forming->machines[1].node->directory.identity;
    struct buf members[2] = {{0}, {0}};
    members_append(&members[0], &a->members);
    members_append(&members[1], &b->members);
    bool is_one = a->cluster_id != 0 && a->cluster_id == b->cluster_id && a->seed == b->seed &&
                  bytes_equal(buf_bytes(&members[0]), buf_bytes(&members[1]));
    if (!is_one || a->members.count != 2)
        (void)snprintf(forming->broken, sizeof(forming->broken),
                       "the two nodes formed different clusters");
    buf_free(&members[0]);
    buf_free(&members[1]);
}

void forming_run(struct forming *forming)
{
    pthread_t threads[2];
    struct starter starters[2];
    bool is_open = true;
    for (int i = 0; i < 2; i++) {
        starters[i] = (struct starter){.forming = forming, .machine = &forming->machines[i]};
        int made = pthread_create(&threads[i], NULL, start, &starters[i]);
        ASSERT(made == 0);
    }
    for (int i = 0; i < 2; i++) {
        int joined = pthread_join(threads[i], NULL);
        ASSERT(joined == 0);
        is_open &= starters[i].is_open;
    }
    if (is_open)
        compare(forming);
    else
        (void)snprintf(forming->broken, sizeof(forming->broken), "a node refuses to start");
}
