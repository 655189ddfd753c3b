"""Differences on purpose between the reference and Quoin, for connections_differential_test.py.

valkey-server 8 is the reference, and Quoin follows Redis 7.2. So most rows are differences between
these two."""

import functools
import itertools
from collections import namedtuple

import families
from options import OPTIONS
from quoin import IS_OLD_REFERENCE
from resp import Error, Push, Simple

SUBSCRIBED = (b"subscribe", b"psubscribe", b"ssubscribe")
UNSUBSCRIBED = (b"unsubscribe", b"punsubscribe", b"sunsubscribe")

GROUP_COMMANDS = {"XGROUP", "XREADGROUP", "XACK", "XCLAIM", "XAUTOCLAIM"}

# left, right: what a connection has received from the reference and from Quoin in one step.
# words: the request of this connection. step: the request of the step, which may be another
# connection's, and the requests that it executes if it is EXEC. has_noloop: a client has used
# CLIENT TRACKING with NOLOOP. has_stopped: a client has turned tracking off. has_wrong_read: an
# XREAD had a syntax error. has_script: the step runs a script. spans_shards: it has committed a
# transaction over shards. has_same_rest: only the invalidations differ. dropped: the results of
# dropped_after_exec for this connection.
Received = namedtuple("Received", "words step left right has_noloop has_stopped has_wrong_read "
                                  "has_script spans_shards has_same_rest dropped")


def has_no_subscription(found):
    """Valkey has not executed the request, so a transaction continues only at Quoin."""
    left = [item for item in found.left
            if not (isinstance(item, Error) and item.startswith(b"NOSUB "))]
    right = [item for item in found.right if not is_end_of_nothing(item) and
             not (isinstance(item, Simple) and b"unsubscribe" in item.lower())]
    if len(left) < len(found.left) and right == [b"QUEUED"]:
        raise families.Undefined
    return left == right and len(right) < len(found.right)


def is_end_of_nothing(item):
    return isinstance(item, list) and len(item) == 3 and item[2] == 0 and \
        item[0] in UNSUBSCRIBED


def is_second_monitor(found):
    return str(found.words[0]).upper() == "MONITOR" and found.left == [] and found.right == [b"OK"]


def ends_without_reply(found):
    is_end = str(found.words[0]).upper() in ("QUIT", "CLIENT")
    if is_end and found.left == [] and found.right == ["(closed)"]:
        raise families.Undefined  # only one of the connections is still open
    return False


def kills_itself(found):
    """The reference closes the connection at once, and drops the replies of the transaction."""
    return found.left == ["(closed)"] == found.right[-1:] and len(found.step) > 1 and \
        "CLIENT" in names(found)


def configures_events(found):
    """The setting may change between the command and the end of its transaction."""
    left, right = [[item for item in items if "__key" not in repr(item)]
                   for items in (found.left, found.right)]
    return len(found.step) > 1 and "CONFIG" in names(found) and left == right


def ends_before_commit(found):
    """The client that has requested invalidations no longer exists when the change is committed."""
    kept = [item for item in found.left if not is_invalidation(item)]
    return len(found.step) > 1 and "CLIENT" in names(found) and found.right == kept != found.left


def subscribes_without_replies(found):
    return found.right == [] != found.left and str(found.words[0]).upper() == "EXEC" and \
        all(isinstance(item, list) and item and item[0] in SUBSCRIBED for item in found.left)


def subscribes_in_transaction(found):
    """Whether the connection receives events and messages of the transaction itself depends on its
    subscriptions when the transaction is committed."""
    return str(found.words[0]).upper() == "EXEC" and found.left[:1] == found.right[:1] and \
        any(name.endswith("SUBSCRIBE") for name in names(found))


def subscribes_after_commit(found):
    left, right = [[item for item in items if "__key" not in repr(item)]
                   for items in (found.left[1:], found.right[1:])]
    return subscribes_in_transaction(found) and left == right


def counts_before_subscription(found):
    """The leader counts the receivers before the follower changes the subscriptions."""
    counts = {"PUBSUB", "PUBLISH", "SPUBLISH"} & set(names(found))
    is_executed = all(items and isinstance(items[0], list) for items in (found.left, found.right))
    if counts and is_executed and found.left[0] != found.right[0] and \
            any(name.endswith("SUBSCRIBE") for name in names(found)):
        raise families.Undefined
    return False


def unblocks_after_commit(found):
    """A write of the same transaction may have served the blocked client before."""
    unblocks = any([str(word).upper() for word in words[:2]] == ["CLIENT", "UNBLOCK"]
                   for words in found.step[1:])
    if unblocks and len(found.step) > 2 and found.left and found.right and \
            found.left != found.right:
        raise families.Undefined
    return False


def invalidates_reads_of_script(found):
    """The keys are invalidated at once, and no longer when they change."""
    rest = [item for item in found.right if not names_keys(item)]
    if found.has_script and rest == found.left != found.right:
        raise families.Undefined
    return False


def queues_tracking(found):
    return any([str(word).upper() for word in words[:3]] == ["CLIENT", "TRACKING", "ON"]
               for words in found.step[1:])


def tracks_in_transaction(found):
    """A client that turns BCAST on also gets the keys that its transaction has changed before. A
    follower turns it on after the commit: it sends the keys of the entries that it applies later,
    or a null, and invalidates the keys that were read now instead of at their change."""
    if not queues_tracking(found) or found.left == found.right:
        return False
    if not OPTIONS.via_follower:
        return found.left == [item for item in found.right if not names_keys(item)]
    if found.has_same_rest:
        raise families.Undefined
    return False


def keeps_old_reads(found):
    """The reference still reports keys that a client has read before it turned tracking off."""
    rest = [item for item in found.left if not names_keys(item)]
    if found.has_stopped and rest == found.right != found.left:
        raise families.Undefined
    return False


def swaps_databases(found):
    """Afterwards, Quoin sends no invalidations for the keys that the client has read before."""
    rest = [item for item in found.right if not is_invalidation_of_all(item)]
    if "SWAPDB" in names(found) and len(rest) == len(found.left) < len(found.right):
        raise families.Undefined
    return False


def reads_own_write(found):
    """The reference then still sends the next invalidation of the key, and Quoin does not."""
    if len(found.step) > 2 and names(found)[0] == "EXEC" and has_further_invalidations(found):
        raise families.Undefined
    return False


def dropped_after_exec(step, items):
    """The keys that a transaction names in several requests, and whose invalidations follow its
    reply. So the client has not cached them, even if the last of these requests is a read."""
    named = [{word if isinstance(word, bytes) else str(word).encode() for word in words[1:]}
             for words in step[1:]]
    return {key for item in itertools.takewhile(names_keys, reversed(items)) for key in item[-1]
            if sum(key in words for words in named) > 1}


def invalidates_dropped_key(found):
    rest = [item for item in found.left
            if not (names_keys(item) and found.dropped.issuperset(item[-1]))]
    if rest == found.right != found.left:
        raise families.Undefined
    return False


def stores_its_count(found):
    rest = [item for item in found.right if not names_keys(item)]
    if "PFCOUNT" in names(found) and rest == found.left != found.right:
        raise families.Undefined
    return False


def waits_for_value(found):
    """The reference reports changes of a key from the moment when the request begins to wait."""
    is_earlier = len(found.left) > 1 and found.left == found.right[-1:] + found.right[:-1]
    is_only_there = found.right == [] != found.left and all(map(is_invalidation, found.left))
    if str(found.words[0]).upper() == "XREAD" and (is_earlier or is_only_there):
        raise families.Undefined
    return False


def keeps_writer(found):
    """A client with NOLOOP may have read what it has written, so it is told of the next change."""
    if found.has_noloop and has_further_invalidations(found):
        raise families.Undefined
    return False


def tracks_wrong_read(found):
    """The reference records no keys if a word before STREAMS is unknown."""
    if found.has_wrong_read and has_further_invalidations(found):
        raise families.Undefined
    return False


def has_further_invalidations(found):
    """Whether Quoin has sent all that the reference has sent, and besides only invalidations."""
    further = list(found.right)
    for item in found.left:
        if item not in further:
            return False
        further.remove(item)
    return bool(further) and all(is_invalidation(item) or names_keys(item) for item in further)


def changes_group(found):
    """Consumer groups are part of the stream, which a client may have cached with them."""
    rest = [item for item in found.right if not is_invalidation(item)]
    if GROUP_COMMANDS & set(names(found)) and len(rest) == len(found.left) < len(found.right):
        raise families.Undefined
    return False


def waits_for_nodes(found):
    """The reply to a change of functions waits until all nodes have it, but events do not wait."""
    return len(found.step) > 1 and "FUNCTION" in names(found) and \
        sorted(map(repr, found.left)) == sorted(map(repr, found.right))


def configures_cluster(found):
    if len(found.step) > 1 and "is not allowed inside MULTI" in repr(found.right):
        raise families.Undefined
    return False


def repeats_invalidations(found):
    """The same keys are invalidated, and a flush is reported once. But a node whose log lacks a
    part of another transaction invalidates all keys, and then reports none of the old reads."""
    def split(items):
        messages = [item for item in items if names_keys(item) or is_invalidation_of_all(item)]
        return ([item for item in items if item not in messages],
                {key for item in messages for key in item[-1] or []},
                sum(map(is_invalidation_of_all, messages)))
    (rest, keys, nulls), (own_rest, own_keys, own_nulls) = split(found.left), split(found.right)
    has_same_rest = found.has_same_rest or sorted(map(repr, rest)) == sorted(map(repr, own_rest))
    if not found.spans_shards or not has_same_rest:
        return False
    if own_nulls > nulls and not {"FLUSHALL", "FLUSHDB", "SWAPDB"} & set(names(found)):
        raise families.Undefined
    has_same_keys = keys <= own_keys if found.has_noloop else keys == own_keys
    return bool(own_keys) and has_same_keys and own_nulls == nulls


def precedes_monitor_lines(found):
    """Lines of MONITOR wait for the commit like replies, so copies of invalidations come first."""
    rest = [item for at, item in enumerate(found.right)
            if not (names_keys(item) and item in found.right[at + 1:])]
    return any(map(is_monitor_line, rest)) and len(rest) == len(found.left) < len(found.right)


def is_monitor_line(item):
    return isinstance(item, Simple) and b'] "' in item


def names_keys(item):
    return isinstance(item, list) and item[:1] in ([b"invalidate"], [b"message"]) and \
        isinstance(item[-1], list)


def is_invalidation(item):
    return isinstance(item, list) and item[:1] == [b"invalidate"]


def is_invalidation_of_all(item):
    return isinstance(item, list) and item[:1] in ([b"invalidate"], [b"message"]) and \
        item[-1] is None


def names(found):
    return [str(words[0]).upper() for words in found.step]


# (steps that differ, reason, function: whether the items that a connection has received differ only
# for this reason). In the steps, ~ is a blank and | a line break.
ROWS = [
    ("0 UNSUBSCRIBE a", "Valkey 8 returns an error to a client without subscriptions",
     has_no_subscription),
    ("0 MONITOR; 0 MONITOR", "the reference does not reply, and the client would wait for ever",
     is_second_monitor),
    ("0 CLIENT REPLY OFF; 0 QUIT", "the reference does not close the connection",
     ends_without_reply),
    ("0 MULTI; 0 CLIENT KILL USER default SKIPME no; 0 PING; 0 EXEC",
     "the reference does not return the replies of this transaction", kills_itself),
    ("0 HELLO 3; 1 CLIENT TRACKING ON BCAST REDIRECT <0>; 1 MULTI; 1 SET k v; "
     "1 CLIENT KILL <address1>; 1 EXEC",
     "changes are reported when they are committed, and the client has ended", ends_before_commit),
    ("0 CONFIG SET notify-keyspace-events KA; 0 PSUBSCRIBE *; 1 MULTI; 1 SET k v; "
     "1 CONFIG SET notify-keyspace-events EA; 1 EXEC",
     "events are published when their transaction is committed", configures_events),
    ("0 HELLO 3; 0 CLIENT TRACKING ON NOLOOP; 0 GET k; 0 SET k 1; 1 SET k 2",
     "the reference forgets a client with NOLOOP when it writes", keeps_writer),
    ("0 HELLO 3; 0 CLIENT TRACKING ON; 0 GET k; 0 CLIENT TRACKING OFF; 0 CLIENT TRACKING ON; "
     "1 SET k v", "the reads are forgotten when the last client turns tracking off",
     keeps_old_reads),
    ("0 HELLO 3; 0 CLIENT TRACKING ON; 0 XREAD v STREAMS a $; 1 SET a v",
     "the keys of a read are recorded even if it fails", tracks_wrong_read),
    ("0 HELLO 3; 0 CLIENT TRACKING ON BCAST; 1 XADD s 1-1 f v; 1 XGROUP CREATE s g 0",
     "changes of consumer groups are reported, too", changes_group),
    ("0 HELLO 3; 0 CONFIG SET notify-keyspace-events KA; 0 PSUBSCRIBE *; 0 MULTI; "
     "0 FUNCTION DELETE a; 0 SET k v; 0 EXEC",
     "changes of functions wait for all nodes", waits_for_nodes),
    ("0 CLIENT REPLY OFF; 0 MULTI; 0 SUBSCRIBE a; 0 EXEC",
     "while replies are off, a transaction has no reply at all", subscribes_without_replies),
    ("0 HELLO 3; 0 CONFIG SET notify-keyspace-events KA; 0 MULTI; 0 SET k v; 0 PSUBSCRIBE *; "
     "0 EXEC", "as above: the client has subscribed before the commit", subscribes_in_transaction),
    ("0 HELLO 3; 1 MULTI; 1 SET k v; 1 CLIENT TRACKING ON BCAST REDIRECT <0>; 1 EXEC",
     "as above: the client has turned tracking on before the commit", tracks_in_transaction),
    ("0 HELLO 3; 0 MONITOR; 0 CLIENT TRACKING ON BCAST; 1 MULTI; 1 SET k v; 1 GET k; 1 EXEC",
     "an invalidation is also sent before all output that waits", precedes_monitor_lines),
    ("0 HELLO 3; 0 CLIENT TRACKING ON; 1 SWAPDB 0 1",
     "all cached values may be wrong now, but the reference does not report it", swaps_databases),
    ("0 HELLO 3; 0 CLIENT TRACKING ON; 0 MULTI; 0 SET k v; 0 GET k; 0 EXEC",
     "changes are reported when they are committed, which is after the read", reads_own_write),
    ("0 HELLO 3; 0 CLIENT TRACKING ON; 0 MULTI; 0 GET k; 0 SET k v; 0 GET k; 0 EXEC; 1 SET k w",
     "as before: the invalidation after EXEC also ends the second read", invalidates_dropped_key),
    ("0 HELLO 3; 1 PFADD k a; 0 CLIENT TRACKING ON; 0 PFCOUNT k",
     "as before: PFCOUNT stores its result in the key that it has read", stores_its_count),
    ("1 HELLO 3; 1 CLIENT TRACKING ON; 1 XREAD BLOCK 0 STREAMS a $; 0 XADD a 1-1 f v",
     "as before: the change is reported after the read that waited for it", waits_for_value),
]


@functools.cache
def rows_of(via_follower, several_shards):
    rows = list(ROWS)
    if via_follower:
        # A follower executes PSUBSCRIBE and writes lines of MONITOR after the commit, so it agrees
        # with the reference here.
        rows = [row for row in rows
                if row[2] not in (subscribes_in_transaction, precedes_monitor_lines)]
        rows.append(("0 HELLO 3; 0 CONFIG SET notify-keyspace-events KA; 0 MULTI; 0 PSUBSCRIBE *; "
                     "0 SET k v; 0 EXEC", "so the client gets no events of its own transaction",
                     subscribes_after_commit))
        rows.append(("0 MULTI; 0 PSUBSCRIBE a; 0 EVAL return~redis.call('PUBSUB','NUMPAT') 0; "
                     "0 EXEC", "and its scripts do not count it", counts_before_subscription))
        rows.append(("0 BLPOP a 0; 1 MULTI; 1 CLIENT UNBLOCK <0>; 1 RPUSH a v; 1 EXEC",
                     "CLIENT UNBLOCK also follows the commit", unblocks_after_commit))
        # It is the first, because it ends the case.
        rows.insert(0, ("0 MULTI; 0 CONFIG SET notify-keyspace-events KA; 0 EXEC",
                        "a setting of the cluster cannot change inside a transaction",
                        configures_cluster))
    if several_shards:
        rows.append(("0 HELLO 3; 0 CLIENT TRACKING ON; 0 EVAL return~redis.call('GET','b') 0",
                     "the reply of a script over shards cannot be cached",
                     invalidates_reads_of_script))
        rows.append(("0 HELLO 3; 0 CLIENT TRACKING ON BCAST; 1 MSET a 1 b 2 c 3 d 4",
                     "each shard reports its keys when they are prepared, and when they are "
                     "committed", repeats_invalidations))
    return rows


def rows():
    """ROWS for the present mode."""
    return rows_of(OPTIONS.via_follower, OPTIONS.several_shards)


def omits_new(words, left, right):
    return str(words[0]).upper() == "CONFIG" and repr(left) == repr(right).replace("An", "A")


# The same for single replies, also for those of a transaction.
REPLIES = [
    ("0 CONFIG SET notify-keyspace-events KAn; 0 CONFIG GET notify-keyspace-events",
     "the reference omits the class n behind A, and CONFIG REWRITE would lose it", omits_new),
]


def reply_before_own_lines(words, items):
    is_script = str(words[0]).upper() in ("EVAL", "EVALSHA", "FCALL")
    return sorted(items, key=is_monitor_line) if is_script else items


def reply_before_own_messages(_words, items):
    return sorted(items, key=lambda item: isinstance(item, Push) and item[0].endswith(b"message"))


def reply_before_events_of_a_pop(words, items):
    may_block = str(words[0]).upper() in ("BLPOP", "BRPOP", "BZPOPMIN", "BLMOVE")
    return reply_before_own_messages(words, items) if may_block else items


# The same for the order. The function brings the items of either server into one order.
ORDERS = [
    ("0 MONITOR; 0 EVAL #!lua~flags=no-writes|return~1 0",
     "a client with MONITOR gets the lines of its own script behind the reply, like other lines",
     reply_before_own_lines),
]
if IS_OLD_REFERENCE:
    ROWS = [row for row in ROWS if row[2] is not has_no_subscription]
    ORDERS.append(("0 HELLO 3; 0 SUBSCRIBE a; 0 PUBLISH a b",
                   "since 7.2 the messages of a request follow its reply",
                   reply_before_own_messages))


def orders():
    """ORDERS for the present mode."""
    return ORDERS + OPTIONS.via_follower * [
        ("0 HELLO 3; 0 CONFIG SET notify-keyspace-events KA; 0 PSUBSCRIBE *; 1 RPUSH k v; "
         "0 BLPOP k 0", "a follower delays no message while a request may be blocked",
         reply_before_events_of_a_pop)]


# A follower executes CLIENT when the answer arrives. Whether it then agrees with the reference
# depends on whether the entry, or the answer to a blocked client, has arrived before. It also
# agrees if it delays an event until a forwarded transaction has its reply, and if it shows the
# lines of a forwarded script before the reply. The events of a pop may arrive after its answer. So
# these differences are forgiven, but not demanded.
NOT_DEMANDED = (ends_before_commit, tracks_in_transaction, waits_for_nodes, reply_before_own_lines,
                reply_before_events_of_a_pop, unblocks_after_commit)


def demanded():
    """(steps, reason) of the differences that must exist."""
    return [(steps, why) for steps, why, forgiver in rows() + REPLIES + orders()
            if not (OPTIONS.via_follower and forgiver in NOT_DEMANDED)]


def may_differ_later(judge):
    """Whether the last step may have had a known difference that no connection has received. A
    follower may have invalidated a read at a client that cannot receive it (tracks_in_transaction).
    And over shards, PFCOUNT does not store its result, because it has only a lock for reading."""
    is_nested = judge.has_script or len(judge.step) > 1
    return OPTIONS.via_follower and len(judge.step) > 2 and queues_tracking(judge) or \
        OPTIONS.several_shards and is_nested and "PFCOUNT" in names(judge)


def forgives(found):
    return any(condition(found) for _, _, condition in rows())


def forgives_reply(words, left, right):
    return any(condition(words, left, right) for _, _, condition in REPLIES)


def reordered(words, items):
    for _, _, reorder in orders():
        items = reorder(words, items)
    return items
