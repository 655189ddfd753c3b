/* Encoding, checks and proofs of the handshake. A greeting is checked in two steps. hello_check
 * runs before the proof and uses only public facts. hello_check_member runs after the proof, so
 * that only nodes with the secret learn which nodes are members. */
#include "raft/peers/hello.h"

#include "base/codec/fields.h"
#include "base/util/endian.h"

#define HELLO_MAGIC "QUOINPER"

enum { MAGIC_SIZE = 8, FLAG_HAS_LEADER = 1, FLAG_IS_APPLYING = 2 };

void hello_append(struct buf *out, const struct hello *hello)
{
    size_t before = out->size;
    buf_append(out, bytes_of(HELLO_MAGIC, MAGIC_SIZE));
    put_u16(out, hello->protocol);
    put_u8(out, hello->channel);
    put_u8(out, (uint8_t)((hello->has_leader ? FLAG_HAS_LEADER : 0) |
                          (hello->is_applying ? FLAG_IS_APPLYING : 0)));
    put_u16(out, hello->versions.required);
    put_u16(out, hello->versions.newest);
    put_u64(out, hello->cluster_id);
    put_u64(out, hello->from_node);
    put_u64(out, hello->from_store);
    put_u64(out, hello->to_node);
    put_u64(out, hello->to_store);
    put_u64(out, hello->incarnation);
    put_u64(out, hello->dial);
    buf_append(out, bytes_of(hello->nonce, HELLO_NONCE_SIZE));
    put_u64(out, hello->epoch);
    ASSERT(out->size - before == HELLO_SIZE);
}

bool hello_has_other_protocol(struct bytes in)
{
    return in.size >= MAGIC_SIZE + sizeof(uint16_t) &&
           bytes_start_with(in, BYTES_LITERAL(HELLO_MAGIC)) &&
           get_le16(in.data + MAGIC_SIZE) != HELLO_PROTOCOL;
}

bool hello_decode(struct bytes in, struct hello *out)
{
    struct fields fields = fields_of(in);
    struct bytes magic = read_bytes(&fields, MAGIC_SIZE);
    *out = (struct hello){.protocol = read_u16(&fields), .channel = read_u8(&fields)};
    uint8_t flags = read_u8(&fields);
    out->has_leader = (flags & FLAG_HAS_LEADER) != 0;
    out->is_applying = (flags & FLAG_IS_APPLYING) != 0;
    out->versions.required = read_u16(&fields);
    out->versions.newest = read_u16(&fields);
    out->cluster_id = read_u64(&fields);
    out->from_node = read_u64(&fields);
    out->from_store = read_u64(&fields);
    out->to_node = read_u64(&fields);
    out->to_store = read_u64(&fields);
    out->incarnation = read_u64(&fields);
    out->dial = read_u64(&fields);
    struct bytes nonce = read_bytes(&fields, HELLO_NONCE_SIZE);
    out->epoch = read_u64(&fields);
    if (!fields_are_complete(&fields) || !bytes_equal(magic, bytes_of(HELLO_MAGIC, MAGIC_SIZE)))
        return false;
    memcpy(out->nonce, nonce.data, HELLO_NONCE_SIZE);
    return flags <= (FLAG_HAS_LEADER | FLAG_IS_APPLYING) && out->channel < PEERS_CHANNELS &&
           out->from_node != 0 && out->from_node < PEERS_FIRST_SEED && out->from_store != 0 &&
           out->incarnation != 0 && out->dial != 0 && out->epoch <= UINT32_MAX;
}

const char *hello_verdict_text(enum hello_verdict verdict)
{
    static const char *const texts[HELLO_VERDICTS] = {
        [HELLO_WELCOME] = "welcome",
        [HELLO_INVALID] = "invalid handshake; is the other end a Quoin node?",
        [HELLO_PROTOCOL_DIFFERS] =
            "different versions of the protocol between nodes: upgrade the older program",
        [HELLO_CLUSTER_DIFFERS] = ("different cluster ids: emptying a directory lets it join, but "
                                   "may destroy the only copy of data"),
        [HELLO_WRONG_NODE] = "the dialled address belongs to another node id",
        [HELLO_WRONG_STORE] = "the dialled node has another store id: its directory is new",
        [HELLO_NOT_A_MEMBER] = "the dialling node is not a member of the cluster (RAFT ADD)",
        [HELLO_STORE_DIFFERS] =
            "the dialling node has another store id than the member; a new node needs a new number",
        [HELLO_DIAL_REQUEST] = "dial request: the node with the smaller id dials",
        [HELLO_STALE] = "a newer link exists",
        [HELLO_SECRET_DIFFERS] = "different cluster-secret: all nodes need the same one",
        [HELLO_RETRY] = "new member: dial again",
        [HELLO_RUNS_TWICE] =
            "another process runs with a copy of the same data directory: stop one of them",
        [HELLO_MODE_DIFFERS] = "memory-only must be the same on all nodes",
        [HELLO_EPOCH_DIFFERS] = "different epochs: the node with the older one discards its data",
        [HELLO_INTRODUCED] = "a seed gets no link",
        [HELLO_SAME_NODE] = "this is the node itself",
        [HELLO_NUMBER_IN_USE] = "another node has the same number: a new node needs an unused one",
        [HELLO_AWAITS_CLUSTER] = "one of the nodes has met an older cluster, and waits for it",
    };
    return verdict < HELLO_VERDICTS ? texts[verdict] : "unknown reason";
}

enum hello_verdict hello_check(const struct hello *hello, const struct hello_self *self)
{
    if (hello->protocol != HELLO_PROTOCOL || version_agree(hello->versions, self->versions) == 0)
        return HELLO_PROTOCOL_DIFFERS;
    bool is_formed = hello->cluster_id != 0 && self->cluster_id != 0;
    if (is_formed && hello->cluster_id != self->cluster_id)
        return HELLO_CLUSTER_DIFFERS;
    if (hello->cluster_id == 0 && self->cluster_id == 0 && self->refuses_formation)
        return HELLO_CLUSTER_DIFFERS;
    if ((hello->epoch == 0) != (self->epoch == 0))
        return HELLO_MODE_DIFFERS;
    return hello->to_node == self->node || hello->to_node == 0 ? HELLO_WELCOME : HELLO_WRONG_NODE;
}

void hello_explain_versions(struct buf *out, const struct hello *hello,
                            const struct hello_self *self)
{
    struct version_range other = hello->versions, own = self->versions;
    buf_printf(out, "different versions: node %llu ", (unsigned long long)hello->from_node);
    if (hello->protocol != HELLO_PROTOCOL)
        buf_printf(out, "has protocol %u, and this node %d", hello->protocol, HELLO_PROTOCOL);
    else if (other.required > own.newest)
        buf_printf(out, "requires " VERSION_FORMAT ", and this node knows " VERSION_FORMAT,
                   VERSION_PARTS(other.required), VERSION_PARTS(own.newest));
    else
        buf_printf(out, "knows " VERSION_FORMAT ", and this node requires " VERSION_FORMAT,
                   VERSION_PARTS(other.newest), VERSION_PARTS(own.required));
    buf_append_string(out, "; upgrade the older program");
}

enum hello_verdict hello_check_member(const struct hello *hello, const struct hello_self *self,
                                      const struct peers_member *member)
{
    /* The greeting is checked again, because this node may have joined a cluster since it was
     * received. */
    enum hello_verdict verdict = hello_check(hello, self);
    if (verdict != HELLO_WELCOME)
        return verdict;
    if (hello->to_node == 0)
        return HELLO_INTRODUCED;
    if (hello->to_store != 0 && hello->to_store != self->store_id)
        return HELLO_WRONG_STORE;
    if (member == NULL || member->node != hello->from_node)
        return HELLO_NOT_A_MEMBER;
    if (member->store_id != 0 && member->store_id != hello->from_store)
        return HELLO_STORE_DIFFERS;
    return hello->epoch == self->epoch ? HELLO_WELCOME : HELLO_EPOCH_DIFFERS;
}

void hello_append_address(struct buf *out, const struct member *address)
{
    put_u16(out, address->port);
    put_u16(out, address->peer_port);
    put_u8(out, (uint8_t)strlen(address->host));
    buf_append_string(out, address->host);
}

bool hello_take_address(struct bytes *in, struct member *out)
{
    struct fields fields = fields_of(*in);
    *out = (struct member){.port = read_u16(&fields)};
    out->peer_port = read_u16(&fields);
    struct bytes host = read_bytes(&fields, read_u8(&fields));
    if (fields.is_short)
        return false;
    if (host.size > 0)
        memcpy(out->host, host.data, host.size);
    *in = fields.rest;
    return strlen(out->host) == host.size && (host.size == 0 || out->peer_port != 0);
}

void hello_append_view(struct buf *out, const struct peers_view *view)
{
    static const struct members nobody = {0};
    put_u64(out, view->last_term);
    put_u64(out, view->last_index);
    members_append(out, view->members == NULL ? &nobody : view->members);
}

bool hello_decode_view(struct bytes in, struct peers_view *out, struct members *members)
{
    struct fields fields = fields_of(in);
    *out = (struct peers_view){.last_term = read_u64(&fields), .members = members};
    out->last_index = read_u64(&fields);
    bool is_position = out->last_index == 0 ? out->last_term == 0 : out->last_term <= RAFT_TERM_MAX;
    return is_position && fields.rest.size > 0 && members_decode(fields.rest, members);
}

void hello_make_proof(struct bytes secret, const struct hello_proof *proof, uint8_t out[HMAC_SIZE])
{
    ASSERT(proof->hello.size == HELLO_SIZE && proof->challenge.size == HELLO_SIZE);
    struct buf message = {0};
    buf_append(&message, proof->is_dialler ? BYTES_LITERAL("dialler ") : BYTES_LITERAL("acceptor"));
    buf_append(&message, proof->hello);
    buf_append(&message, proof->challenge);
    put_u8(&message, (uint8_t)proof->session.size);
    buf_append(&message, proof->session);
    buf_append(&message, proof->content);
    hmac_sha256(secret, buf_bytes(&message), out);
    buf_free(&message);
}
