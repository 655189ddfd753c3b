/* Each locked key has an entry with the claims of its holders and waiters. The shard itself is one
 * more entry, with the intention locks of Gray et al., "Granularity of Locks" (1975): each owner of
 * key locks also has a weak claim there, which conflicts only with locks of the whole shard. */
#include "exec/txn/locks.h"

#include "base/util/hash.h"
#include "base/util/hash_index.h"
#include "base/util/mem.h"

enum mode { INTENDS_TO_READ, INTENDS_TO_WRITE, SHARED, EXCLUSIVE };

struct lock_entry {
    struct hash_node node;
    struct list holders;
    struct list waiters;   /* the oldest first */
    uint32_t strong_count; /* claims in both lists that are SHARED or EXCLUSIVE */
    uint16_t keyspace;
    struct bytes key; /* follows the struct */
};

struct lock_claim {
    struct list by_entry, by_owner;
    struct lock_entry *entry;
    struct lock_owner *owner;
    enum mode mode;
    bool may_wait;
};

struct locks {
    struct hash_index keys;
    struct lock_entry shard;
    struct list ready;
    const struct lock_owner *whole_holder;
    uint64_t held_count;
    uint64_t hash_seed;
};

static void init_entry(struct lock_entry *entry)
{
    *entry = (struct lock_entry){0};
    list_init(&entry->holders);
    list_init(&entry->waiters);
}

struct locks *locks_new(uint64_t hash_seed)
{
    struct locks *locks = mem_zero(sizeof(*locks));
    init_entry(&locks->shard);
    list_init(&locks->ready);
    locks->hash_seed = hash_seed;
    return locks;
}

void locks_free(struct locks *locks)
{
    if (locks == NULL)
        return;
    ASSERT(locks_are_idle(locks));
    hash_index_fini(&locks->keys);
    mem_free(locks);
}

void lock_owner_init(struct lock_owner *owner, struct txn_age age)
{
    *owner = (struct lock_owner){.age = age};
    list_init(&owner->held);
    list_init(&owner->awaited);
    list_init(&owner->ready_link);
}

/* ---- entries ---- */

static struct lock_claim *claim_in_entry(const struct list *at)
{
    return CONTAINER_OF(at, struct lock_claim, by_entry);
}

static struct lock_claim *claim_of_owner(const struct list *at)
{
    return CONTAINER_OF(at, struct lock_claim, by_owner);
}

static bool is_unused(const struct lock_entry *entry)
{
    return list_is_empty(&entry->holders) && list_is_empty(&entry->waiters);
}

static uint64_t hash_of_lock(const struct locks *locks, struct txn_lock lock)
{
    return hash_bytes(lock.key, locks->hash_seed + lock.keyspace);
}

static struct lock_entry *find_entry(const struct locks *locks, struct txn_lock lock)
{
    if (locks->keys.count == 0)
        return NULL;
    for (struct hash_node *node = hash_index_find(&locks->keys, hash_of_lock(locks, lock));
         node != NULL; node = hash_index_find_next(&locks->keys, node)) {
        struct lock_entry *entry = CONTAINER_OF(node, struct lock_entry, node);
        if (entry->keyspace == lock.keyspace && bytes_equal(entry->key, lock.key))
            return entry;
    }
    return NULL;
}

static struct lock_entry *find_or_add_entry(struct locks *locks, struct txn_lock lock)
{
    struct lock_entry *entry = find_entry(locks, lock);
    if (entry != NULL)
        return entry;
    entry = mem_alloc(sizeof(*entry) + lock.key.size);
    init_entry(entry);
    entry->keyspace = lock.keyspace;
    entry->key = bytes_of((const uint8_t *)(entry + 1), lock.key.size);
    if (lock.key.size > 0)
        memcpy(entry + 1, lock.key.data, lock.key.size);
    hash_index_add(&locks->keys, &entry->node, hash_of_lock(locks, lock));
    return entry;
}

/* ---- verdicts ---- */

static bool modes_conflict(enum mode a, enum mode b)
{
    return a == EXCLUSIVE || b == EXCLUSIVE || (a == SHARED && b == INTENDS_TO_WRITE) ||
           (a == INTENDS_TO_WRITE && b == SHARED);
}

/* Returns the weakest mode that includes both. */
static enum mode join_modes(enum mode a, enum mode b)
{
    if (a == b || b == INTENDS_TO_READ)
        return a;
    return a == INTENDS_TO_READ ? b : EXCLUSIVE;
}

static enum mode mode_of_lock(struct txn_lock lock)
{
    return lock.is_exclusive ? EXCLUSIVE : SHARED;
}

/* The claim on the shard is the first one of each owner, so the search is short for it as well. */
static struct lock_claim *find_held_claim(const struct lock_entry *entry,
                                          const struct lock_owner *owner)
{
    if (list_is_empty(&owner->held))
        return NULL;
    if (claim_of_owner(owner->held.next)->entry == entry)
        return claim_of_owner(owner->held.next);
    for (const struct list *at = entry->holders.next; at != &entry->holders; at = at->next) {
        if (claim_in_entry(at)->owner == owner)
            return claim_in_entry(at);
    }
    return NULL;
}

static bool claims_conflict(const struct lock_claim *a, const struct lock_claim *b)
{
    return a->owner != b->owner && modes_conflict(a->mode, b->mode);
}

/* Returns the verdict for one claim, which need not be in the lists. */
static enum lock_verdict judge_claim(struct lock_claim wanted)
{
    const struct lock_entry *entry = wanted.entry;
    if (entry == NULL || (entry->strong_count == 0 && wanted.mode < SHARED))
        return LOCK_GRANTED;
    const struct lock_claim *own = find_held_claim(entry, wanted.owner);
    if (own != NULL && join_modes(own->mode, wanted.mode) == own->mode)
        return LOCK_GRANTED;
    wanted.mode = own == NULL ? wanted.mode : join_modes(own->mode, wanted.mode);
    bool may_wait = wanted.may_wait;
    for (const struct list *at = entry->waiters.next;
         at != &entry->waiters && txn_is_older(claim_in_entry(at)->owner->age, wanted.owner->age);
         at = at->next) {
        if (claims_conflict(claim_in_entry(at), &wanted))
            return may_wait ? LOCK_WAITS : LOCK_DIES;
    }
    enum lock_verdict verdict = LOCK_GRANTED;
    for (const struct list *at = entry->holders.next; at != &entry->holders; at = at->next) {
        const struct lock_owner *holder = claim_in_entry(at)->owner;
        if (!claims_conflict(claim_in_entry(at), &wanted))
            continue;
        if (may_wait)
            return LOCK_WAITS;
        /* An earlier attempt of the same request has the same age, and is ending. */
        if (!holder->is_prepared && txn_is_older(holder->age, wanted.owner->age))
            return LOCK_DIES;
        verdict = LOCK_WAITS;
    }
    return verdict;
}

static enum mode mode_of_shard(const struct lock_request *request)
{
    if (request->scope != LOCK_KEYS)
        return request->scope == LOCK_WHOLE_SHARD ? EXCLUSIVE : SHARED;
    struct txn_lock lock;
    for (struct bytes rest = request->keys; txn_lock_next(&rest, &lock);) {
        if (lock.is_exclusive)
            return INTENDS_TO_WRITE;
    }
    return INTENDS_TO_READ;
}

static enum lock_verdict judge_request(struct locks *locks, struct lock_owner *owner,
                                       const struct lock_request *request,
                                       struct txn_lock *conflict)
{
    struct lock_claim wanted = {.entry = &locks->shard,
                                .owner = owner,
                                .mode = mode_of_shard(request),
                                .may_wait = request->may_wait};
    enum lock_verdict worst = judge_claim(wanted);
    *conflict = (struct txn_lock){0};
    struct txn_lock lock;
    for (struct bytes rest = request->keys; worst != LOCK_DIES && txn_lock_next(&rest, &lock);) {
        wanted.entry = find_entry(locks, lock);
        wanted.mode = mode_of_lock(lock);
        enum lock_verdict verdict = judge_claim(wanted);
        if (verdict > worst) {
            worst = verdict;
            *conflict = lock;
        }
    }
    return worst;
}

/* ---- waking ---- */

/* The claim that delays the owner is moved to the front, so that the next call ends at once. */
static bool has_delayed_claim(struct lock_owner *owner)
{
    for (struct list *at = owner->awaited.next; at != &owner->awaited; at = at->next) {
        if (judge_claim(*claim_of_owner(at)) != LOCK_WAITS)
            continue;
        list_remove(at);
        list_push_front(&owner->awaited, at);
        return true;
    }
    return false;
}

/* To be called after each change of the claims of an entry. A waiter must also be woken if an older
 * owner has got in front of it: it may have to die now. */
static void wake_waiters(struct locks *locks, const struct lock_entry *entry,
                         const struct lock_owner *cause)
{
    for (const struct list *at = entry->waiters.next; at != &entry->waiters; at = at->next) {
        struct lock_owner *owner = claim_in_entry(at)->owner;
        if (owner == cause || !list_is_empty(&owner->ready_link))
            continue;
        enum lock_verdict verdict = judge_claim(*claim_in_entry(at));
        if (verdict == LOCK_DIES || (verdict == LOCK_GRANTED && !has_delayed_claim(owner)))
            list_push_back(&locks->ready, &owner->ready_link);
    }
}

struct lock_owner *locks_next_ready(struct locks *locks)
{
    if (list_is_empty(&locks->ready))
        return NULL;
    struct lock_owner *owner = CONTAINER_OF(locks->ready.next, struct lock_owner, ready_link);
    list_remove(&owner->ready_link);
    return owner;
}

/* ---- adding and removing claims ---- */

static struct lock_claim *new_claim(struct lock_claim wanted, struct list *claims_of_owner)
{
    struct lock_claim *claim = mem_alloc(sizeof(*claim));
    *claim = wanted;
    claim->entry->strong_count += claim->mode >= SHARED;
    list_push_back(claims_of_owner, &claim->by_owner);
    return claim;
}

static void add_holder(struct locks *locks, struct lock_claim wanted)
{
    struct lock_entry *entry = wanted.entry;
    struct lock_claim *claim = find_held_claim(entry, wanted.owner);
    if (claim == NULL) {
        claim = new_claim(wanted, &wanted.owner->held);
        list_push_back(&entry->holders, &claim->by_entry);
        locks->held_count += entry != &locks->shard;
    }
    enum mode mode = join_modes(claim->mode, wanted.mode);
    entry->strong_count += mode >= SHARED && claim->mode < SHARED;
    claim->mode = mode;
    if (entry == &locks->shard && mode == EXCLUSIVE)
        locks->whole_holder = wanted.owner;
}

static void add_waiter(struct lock_claim wanted)
{
    struct list *waiters = &wanted.entry->waiters, *before = waiters->prev;
    while (before != waiters && txn_is_older(wanted.owner->age, claim_in_entry(before)->owner->age))
        before = before->prev;
    list_push_front(before, &new_claim(wanted, &wanted.owner->awaited)->by_entry);
}

static void add_claim(struct locks *locks, struct lock_claim wanted, bool is_held)
{
    if (is_held)
        add_holder(locks, wanted);
    else
        add_waiter(wanted);
    if (wanted.entry->strong_count > 0)
        wake_waiters(locks, wanted.entry, wanted.owner);
}

static void add_claims(struct locks *locks, struct lock_owner *owner,
                       const struct lock_request *request, bool is_held)
{
    struct lock_claim wanted = {.entry = &locks->shard,
                                .owner = owner,
                                .mode = mode_of_shard(request),
                                .may_wait = request->may_wait};
    add_claim(locks, wanted, is_held);
    struct txn_lock lock;
    for (struct bytes rest = request->keys; txn_lock_next(&rest, &lock);) {
        wanted.entry = find_or_add_entry(locks, lock);
        wanted.mode = mode_of_lock(lock);
        add_claim(locks, wanted, is_held);
    }
}

static void remove_claims(struct locks *locks, struct list *claims, bool is_held)
{
    while (!list_is_empty(claims)) {
        struct lock_claim *claim = claim_of_owner(claims->prev);
        struct lock_entry *entry = claim->entry;
        bool may_have_delayed = entry->strong_count > 0;
        list_remove(&claim->by_entry);
        list_remove(&claim->by_owner);
        entry->strong_count -= claim->mode >= SHARED;
        locks->held_count -= is_held && entry != &locks->shard;
        if (may_have_delayed)
            wake_waiters(locks, entry, claim->owner);
        mem_free(claim);
        if (entry != &locks->shard && is_unused(entry)) {
            hash_index_remove(&locks->keys, &entry->node);
            mem_free(entry);
        }
    }
}

/* The old claims of a waiting owner are removed last, so that no younger owner is woken in
 * between. */
static enum lock_verdict request_locks(struct locks *locks, struct lock_owner *owner,
                                       const struct lock_request *request, bool takes_locks,
                                       struct txn_lock *conflict)
{
    ASSERT(!owner->is_prepared);
    struct list old;
    list_move_all(&owner->awaited, &old);
    list_remove(&owner->ready_link);
    enum lock_verdict verdict = judge_request(locks, owner, request, conflict);
    if (verdict == LOCK_WAITS || (verdict == LOCK_GRANTED && takes_locks))
        add_claims(locks, owner, request, verdict == LOCK_GRANTED);
    remove_claims(locks, &old, false);
    return verdict;
}

enum lock_verdict locks_acquire(struct locks *locks, struct lock_owner *owner,
                                const struct lock_request *request, struct txn_lock *conflict)
{
    return request_locks(locks, owner, request, true, conflict);
}

bool locks_pass(struct locks *locks, struct lock_owner *owner, const struct lock_request *request)
{
    ASSERT(list_is_empty(&owner->held));
    struct lock_request patient = *request;
    patient.may_wait = true;
    struct txn_lock conflict;
    return request_locks(locks, owner, &patient, false, &conflict) == LOCK_GRANTED;
}

void locks_set_prepared(struct lock_owner *owner)
{
    ASSERT(list_is_empty(&owner->awaited));
    owner->is_prepared = true;
}

void locks_release(struct locks *locks, struct lock_owner *owner)
{
    if (locks->whole_holder == owner)
        locks->whole_holder = NULL;
    remove_claims(locks, &owner->awaited, false);
    remove_claims(locks, &owner->held, true);
    list_remove(&owner->ready_link);
    owner->is_prepared = false;
}

/* ---- queries ---- */

bool locks_are_idle(const struct locks *locks)
{
    return is_unused(&locks->shard);
}

bool locks_conflict(const struct locks *locks, const struct lock_owner *own, struct txn_lock lock)
{
    if (locks->whole_holder != NULL)
        return locks->whole_holder != own;
    const struct lock_entry *entry = find_entry(locks, lock);
    if (entry == NULL)
        return false;
    for (const struct list *at = entry->holders.next; at != &entry->holders; at = at->next) {
        const struct lock_claim *claim = claim_in_entry(at);
        if (claim->owner != own && modes_conflict(claim->mode, mode_of_lock(lock)))
            return true;
    }
    return false;
}

bool locks_has_prepared_holder(const struct locks *locks, struct txn_lock lock)
{
    if (locks->whole_holder != NULL)
        return locks->whole_holder->is_prepared;
    const struct lock_entry *entry = find_entry(locks, lock);
    if (entry == NULL)
        return false;
    for (const struct list *at = entry->holders.next; at != &entry->holders; at = at->next) {
        if (claim_in_entry(at)->owner->is_prepared)
            return true;
    }
    return false;
}

bool locks_is_delayed_by(const struct lock_owner *waiter, const struct lock_owner *holder)
{
    for (const struct list *at = waiter->awaited.next; at != &waiter->awaited; at = at->next) {
        const struct lock_claim *held = find_held_claim(claim_of_owner(at)->entry, holder);
        if (held != NULL && claims_conflict(held, claim_of_owner(at)))
            return true;
    }
    return false;
}

const struct lock_owner *locks_whole_holder(const struct locks *locks)
{
    return locks->whole_holder;
}

uint64_t locks_count(const struct locks *locks)
{
    return locks->held_count;
}

void locks_append_held(const struct lock_owner *owner, struct buf *out)
{
    for (const struct list *at = owner->held.next->next; at != &owner->held; at = at->next) {
        const struct lock_claim *claim = claim_of_owner(at);
        txn_lock_append(out, (struct txn_lock){claim->entry->keyspace, claim->mode == EXCLUSIVE,
                                               claim->entry->key});
    }
}
