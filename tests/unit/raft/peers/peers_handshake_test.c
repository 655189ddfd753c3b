/* Tests for the handshake: which connections become links, and which are refused. */
#include "peers_box.h"

#include <errno.h>
#include <poll.h>

#include "raft/peers/hello.h"
#include "raft/peers/link.h"

static struct box box;

static int begin(void **state)
{
    (void)state;
    box_begin(&box, 2);
    return 0;
}

static int end(void **state)
{
    (void)state;
    box_end(&box);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

static void members_link_all_channels_and_report_it(void **state)
{
    (void)state;
    box_end(&box);
    box_begin(&box, 3);
    box_open_all(&box);
    BOX_UNTIL(&box, box_all_linked(&box));
    BOX_UNTIL(&box, box_count(&box, 0, PEERS_IN_LINK_UP) == 2 * PEERS_CHANNELS);
    BOX_UNTIL(&box, box_count(&box, 1, PEERS_IN_LINK_UP) == 2 * PEERS_CHANNELS);
    const struct box_note *up = box_find(&box, 1, PEERS_IN_LINK_UP, 0);
    assert_int_equal(up->input.link.cluster_id, 77);
    assert_int_equal(up->input.link.store_id, 100 + up->input.node);
    struct peers_status status = box_status(&box, 0, 1);
    assert_int_equal(status.links, PEERS_CHANNELS);
    assert_int_equal(status.refused, 0);
    assert_string_equal(status.error, "");
    assert_int_equal(box_status(&box, 1, 0).refused, 0);
}

/* After a stall both nodes dial, and the link of the first one replaces the request of the second
 * one. The loop lets this happen at each step of the request. */
static void a_dial_request_that_a_link_replaces_is_no_refusal(void **state)
{
    (void)state;
    for (int lead = 0; lead < 6; lead++) {
        box_end(&box);
        box_begin(&box, 2);
        box_open_all(&box);
        for (int turn = 0; turn < lead; turn++)
            box_turn(&box, (size_t)turn % 2);
        box.ahead_us += 450000;
        BOX_UNTIL(&box, box_all_linked(&box));
        for (int turn = 0; turn < 10; turn++)
            box_turns(&box);
        assert_int_equal(box_status(&box, 0, 1).refused, 0);
        assert_int_equal(peers_counters(box.nodes[0].peers).connections_refused, 0);
        assert_false(box_logged(&box, "failed"));
    }
}

/* Runs turns until both nodes have recorded the refusal, and checks that there is no link. */
static void expect_refusal(const char *dialler_says, const char *acceptor_logs)
{
    box_open_all(&box);
    BOX_UNTIL(&box, strstr(box_status(&box, 0, 1).error, dialler_says) != NULL);
    BOX_UNTIL(&box, box_logged(&box, acceptor_logs));
    struct peers_status status = box_status(&box, 1, 0);
    for (int i = 0; i < PEERS_CHANNELS; i++)
        assert_false(status.is_linked[i]);
    assert_int_equal(box_count(&box, 0, PEERS_IN_LINK_UP), 0);
    assert_int_equal(box_count(&box, 1, PEERS_IN_LINK_UP), 0);
    assert_true(peers_counters(box.nodes[1].peers).connections_refused > 0);
}

static void another_cluster_is_refused(void **state)
{
    (void)state;
    box.nodes[0].options.cluster_id = 78;
    expect_refusal("refused by the other node: different cluster ids", "different cluster ids");
}

static void the_advice_to_a_node_of_another_cluster_warns_of_the_loss_of_its_data(void **state)
{
    (void)state;
    box.nodes[0].options.cluster_id = 78;
    box_open_all(&box);
    BOX_UNTIL(&box, box_status(&box, 0, 1).error[0] != 0);
    assert_non_null(strstr(box_status(&box, 0, 1).error, "may destroy the only copy of data"));
}

static void another_secret_is_refused(void **state)
{
    (void)state;
    box.nodes[0].options.secret = BYTES_LITERAL("a secret of the whole cluste!");
    expect_refusal("refused by the other node: different cluster-secret",
                   "refused: different cluster-secret");
}

static void a_secret_that_is_only_longer_is_refused(void **state)
{
    (void)state;
    box.nodes[0].options.secret = BYTES_LITERAL("a secret of the whole cluster ");
    expect_refusal("different cluster-secret", "different cluster-secret");
}

static void a_dialler_with_a_replaced_directory_is_refused(void **state)
{
    (void)state;
    box.nodes[0].options.store_id = 999;
    expect_refusal("refused by the other node: the dialling node has another store id",
                   "the dialling node has another store id");
}

static void an_acceptor_with_a_replaced_directory_is_refused(void **state)
{
    (void)state;
    box.nodes[1].options.store_id = 999;
    expect_refusal("the dialled node has another store id",
                   "the dialled node has another store id");
}

static void a_node_that_is_not_a_member_is_refused(void **state)
{
    (void)state;
    box_open_all(&box);
    peers_remove_member(box.nodes[1].peers, 1);
    BOX_UNTIL(&box, strstr(box_status(&box, 0, 1).error,
                           "refused by the other node: the dialling node is not a member") != NULL);
    assert_true(box_logged(&box, "is not a member of the cluster"));
    struct peers_member member = box_member(&box, 0);
    assert_int_equal(peers_set_member(box.nodes[1].peers, &member), PEERS_OK);
    BOX_UNTIL(&box, box_all_linked(&box));
}

static void a_node_under_another_id_is_refused(void **state)
{
    (void)state;
    box.nodes[1].options.node = 3;
    box_open_all(&box);
    BOX_UNTIL(&box, strstr(box_status(&box, 0, 1).error, "belongs to another node id") != NULL);
}

/* This is the situation when a cluster is formed or a node joins. */
static void a_node_without_cluster_and_unknown_store_ids_are_accepted(void **state)
{
    (void)state;
    box.nodes[1].options.cluster_id = 0;
    box_open_all(&box);
    for (size_t i = 0; i < 2; i++) {
        struct peers_member member = box_member(&box, 1 - i);
        member.store_id = 0;
        assert_int_equal(peers_set_member(box.nodes[i].peers, &member), PEERS_OK);
    }
    BOX_UNTIL(&box, box_all_linked(&box) && box_count(&box, 1, PEERS_IN_LINK_UP) > 0 &&
                        box_count(&box, 0, PEERS_IN_LINK_UP) > 0);
    assert_int_equal(box_find(&box, 1, PEERS_IN_LINK_UP, 0)->input.link.cluster_id, 77);
    assert_int_equal(box_find(&box, 1, PEERS_IN_LINK_UP, 0)->input.link.store_id, 101);
    assert_int_equal(box_find(&box, 0, PEERS_IN_LINK_UP, 0)->input.link.cluster_id, 0);
    assert_int_equal(box_find(&box, 0, PEERS_IN_LINK_UP, 0)->input.link.store_id, 102);
}

static void setting_a_cluster_or_store_id_closes_links_to_others(void **state)
{
    (void)state;
    box.nodes[1].options.cluster_id = 0;
    box_open_all(&box);
    BOX_UNTIL(&box, box_all_linked(&box) && box_count(&box, 1, PEERS_IN_LINK_UP) == 4);
    peers_set_cluster(box.nodes[1].peers, 77);
    box_turns(&box);
    assert_true(box_linked(&box, 1, 0));
    peers_set_cluster(box.nodes[1].peers, 78);
    assert_false(box_linked(&box, 1, 0));
    BOX_UNTIL(&box, box_count(&box, 1, PEERS_IN_LINK_DOWN) == 4);
    BOX_UNTIL(&box, strstr(box_status(&box, 0, 1).error, "different cluster ids") != NULL);
    peers_set_cluster(box.nodes[1].peers, 77);
    BOX_UNTIL(&box, box_all_linked(&box));
    struct peers_member member = box_member(&box, 0);
    member.store_id = 500;
    assert_int_equal(peers_set_member(box.nodes[1].peers, &member), PEERS_OK);
    assert_false(box_linked(&box, 1, 0));
}

static void without_a_secret_the_port_is_not_opened(void **state)
{
    (void)state;
    struct buf error = {0};
    struct peers_options options = box.nodes[0].options;
    options.loop = loop_new(8);
    options.secret = (struct bytes){0};
    struct peers *peers;
    assert_false(peers_open(&peers, &options, 1, &error));
    assert_null(peers);
    buf_append_u8(&error, 0);
    assert_non_null(strstr((const char *)error.data, "cluster-secret is not set"));
    buf_free(&error);
    loop_free(options.loop);
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(options.port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), -1);
    assert_int_equal(errno, ECONNREFUSED);
    (void)close(fd);
}

static void the_error_names_a_port_that_is_in_use(void **state)
{
    (void)state;
    box_open(&box, 0);
    struct buf error = {0};
    struct peers_options options = box.nodes[0].options;
    struct peers *peers;
    assert_false(peers_open(&peers, &options, 1, &error));
    buf_append_u8(&error, 0);
    assert_non_null(strstr((const char *)error.data, "cluster port"));
    assert_non_null(strstr((const char *)error.data, "127.0.0.1"));
    buf_free(&error);
}

static void peers_beyond_the_limit_are_refused(void **state)
{
    (void)state;
    struct peers_options options = box.nodes[0].options;
    options.loop = NULL;
    struct peers *peers;
    struct buf error = {0};
    assert_true(peers_open(&peers, &options, 1, &error));
    struct peers_member member = {.host = "127.0.0.1", .port = 1};
    for (uint64_t i = 0; i < PEERS_MAX; i++) {
        member.node = 100 - i;
        assert_int_equal(peers_set_member(peers, &member), PEERS_OK);
    }
    assert_int_equal(peers_count(peers), PEERS_MAX);
    assert_int_equal(peers_node_at(peers, 0), 100 - PEERS_MAX + 1);
    member.node = 200;
    assert_int_equal(peers_set_member(peers, &member), PEERS_FULL);
    member.node = 100;
    assert_int_equal(peers_set_member(peers, &member), PEERS_OK);
    peers_remove_member(peers, 100);
    peers_remove_member(peers, 100);
    member.node = 200;
    assert_int_equal(peers_set_member(peers, &member), PEERS_OK);
    peers_close(peers);
}

/* ---- connections that are not from a node ---- */

static int connect_to(size_t at)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(box.nodes[at].port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

static bool has_been_closed(int fd)
{
    char byte;
    for (;;) {
        ssize_t got = recv(fd, &byte, 1, MSG_DONTWAIT);
        if (got > 0)
            continue;
        return got == 0 || (errno != EAGAIN && errno != EWOULDBLOCK);
    }
}

static void expect_closed(int fd, const char *logged)
{
    BOX_UNTIL(&box, has_been_closed(fd));
    assert_true(box_logged(&box, logged));
    (void)close(fd);
}

static void say(int fd, struct bytes bytes)
{
    assert_int_equal(send(fd, bytes.data, bytes.size, MSG_NOSIGNAL), bytes.size);
}

static void garbage_is_refused_and_logged_once(void **state)
{
    (void)state;
    box_open(&box, 1);
    for (int i = 0; i < 3; i++) {
        int fd = connect_to(1);
        say(fd, BYTES_LITERAL("GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"));
        expect_closed(fd, "Cluster port: connection from 127.0.0.1:");
    }
    assert_int_equal(peers_counters(box.nodes[1].peers).connections_refused, 3);
    FILE *file = fopen(box.log_path, "re");
    char line[LOG_LINE_MAX + 1];
    int lines = 0;
    while (fgets(line, sizeof(line), file) != NULL)
        lines += strstr(line, "Cluster port: connection") != NULL;
    (void)fclose(file);
    assert_int_equal(lines, 1);
}

static struct hello hello_of_node_1(void)
{
    return (struct hello){.protocol = HELLO_PROTOCOL,
                          .channel = PEERS_CONTROL,
                          .versions = {VERSION_OLDEST, VERSION_NEWEST},
                          .cluster_id = 77,
                          .from_node = 1,
                          .from_store = 101,
                          .to_node = 2,
                          .to_store = 102,
                          .incarnation = 5,
                          .dial = 1};
}

static void say_frame(int fd, enum frame_kind kind, uint64_t number, struct bytes payload)
{
    struct buf frame = {0};
    size_t at = frame_begin(&frame);
    buf_append(&frame, payload);
    frame_end(&frame, at, (uint8_t)kind, number);
    say(fd, buf_bytes(&frame));
    buf_free(&frame);
}

static void say_hello(int fd, const struct hello *hello)
{
    struct buf payload = {0};
    hello_append(&payload, hello);
    say_frame(fd, FRAME_HELLO, 0, buf_bytes(&payload));
    buf_free(&payload);
}

static void an_older_protocol_is_refused(void **state)
{
    (void)state;
    box_open(&box, 1);
    struct hello hello = hello_of_node_1();
    hello.protocol = 6;
    hello.versions = (struct version_range){0}; /* These bytes were reserved. */
    int fd = connect_to(1);
    say_hello(fd, &hello);
    expect_closed(fd, "node 1 has protocol 6, and this node 30; upgrade the older program");
}

static void a_newer_protocol_is_refused(void **state)
{
    (void)state;
    box_open(&box, 1);
    struct hello hello = hello_of_node_1();
    hello.protocol = 99;
    int fd = connect_to(1);
    say_hello(fd, &hello);
    expect_closed(fd, "node 1 has protocol 99, and this node 30; upgrade the older program");
}

/* The node with the larger id only sends a dial request, so each channel gets exactly one link. */
static void a_dial_request_makes_the_smaller_id_dial(void **state)
{
    (void)state;
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(box.nodes[0].port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int yes = 1, listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0), fd = -1;
    (void)setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
    assert_int_equal(bind(listener, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(listen(listener, 8), 0);
    box_open(&box, 1);
    BOX_UNTIL(&box, (fd = accept(listener, NULL, NULL)) >= 0);
    (void)close(fd);
    (void)close(listener);
    box_open(&box, 0);
    BOX_UNTIL(&box, box_all_linked(&box));
    for (size_t i = 0; i < 2; i++)
        assert_int_equal(box_status(&box, i, 1 - i).links, PEERS_CHANNELS);
}

/* A recorded proof has other nonces. The acceptor's own proof has another side. */
static void a_proof_for_other_nonces_is_refused(void **state)
{
    (void)state;
    box_open(&box, 1);
    struct hello hello = hello_of_node_1();
    int fd = connect_to(1);
    uint8_t proof[HMAC_SIZE] = {0};
    say_hello(fd, &hello);
    say_frame(fd, FRAME_PROOF, 1, bytes_of(proof, sizeof(proof)));
    expect_closed(fd, "refused: different cluster-secret");
    assert_int_equal(box_count(&box, 1, PEERS_IN_LINK_UP), 0);
}

/* A delayed greeting of the same process must not replace the newer link. */
static void a_stale_dial_does_not_replace_the_link(void **state)
{
    (void)state;
    box_open_all(&box);
    BOX_UNTIL(&box, box_all_linked(&box));
    struct hello hello = hello_of_node_1();
    hello.incarnation = box.nodes[0].options.incarnation;
    int fd = connect_to(1);
    say_hello(fd, &hello);
    expect_closed(fd, "a newer link exists");
    assert_true(box_all_linked(&box));
    assert_int_equal(box_status(&box, 1, 0).links, PEERS_CHANNELS);
}

/* The payload of the next frame, which must be of this kind. */
static void receive_frame(int fd, enum frame_kind kind, struct buf *payload)
{
    uint8_t bytes[4096];
    ssize_t size = 0;
    BOX_UNTIL(&box, (size = recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT)) > 0);
    assert_true((size_t)size > FRAME_HEADER_SIZE);
    assert_int_equal(bytes[FRAME_HEADER_SIZE - 3], kind);
    buf_append(payload, bytes_of(bytes + FRAME_HEADER_SIZE, (size_t)size - FRAME_HEADER_SIZE));
}

/* Each node counts its own dials. The larger id may have dialled less often than it was dialled. */
static void a_dial_request_is_not_stale(void **state)
{
    (void)state;
    box_open_all(&box);
    BOX_UNTIL(&box, box_all_linked(&box));
    struct hello hello = hello_of_node_1();
    hello.from_node = 2;
    hello.from_store = 102;
    hello.to_node = 1;
    hello.to_store = 101;
    hello.incarnation = box.nodes[1].options.incarnation;
    int fd = connect_to(0);
    struct buf challenge = {0};
    say_hello(fd, &hello);
    receive_frame(fd, FRAME_CHALLENGE, &challenge);
    buf_free(&challenge);
    (void)close(fd);
}

/* Node 2 receives the new store id of node 1 between the greetings and the proof. The challenge
 * named the old one, so the dialler would refuse the link that the acceptor has made. */
static void a_challenge_to_an_old_store_id_ends_in_another_dial(void **state)
{
    (void)state;
    box_open(&box, 1);
    struct hello hello = hello_of_node_1();
    hello.from_store = 555;
    struct buf first = {0}, challenge = {0}, content = {0}, verdict = {0};
    int fd = connect_to(1);
    hello_append(&first, &hello);
    say_hello(fd, &hello);
    receive_frame(fd, FRAME_CHALLENGE, &challenge);
    struct peers_member member = box_member(&box, 0);
    member.store_id = 555;
    assert_int_equal(peers_set_member(box.nodes[1].peers, &member), PEERS_OK);

    static const struct peers_view nothing;
    uint8_t proof[HMAC_SIZE];
    hello_append_address(&content, &(struct member){0});
    hello_append_view(&content, &nothing);
    hello_make_proof(box.nodes[1].options.secret,
                     &(struct hello_proof){.is_dialler = true,
                                           .hello = buf_bytes(&first),
                                           .challenge = buf_bytes(&challenge),
                                           .content = buf_bytes(&content)},
                     proof);
    buf_append(&content, bytes_of(proof, sizeof(proof)));
    say_frame(fd, FRAME_PROOF, 1, buf_bytes(&content));
    receive_frame(fd, FRAME_VERDICT, &verdict);
    assert_int_equal(verdict.data[0], HELLO_RETRY);
    assert_int_equal(box_count(&box, 1, PEERS_IN_LINK_UP), 0);
    buf_free(&first);
    buf_free(&challenge);
    buf_free(&content);
    buf_free(&verdict);
    (void)close(fd);
}

static void frames_before_the_proof_are_refused(void **state)
{
    (void)state;
    box_open(&box, 1);
    struct hello hello = hello_of_node_1();
    int fd = connect_to(1);
    say_hello(fd, &hello);
    say_frame(fd, FRAME_MESSAGE, 1, BYTES_LITERAL("12345678901234567890"));
    expect_closed(fd, "unexpected kind");
}

/* Before the proof, the size in a header must not make the node allocate memory. */
static void a_large_frame_before_the_proof_is_refused_by_its_header(void **state)
{
    (void)state;
    box_open(&box, 1);
    uint8_t header[FRAME_HEADER_SIZE] = {0};
    header[8 + 3] = 0x3f; /* size */
    header[12] = FRAME_VERSION;
    header[13] = FRAME_HELLO;
    int fd = connect_to(1);
    say(fd, bytes_of(header, sizeof(header)));
    expect_closed(fd, "too large");
}

static void a_silent_handshake_times_out(void **state)
{
    (void)state;
    box_open(&box, 1);
    int fd = connect_to(1);
    say(fd, BYTES_LITERAL("half"));
    for (int i = 0; i < 3; i++)
        box_turns(&box);
    assert_false(has_been_closed(fd));
    box.ahead_us += 3000000;
    expect_closed(fd, "the handshake timed out");
}

/* Tests max - 1, max and max + 1 connections. At the limit the oldest silent one is aborted. */
static void unfinished_handshakes_are_limited(void **state)
{
    (void)state;
    enum { MAX = 64 };
    box_open(&box, 1);
    int fds[MAX + 1];
    for (int i = 0; i < MAX; i++)
        fds[i] = connect_to(1);
    struct hello hello = hello_of_node_1();
    say_hello(fds[0], &hello);
    for (int i = 0; i < 10; i++)
        box_turns(&box);
    for (int i = 0; i < MAX; i++)
        assert_false(has_been_closed(fds[i]));
    fds[MAX] = connect_to(1);
    BOX_UNTIL(&box, has_been_closed(fds[1]));
    for (int i = 0; i <= MAX; i++) {
        assert_true(i == 1 || !has_been_closed(fds[i]));
        (void)close(fds[i]);
    }
}

/* ---- functions without sockets ---- */

static void a_greeting_decodes_to_what_was_encoded(void **state)
{
    (void)state;
    struct hello hello = hello_of_node_1(), back;
    memset(hello.nonce, 0xab, sizeof(hello.nonce));
    struct buf bytes = {0};
    hello_append(&bytes, &hello);
    assert_true(hello_decode(buf_bytes(&bytes), &back));
    struct buf again = {0};
    hello_append(&again, &back);
    assert_true(bytes_equal(buf_bytes(&again), buf_bytes(&bytes)));
    buf_free(&again);
    assert_int_equal(back.from_node, 1);
    assert_int_equal(back.from_store, 101);
    assert_int_equal(back.to_node, 2);
    assert_int_equal(back.to_store, 102);
    assert_int_equal(back.cluster_id, 77);
    assert_int_equal(back.incarnation, 5);
    assert_int_equal(back.dial, 1);
    assert_true(back.versions.required == VERSION_OLDEST && back.versions.newest == VERSION_NEWEST);
    assert_false(hello_decode(bytes_of(bytes.data, bytes.size - 1), &back));
    assert_true(hello_has_other_protocol(BYTES_LITERAL("QUOINPER\xff\xff and another layout")));
    assert_false(hello_has_other_protocol(BYTES_LITERAL("GET / HTTP/1.1\r\n")));
    buf_append_u8(&bytes, 0);
    assert_false(hello_decode(buf_bytes(&bytes), &back));
    bytes.size--;
    for (size_t i = 0; i < 8; i++) {
        bytes.data[i] ^= 1;
        assert_false(hello_decode(buf_bytes(&bytes), &back));
        bytes.data[i] ^= 1;
    }
    bytes.data[11] = 2;
    assert_true(hello_decode(buf_bytes(&bytes), &back) && back.is_applying && !back.has_leader);
    bytes.data[11] = 4;
    assert_false(hello_decode(buf_bytes(&bytes), &back));
    bytes.data[11] = 1;
    assert_true(hello_decode(buf_bytes(&bytes), &back) && back.has_leader);
    bytes.data[10] = PEERS_CHANNELS;
    assert_false(hello_decode(buf_bytes(&bytes), &back));
    buf_free(&bytes);
}

static void a_proof_binds_side_greetings_session_and_secret(void **state)
{
    (void)state;
    uint8_t hello[HELLO_SIZE] = {1}, challenge[HELLO_SIZE] = {2};
    uint8_t proof[HMAC_SIZE], other[HMAC_SIZE];
    struct bytes a = bytes_of(hello, sizeof(hello)), b = bytes_of(challenge, sizeof(challenge));
    struct bytes said = BYTES_LITERAL("a view"), session = BYTES_LITERAL("session");
    const struct hello_proof good = {true, a, b, session, said};
    const struct hello_proof others[] = {
        {false, a, b, session, said},
        {true, b, a, session, said},
        {true, a, b, BYTES_LITERAL("Session"), said},
        {true, a, b, session, BYTES_LITERAL("A view")},
        {true, a, b, BYTES_LITERAL("sessiona"), BYTES_LITERAL(" view")},
    };
    hello_make_proof(BYTES_LITERAL("secret"), &good, proof);
    hello_make_proof(BYTES_LITERAL("secret"), &good, other);
    assert_true(hmac_equal(proof, other));
    for (size_t i = 0; i < COUNT_OF(others); i++) {
        hello_make_proof(BYTES_LITERAL("secret"), &others[i], other);
        assert_false(hmac_equal(proof, other));
    }
    hello_make_proof(BYTES_LITERAL("Secret"), &good, other);
    assert_false(hmac_equal(proof, other));
}

/* RFC 4231, test case 2. */
static void hmac_matches_the_rfc(void **state)
{
    (void)state;
    static const uint8_t expected[HMAC_SIZE] = {0x5b, 0xdc, 0xc1, 0x46, 0xbf, 0x60, 0x75, 0x4e,
                                                0x6a, 0x04, 0x24, 0x26, 0x08, 0x95, 0x75, 0xc7,
                                                0x5a, 0x00, 0x3f, 0x08, 0x9d, 0x27, 0x39, 0x83,
                                                0x9d, 0xec, 0x58, 0xb9, 0x64, 0xec, 0x38, 0x43};
    uint8_t made[HMAC_SIZE];
    hmac_sha256(BYTES_LITERAL("Jefe"), BYTES_LITERAL("what do ya want for nothing?"), made);
    assert_memory_equal(made, expected, HMAC_SIZE);
}

static void nodes_link_if_they_have_a_common_version(void **state)
{
    (void)state;
    static const struct {
        struct version_range versions;
        const char *refusal;
    } cases[] = {
        {{4, 5}, NULL},
        {{6, 0x0100}, NULL},
        {{4, 4}, "node 1 knows 0.4, and this node requires 0.5; upgrade the older program"},
        {{7, 0x0100}, "node 1 requires 0.7, and this node knows 0.6; upgrade the older program"},
    };
    struct hello hello = hello_of_node_1();
    const struct hello_self self = {.node = hello.to_node, .versions = {5, 6}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        hello.versions = cases[i].versions;
        assert_int_equal(hello_check(&hello, &self),
                         cases[i].refusal == NULL ? HELLO_WELCOME : HELLO_PROTOCOL_DIFFERS);
        if (cases[i].refusal == NULL)
            continue;
        struct buf text = {0};
        hello_explain_versions(&text, &hello, &self);
        buf_append_u8(&text, 0);
        assert_non_null(strstr((const char *)text.data, cases[i].refusal));
        buf_free(&text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(members_link_all_channels_and_report_it),
        TEST(a_dial_request_that_a_link_replaces_is_no_refusal),
        TEST(another_cluster_is_refused),
        TEST(the_advice_to_a_node_of_another_cluster_warns_of_the_loss_of_its_data),
        TEST(another_secret_is_refused),
        TEST(a_secret_that_is_only_longer_is_refused),
        TEST(a_dialler_with_a_replaced_directory_is_refused),
        TEST(an_acceptor_with_a_replaced_directory_is_refused),
        TEST(a_node_that_is_not_a_member_is_refused),
        TEST(a_node_under_another_id_is_refused),
        TEST(a_node_without_cluster_and_unknown_store_ids_are_accepted),
        TEST(setting_a_cluster_or_store_id_closes_links_to_others),
        TEST(without_a_secret_the_port_is_not_opened),
        TEST(the_error_names_a_port_that_is_in_use),
        TEST(peers_beyond_the_limit_are_refused),
        TEST(garbage_is_refused_and_logged_once),
        TEST(an_older_protocol_is_refused),
        TEST(a_newer_protocol_is_refused),
        TEST(a_dial_request_makes_the_smaller_id_dial),
        TEST(a_proof_for_other_nonces_is_refused),
        TEST(a_stale_dial_does_not_replace_the_link),
        TEST(a_dial_request_is_not_stale),
        TEST(a_challenge_to_an_old_store_id_ends_in_another_dial),
        TEST(frames_before_the_proof_are_refused),
        TEST(a_large_frame_before_the_proof_is_refused_by_its_header),
        TEST(a_silent_handshake_times_out),
        TEST(unfinished_handshakes_are_limited),
        TEST(a_greeting_decodes_to_what_was_encoded),
        TEST(a_proof_binds_side_greetings_session_and_secret),
        TEST(hmac_matches_the_rfc),
        TEST(nodes_link_if_they_have_a_common_version),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
