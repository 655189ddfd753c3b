/* The handshake turns a connection into a link. D is the dialler, A the acceptor:
 *
 *   D  HELLO      ids of both nodes, channel, dial number, nonce of D
 *   A  CHALLENGE  the same fields from A's side, nonce of A         or REFUSE and close
 *   D  PROOF      address and membership view of D, HMAC as dialler or REFUSE and close
 *   A  VERDICT    welcome or a reason, address and view of A,
 *                 HMAC as acceptor                                  or REFUSE and close
 *
 * The dialler sends its proof first. Otherwise anyone who can connect would get a value to test
 * guesses of the secret with.
 *
 * The acceptor replaces the old link of the channel before it sends the verdict, and the dialler
 * sends nothing before it has received the verdict. After the dialler has repeated a request on
 * the new link, the unread copy on the old link is therefore never executed (L8).
 *
 * The acceptor checks whether the dialler is a member after it has received the proof, because the
 * frame with the proof contains a view that may be newer than the acceptor's own view.
 *
 * Nodes of related clusters get no link, but they exchange their proofs before the refusal. Only
 * then may one of them stop the other (peers_find_rival). */
#include <errno.h>
#include <string.h>

#include "base/codec/cluster_id.h"
#include "base/net/dial.h"
#include "base/os/random.h"
#include "raft/peers/internal.h"

enum { TLS_FIRST_BYTE = 0x16 }; /* first byte of the TLS record with the ClientHello */
enum { RUNNING_TICKS = 10 };    /* a process that is silent for longer may have been restarted */

static void fail_with_verdict(struct link *link, enum link_reason reason,
                              enum hello_verdict verdict)
{
    link->verdict = (uint8_t)verdict;
    link_fail(link, reason, hello_verdict_text(verdict));
}

static void refuse_with_detail(struct link *link, enum hello_verdict verdict, const char *detail)
{
    buf_append_u8(link_begin_frame(link), (uint8_t)verdict);
    link_end_frame(link, FRAME_REFUSE);
    link_write(link);
    link->verdict = (uint8_t)verdict;
    link_fail(link, LINK_REFUSED, detail);
}

static void refuse_handshake(struct link *link, enum hello_verdict verdict)
{
    refuse_with_detail(link, verdict, hello_verdict_text(verdict));
}

static void refuse_greeting(const struct peers *peers, struct link *link, const struct hello *hello,
                            enum hello_verdict verdict)
{
    struct buf detail = {0};
    if (verdict == HELLO_PROTOCOL_DIFFERS)
        hello_explain_versions(&detail, hello, &peers->self);
    else
        buf_append_string(&detail, hello_verdict_text(verdict));
    buf_append_u8(&detail, 0);
    refuse_with_detail(link, verdict, (const char *)detail.data);
    buf_free(&detail);
}

/* ---- greetings ---- */

static struct hello new_greeting(const struct peers *peers, const struct link *link,
                                 uint64_t to_node, uint64_t to_store)
{
    struct hello hello = {
        .protocol = HELLO_PROTOCOL,
        .channel = (uint8_t)link->channel,
        .has_leader = peers->has_leader,
        .is_applying = peers->is_applying,
        .versions = peers->self.versions,
        .cluster_id = peers->self.cluster_id,
        .from_node = peers->self.node,
        .from_store = peers->self.store_id,
        .to_node = to_node,
        .to_store = to_store,
        .incarnation = peers->options.incarnation,
        .dial = link->dial,
        .epoch = peers->self.epoch,
    };
    random_fill(hello.nonce, sizeof(hello.nonce));
    return hello;
}

static void send_greeting(struct link *link, const struct hello *hello, enum frame_kind kind)
{
    size_t at = link->greetings.size;
    hello_append(&link->greetings, hello);
    buf_append(link_begin_frame(link), bytes_of(link->greetings.data + at, HELLO_SIZE));
    link_end_frame(link, kind);
    link_write(link);
}

static void send_hello(struct peers *peers, struct link *link)
{
    const struct peer *peer = peers_find(peers, link->node);
    struct hello hello = new_greeting(peers, link, peer_is_seed(peer) ? 0 : peer->member.node,
                                      peer->member.store_id);
    link->is_application = hello.is_applying;
    link->state = LINK_GREETING;
    link_update_events(link);
    send_greeting(link, &hello, FRAME_HELLO);
}

static void store_identity(struct link *link, const struct hello *hello)
{
    link->cluster_id = hello->cluster_id;
    link->store_id = hello->from_store;
    link->incarnation = hello->incarnation;
    link->versions = hello->versions;
}

/* Returns whether the channel already has a newer link, which the same process dialled later. A
 * dial request never becomes a link, so it is never stale. */
static bool has_newer_link(const struct peers *peers, const struct peer *peer,
                           const struct hello *hello)
{
    const struct channel *channel = &peer->channels[hello->channel];
    return !peers_is_dialler(peers, peer) && channel->incarnation == hello->incarnation &&
           hello->dial <= channel->dialled;
}

static enum hello_verdict verdict_of_invalid(struct bytes greeting)
{
    return hello_has_other_protocol(greeting) ? HELLO_PROTOCOL_DIFFERS : HELLO_INVALID;
}

static enum hello_verdict verdict_of_own_number(const struct peers *peers,
                                                const struct hello *hello)
{
    if (hello->to_node != 0)
        return HELLO_INVALID;
    return hello->from_store == peers->self.store_id ? HELLO_SAME_NODE : HELLO_NUMBER_IN_USE;
}

enum hello_verdict handshake_check_before_proof(const struct peers *peers,
                                                const struct hello *hello)
{
    enum hello_verdict verdict = hello_check(hello, &peers->self);
    bool is_related = verdict == HELLO_CLUSTER_DIFFERS &&
                      cluster_ids_are_related(hello->cluster_id, peers->self.cluster_id);
    return is_related ? HELLO_WELCOME : verdict;
}

static void on_hello(struct peers *peers, struct link *link, struct bytes payload)
{
    struct hello hello;
    bool is_valid = hello_decode(payload, &hello);
    enum hello_verdict verdict =
        is_valid ? handshake_check_before_proof(peers, &hello) : verdict_of_invalid(payload);
    const struct peer *peer = is_valid ? peers_find(peers, hello.from_node) : NULL;
    if (peer != NULL && has_newer_link(peers, peer, &hello))
        verdict = HELLO_STALE;
    if (is_valid && hello.from_node == peers->self.node)
        verdict = verdict_of_own_number(peers, &hello);
    if (verdict != HELLO_WELCOME) {
        refuse_greeting(peers, link, &hello, verdict);
        return;
    }
    link->node = hello.from_node;
    link->channel = (enum peers_channel)hello.channel;
    link->dial = hello.dial;
    link->is_application = hello.is_applying;
    store_identity(link, &hello);
    buf_append(&link->greetings, payload);
    struct hello challenge =
        new_greeting(peers, link, hello.from_node, peer == NULL ? 0 : peer->member.store_id);
    link->state = LINK_PROVING;
    send_greeting(link, &challenge, FRAME_CHALLENGE);
}

/* ---- proofs ---- */

static void make_proof(const struct peers *peers, const struct link *link, bool is_dialler,
                       struct bytes content, uint8_t out[HMAC_SIZE])
{
    ASSERT(link->greetings.size == 2 * HELLO_SIZE);
    uint8_t session[TLS_EXPORT_SIZE];
    struct hello_proof proof = {
        .is_dialler = is_dialler,
        .hello = bytes_of(link->greetings.data, HELLO_SIZE),
        .challenge = bytes_of(link->greetings.data + HELLO_SIZE, HELLO_SIZE),
        .content = content,
    };
    if (link->conn.session != NULL) {
        tls_export_keying_material(&link->conn, session);
        proof.session = bytes_of(session, sizeof(session));
    }
    hello_make_proof(link->uses_other_secret ? peers->options.other_secret
                                             : buf_bytes(&peers->secret),
                     &proof, out);
}

/* Verifies the proof at the end of the payload. Sets *content to the payload without the proof. */
static bool verify_proof(const struct peers *peers, const struct link *link, struct bytes payload,
                         struct bytes *content)
{
    uint8_t expected[HMAC_SIZE];
    if (payload.size < HMAC_SIZE)
        return false;
    *content = bytes_of(payload.data, payload.size - HMAC_SIZE);
    make_proof(peers, link, !link->is_dialler, *content, expected);
    return hmac_equal(payload.data + content->size, expected);
}

/* Like verify_proof, but also accepts the other secret, which the verdict then uses as well. */
static bool verify_proof_of_dialler(const struct peers *peers, struct link *link,
                                    struct bytes payload, struct bytes *content)
{
    if (verify_proof(peers, link, payload, content))
        return true;
    link->uses_other_secret = peers->options.other_secret.size > 0;
    return link->uses_other_secret && verify_proof(peers, link, payload, content);
}

static void send_proof(const struct peers *peers, struct link *link, enum frame_kind kind,
                       struct bytes content)
{
    uint8_t proof[HMAC_SIZE];
    make_proof(peers, link, link->is_dialler, content, proof);
    struct buf *out = link_begin_frame(link);
    buf_append(out, content);
    buf_append(out, bytes_of(proof, sizeof(proof)));
    link_end_frame(link, kind);
}

static void on_challenge(struct peers *peers, struct link *link, struct bytes payload)
{
    struct hello hello;
    bool is_valid = hello_decode(payload, &hello) &&
                    (hello.from_node == link->node || link->node >= PEERS_FIRST_SEED) &&
                    hello.channel == link->channel && hello.dial == link->dial;
    enum hello_verdict verdict =
        is_valid ? handshake_check_before_proof(peers, &hello) : verdict_of_invalid(payload);
    if (verdict != HELLO_WELCOME) {
        refuse_greeting(peers, link, &hello, verdict);
        return;
    }
    store_identity(link, &hello);
    buf_append(&link->greetings, payload);
    link->state = LINK_PROVING;
    struct buf view = {0};
    hello_append_address(&view, &peers->options.address);
    hello_append_view(&view, &peers->view);
    send_proof(peers, link, FRAME_PROOF, buf_bytes(&view));
    buf_free(&view);
    link_write(link);
}

static struct hello decode_greeting(const struct link *link, bool of_dialler)
{
    struct hello hello;
    bool is_valid = hello_decode(
        bytes_of(link->greetings.data + (of_dialler ? 0 : HELLO_SIZE), HELLO_SIZE), &hello);
    ASSERT(is_valid); /* checked when the greeting was received */
    return hello;
}

/* Returns whether another process of the peer has a link and responds. Two processes with copies of
 * one directory would take the links from each other. They would count as one voter, of which one
 * acknowledges an entry, and the other votes without it (L4). */
static bool runs_twice(const struct peers *peers, struct peer *peer, const struct hello *hello)
{
    const struct link *control = peer_active_link(peer, PEERS_CONTROL);
    return control != NULL && control->incarnation != hello->incarnation &&
           peers->now.boot_us < peer->contact_us + RUNNING_TICKS * peers->options.tick_us;
}

/* A removed node may have begun an epoch of its own, so one that is being added does not count. */
static bool may_end_epoch(const struct peers *peers, const struct hello *hello)
{
    const struct members *members = peers->view.members;
    if (members == NULL || members->count == 0)
        return hello->cluster_id != 0;
    return peers_find(peers, hello->from_node)->member.store_id != 0;
}

enum hello_verdict handshake_check_member(struct peers *peers, const struct hello *hello)
{
    const struct peer *peer = peers_find(peers, hello->from_node);
    enum hello_verdict verdict =
        hello_check_member(hello, &peers->self, peer == NULL ? NULL : &peer->member);
    if (verdict == HELLO_EPOCH_DIFFERS && hello->epoch > peers->newest_epoch &&
        may_end_epoch(peers, hello))
        peers->newest_epoch = hello->epoch;
    bool is_accepted = verdict == HELLO_WELCOME || verdict == HELLO_INTRODUCED;
    return is_accepted && hello->cluster_id == 0 && peers_awaited_cluster(peers) != 0
               ? HELLO_AWAITS_CLUSTER
               : verdict;
}

enum hello_verdict handshake_check_dialler(struct peers *peers, const struct hello *hello,
                                           const struct peers_view *view)
{
    struct peer *peer = peers_find(peers, hello->from_node);
    enum hello_verdict verdict = handshake_check_member(peers, hello);
    bool is_unknown = verdict == HELLO_NOT_A_MEMBER || verdict == HELLO_STORE_DIFFERS;
    if (verdict != HELLO_WELCOME && !is_unknown)
        return verdict; /* the view may belong to another cluster */
    bool is_new_member = peers_store_view(peers, hello, view);
    if (is_unknown)
        return is_new_member ? HELLO_RETRY : verdict;
    if (runs_twice(peers, peer, hello))
        return HELLO_RUNS_TWICE;
    if (peers_is_dialler(peers, peer)) {
        peers_dial_now(peers, peer);
        return HELLO_DIAL_REQUEST;
    }
    return has_newer_link(peers, peer, hello) ? HELLO_STALE : HELLO_WELCOME;
}

/* Returns whether the challenge contained an old store id of the dialler. The dialler would then
 * refuse the link even after a welcome. It must also receive the version that is required now. */
static bool challenge_is_outdated(const struct peers *peers, const struct link *link)
{
    struct hello challenge = decode_greeting(link, false);
    return (challenge.to_store != 0 && challenge.to_store != link->store_id) ||
           challenge.versions.required != peers->self.versions.required;
}

static void send_verdict(const struct peers *peers, struct link *link, enum hello_verdict verdict)
{
    struct buf content = {0};
    buf_append_u8(&content, (uint8_t)verdict);
    hello_append_address(&content, &peers->options.address);
    hello_append_view(&content, &peers->view);
    send_proof(peers, link, FRAME_VERDICT, buf_bytes(&content));
    buf_free(&content);
}

static void on_proof(struct peers *peers, struct link *link, struct bytes payload)
{
    struct bytes content;
    struct peers_view view;
    struct members members;
    struct member address;
    if (!verify_proof_of_dialler(peers, link, payload, &content)) {
        refuse_handshake(link, HELLO_SECRET_DIFFERS);
        return;
    }
    if (!hello_take_address(&content, &address) || !hello_decode_view(content, &view, &members)) {
        refuse_handshake(link, HELLO_INVALID);
        return;
    }
    struct hello hello = decode_greeting(link, true);
    claims_record(peers, &hello, &address, true);
    seeds_record_member(peers, &hello, &view);
    seeds_record_new_node(peers, &hello, &address);
    claims_record_rival(peers, &hello);
    enum hello_verdict verdict = handshake_check_dialler(peers, &hello, &view);
    if (verdict == HELLO_WELCOME && challenge_is_outdated(peers, link))
        verdict = HELLO_RETRY;
    send_verdict(peers, link, verdict);
    if (verdict == HELLO_WELCOME) {
        peers_activate_link(peers, peers_find(peers, link->node), link);
        return;
    }
    link_write(link);
    fail_with_verdict(link, LINK_REFUSED, verdict);
}

/* Stores the view of the acceptor if this node may use it. A node without a cluster cannot
 * distinguish its future cluster from another one with the same secret. It uses only the views of
 * nodes that have it as a member: a foreign view would replace the addresses and store ids of the
 * nodes that are about to form the cluster. */
void handshake_store_view(struct peers *peers, const struct hello *challenge,
                          enum hello_verdict verdict, const struct peers_view *view)
{
    bool is_member =
        verdict == HELLO_WELCOME || verdict == HELLO_DIAL_REQUEST || verdict == HELLO_STALE;
    if (hello_check(challenge, &peers->self) != HELLO_CLUSTER_DIFFERS &&
        (peers->self.cluster_id != 0 || is_member))
        (void)peers_store_view(peers, challenge, view);
}

static void on_verdict(struct peers *peers, struct link *link, struct bytes payload)
{
    struct bytes content;
    struct peers_view view;
    struct members members;
    struct member address;
    if (!verify_proof(peers, link, payload, &content)) {
        refuse_handshake(link, HELLO_SECRET_DIFFERS);
        return;
    }
    struct bytes rest = content.size > 0 ? bytes_of(content.data + 1, content.size - 1) : content;
    bool is_valid = hello_take_address(&rest, &address) && content.data[0] < HELLO_VERDICTS &&
                    hello_decode_view(rest, &view, &members);
    if (!is_valid) {
        refuse_handshake(link, HELLO_INVALID);
        return;
    }
    struct hello hello = decode_greeting(link, false);
    struct peer *peer = peers_find(peers, link->node);
    enum hello_verdict verdict = (enum hello_verdict)content.data[0];
    seeds_record_member(peers, &hello, &view);
    if (peer_is_seed(peer)) {
        bool is_answer = verdict == HELLO_INTRODUCED || verdict == HELLO_AWAITS_CLUSTER;
        if (is_answer && hello_check(&hello, &peers->self) == HELLO_WELCOME)
            seeds_record_answer(peers, peer, &hello, view);
        fail_with_verdict(link, LINK_REFUSED_BY_PEER, verdict);
        return;
    }
    claims_record(peers, &hello, &address, false);
    claims_record_rival(peers, &hello);
    handshake_store_view(peers, &hello, verdict, &view);
    enum hello_verdict own_verdict = handshake_check_member(peers, &hello);
    if (verdict != HELLO_WELCOME) {
        fail_with_verdict(link, LINK_REFUSED_BY_PEER, verdict);
        return;
    }
    verdict = own_verdict;
    if (verdict == HELLO_WELCOME && runs_twice(peers, peer, &hello))
        verdict = HELLO_RUNS_TWICE;
    if (verdict == HELLO_WELCOME)
        peers_activate_link(peers, peer, link);
    else
        refuse_handshake(link, verdict);
}

/* ---- steps ---- */

static void on_refuse(struct link *link, struct bytes payload)
{
    uint8_t verdict = payload.size == 1 ? payload.data[0] : (uint8_t)HELLO_INVALID;
    bool is_known = verdict > HELLO_WELCOME && verdict < HELLO_VERDICTS;
    fail_with_verdict(link, LINK_REFUSED_BY_PEER,
                      is_known ? (enum hello_verdict)verdict : HELLO_INVALID);
}

static void on_frame(struct peers *peers, struct link *link, const struct frame *frame)
{
    bool is_greeting = link->state == LINK_GREETING;
    enum frame_kind due = link->is_dialler ? is_greeting ? FRAME_CHALLENGE : FRAME_VERDICT
                          : is_greeting    ? FRAME_HELLO
                                           : FRAME_PROOF;
    if (frame->kind == FRAME_REFUSE) {
        on_refuse(link, frame->payload);
        return;
    }
    if (frame->kind != due) {
        refuse_handshake(link, HELLO_INVALID);
        return;
    }
    if (due == FRAME_HELLO)
        on_hello(peers, link, frame->payload);
    else if (due == FRAME_CHALLENGE)
        on_challenge(peers, link, frame->payload);
    else if (due == FRAME_PROOF)
        on_proof(peers, link, frame->payload);
    else
        on_verdict(peers, link, frame->payload);
}

static void read_frames(struct peers *peers, struct link *link)
{
    struct frame frame;
    bool is_first = link->in_number == 0 && link->in.size > 0 && link->reason == LINK_OK;
    if (is_first && link->in.data[0] == TLS_FIRST_BYTE && peers->tls == NULL && link->in.size > 2 &&
        link->in.data[1] == 3) {
        link_fail(link, LINK_TLS, "the other node uses TLS, but tls-cluster is no on this node");
        return;
    }
    while (link->state != LINK_UP && link_next_frame(link, &frame))
        on_frame(peers, link, &frame);
}

static void continue_tls(struct peers *peers, struct link *link)
{
    struct buf reason = {0};
    enum tls_err err = tls_handshake(&link->conn);
    switch (err) {
    case TLS_OK:
        link->state = LINK_GREETING;
        link_update_events(link);
        if (link->is_dialler)
            send_hello(peers, link);
        else
            link_read(link, READ_HANDSHAKE_MAX); /* TLS may have buffered the HELLO already */
        return;
    case TLS_WANTS_READ:
    case TLS_WANTS_WRITE:
        loop_change_events(link->loop, &link->conn.source,
                           err == TLS_WANTS_READ ? NET_READABLE : NET_WRITABLE);
        return;
    case TLS_ENDED:
    case TLS_FAILED:
        tls_append_reason(&link->conn, &reason);
        buf_append_u8(&reason, 0);
        /* A dialler that rejects the certificate sends an alert, which is TLS_FAILED. */
        if (err == TLS_ENDED && !link->is_dialler)
            link_fail(link, LINK_ENDED, NULL);
        else
            link_fail(link, LINK_TLS, (const char *)reason.data);
        buf_free(&reason);
        return;
    }
}

/* Starts the handshake on an established connection. With tls-cluster, the TLS handshake comes
 * first. */
static void begin_handshake(struct peers *peers, struct link *link)
{
    if (peers->tls != NULL) {
        link->state = LINK_SECURING;
        tls_begin(peers->tls, &link->conn, link->is_dialler);
        continue_tls(peers, link);
        return;
    }
    link->state = LINK_GREETING;
    if (link->is_dialler)
        send_hello(peers, link);
    else
        link_update_events(link);
}

static void finish_connect(struct peers *peers, struct link *link)
{
    int result = dial_result(link->conn.source.fd);
    if (result == 0)
        begin_handshake(peers, link);
    else if (result != EINPROGRESS)
        link_fail(link, LINK_UNREACHABLE, strerror(result));
}

void handshake_continue(struct peers *peers, struct link *link)
{
    ASSERT(link->state != LINK_UP);
    if (link->deadline_us == 0)
        link->deadline_us = peers->now.boot_us + HANDSHAKE_US;
    /* Frames that have waited during a pause of this node may no longer be true. */
    if (peers->now.boot_us >= link->deadline_us)
        link_fail(link, LINK_TIMED_OUT, NULL);
    if (link->state == LINK_CONNECTING && link->reason == LINK_OK) {
        if (link->is_dialler)
            finish_connect(peers, link);
        else
            begin_handshake(peers, link);
    }
    if (link->state == LINK_SECURING && link->reason == LINK_OK)
        continue_tls(peers, link);
    if ((link->state == LINK_GREETING || link->state == LINK_PROVING) &&
        link->reason != LINK_TIMED_OUT)
        read_frames(peers, link);
}
