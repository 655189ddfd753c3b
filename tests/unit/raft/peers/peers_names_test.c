/* Tests for how often the host name of a peer is looked up. The resolver of the C library is
 * replaced, and the time is simulated. */
#include <netdb.h>
#include <stdatomic.h>

#include "peers_box.h"
#include "raft/peers/internal.h"

enum { STEP_US = 5000, WHOLE_US = 5000000 };

static struct box box;
static atomic_int lookups;

/* The name "moved" has an address at which no node listens. Other names do not exist. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *wanted,
                struct addrinfo **found)
{
    (void)service;
    (void)wanted;
    lookups++;
    if (strcmp(name, "moved") != 0)
        return EAI_NONAME;
    struct sockaddr_in *address = calloc(1, sizeof(*address));
    *address = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(0x7f00fe01)};
    *found = calloc(1, sizeof(**found));
    **found = (struct addrinfo){
        .ai_family = AF_INET, .ai_addrlen = sizeof(*address), .ai_addr = (void *)address};
    return 0;
}

void freeaddrinfo(struct addrinfo *found)
{
    free(found->ai_addr);
    free(found);
}

/* The time does not pass during a lookup. */
static void run_turns_at(struct peers *peers, uint64_t now_us)
{
    do {
        struct peers_input input;
        peers_process_events(peers, net_poll(box.nodes[0].loop, 0));
        peers_tick(peers, (struct turn_time){.boot_us = now_us, .wall_us = now_us});
        while (peers_next_input(peers, &input))
            continue;
        peers_flush(peers);
    } while (peers_find(peers, 2)->is_resolving);
}

static int count_lookups(const char *name)
{
    box_begin(&box, 2);
    box_open(&box, 0);
    struct peers_member member = box_member(&box, 1);
    member.port = 1;
    (void)snprintf(member.host, sizeof(member.host), "%s", name);
    assert_int_equal(peers_set_member(box.nodes[0].peers, &member), PEERS_OK);
    lookups = 0;
    uint64_t begin_us = box_now(&box).boot_us;
    for (uint64_t passed_us = 0; passed_us < WHOLE_US; passed_us += STEP_US)
        run_turns_at(box.nodes[0].peers, begin_us + passed_us);
    box_end(&box);
    return lookups;
}

/* Dials follow each other after 20, 40 … 640 ms, and then every 0.5 to 1 s. */
static void a_name_that_does_not_exist_is_looked_up_with_growing_delays(void **state)
{
    (void)state;
    assert_in_range(count_lookups("missing"), 5, 20);
}

static void a_name_is_looked_up_again_after_each_failed_dial(void **state)
{
    (void)state;
    assert_in_range(count_lookups("moved"), 5, 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_that_does_not_exist_is_looked_up_with_growing_delays),
        cmocka_unit_test(a_name_is_looked_up_again_after_each_failed_dial),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
