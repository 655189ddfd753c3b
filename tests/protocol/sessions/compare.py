"""Compares what the connections of connections_differential_test.py receive from both servers.

A connection receives replies, and messages that belong to no request: published messages,
confirmations of subscriptions, invalidations, and the lines of MONITOR. Both must come in the same
order. Only what has no order is sorted: the names that an unsubscription without names ends, the
patterns that match one message, and the keys that one request invalidates."""

import collections
import itertools
import re

import differential
import families
from options import OPTIONS
from quoin import IS_OLD_REFERENCE
from resp import Error, Push, Simple, typed

from . import known
from .draw import request_of

Undefined = families.Undefined

MONITORED = re.compile(rb"\d+\.\d{6} \[(\d+) ([^ ]+)\] (.*)", re.DOTALL)
CONFIRMATIONS = (b"unsubscribe", b"punsubscribe", b"sunsubscribe")
MESSAGES = (b"message", b"pmessage", b"smessage", b"subscribe", b"psubscribe", b"ssubscribe",
            *CONFIRMATIONS)
INVALIDATIONS = b"__redis__:invalidate"
# Of CLIENT LIST and INFO. The other fields are times, sizes and addresses.
FIELDS = ("name", "flags", "db", "sub", "psub", "ssub", "multi", "cmd", "user", "resp",
          *(() if IS_OLD_REFERENCE else ("lib-name", "lib-ver")))


def is_line_of(address, item):
    """Whether MONITOR shows a request of this client."""
    found = isinstance(item, Simple) and MONITORED.fullmatch(item)
    return found and found[2].decode() == address


def is_message(item):
    if isinstance(item, Simple):
        return bool(MONITORED.fullmatch(item))
    return isinstance(item, (Push, str)) or \
        isinstance(item, list) and bool(item) and item[0] in MESSAGES


class Judge:
    def __init__(self, sides, forgives):
        """sides: of both servers, which know the ids and addresses of the connections."""
        self.sides = sides
        self.forgives = forgives
        self.asked = {}   # connection: the request that has no reply yet
        self.queued = {}  # connection: the requests of its transaction
        self.step = []    # the last request, and those that it executes
        self.monitors = set()
        self.spoiled = set()  # connections with a changed watched key, as the reference lists them
        self.dropped = collections.defaultdict(set)  # connection: see known.dropped_after_exec
        self.has_noloop = False
        self.has_script = self.has_wrong_read = False
        self.has_stopped = False  # A connection has turned tracking off.
        self.spans_shards = False  # The last step has committed a transaction over several shards.
        self.queue = []   # the requests whose replies EXEC returns

    def ask(self, who, words):
        self.asked[who] = words
        is_exec = str(words[0]).upper() == "EXEC"
        self.has_noloop |= "NOLOOP" in words
        requests = [words, *(self.queued.get(who, []) * is_exec)]
        self.step = [request_of(one) for one in requests]
        self.has_script = any(str(one[0]).upper().startswith(("EVAL", "FCALL")) for one in requests)
        if any(one[:1] == ["RESET"] or one[:3] == ["CLIENT", "TRACKING", "OFF"]
               for one in ([str(word).upper() for word in one] for one in self.step)):
            self.has_stopped = True

    def forget(self, who):
        self.asked.pop(who, None)
        self.queued.pop(who, None)
        self.dropped.pop(who, None)
        self.monitors.discard(who)

    def is_avoided(self, who, words):
        """Requests after which no client can count the replies of EXEC, and those that the
        reference lacks."""
        name, *rest = [str(word).upper() for word in request_of(words)]
        if IS_OLD_REFERENCE and name == "CLIENT" and rest[:1] in (["SETINFO"], ["NO-TOUCH"]):
            return True
        if who in self.monitors and name == "MULTI":
            return True
        return who in self.queued and (name == "CLIENT" and rest[:1] == ["REPLY"] or
                                       name.endswith("SUBSCRIBE") and len(rest) != 1)

    def difference(self, actor, left, right):
        """(what the reference has sent, what Quoin has sent), of the first connection that has not
        received the same; or None. `actor` has sent the request of this step. If its reply has a
        known difference, the other connections may differ, too."""
        is_known = False
        for who in sorted(range(len(left)), key=lambda who: who != actor):
            words, self.queue = self.asked.get(who, [""]), self.queued.get(who, [])
            same = is_known or self.alike(words, left[who], right[who])
            if not same and self.is_known(who, left[who], right[who]):
                same = is_known = True
            self.note(who, words, left[who])
            self.dropped[who] |= known.dropped_after_exec(self.step, right[who])
            if not same:
                return {f"connection {who}": left[who]}, {f"connection {who}": right[who]}
        if self.forgives and known.may_differ_later(self):
            raise Undefined
        return None

    def is_known(self, who, left, right):
        words = self.asked.get(who, [""])
        rest = [item for item in right if not known.is_invalidation(item)]
        if self.alike(words, left, rest):
            left = rest  # The conditions compare exactly, but a reply may have any order.
        rests = [[item for item in items
                  if not (known.names_keys(item) or known.is_invalidation_of_all(item))]
                 for items in (left, right)]
        found = known.Received(words, self.step, left, right, self.has_noloop, self.has_stopped,
                               self.has_wrong_read, self.has_script, self.spans_shards,
                               self.alike(words, *rests), self.dropped[who])
        return self.forgives and known.forgives(found)

    def note(self, who, words, items):
        """Follows the transaction of the connection, even while CLIENT REPLY suppresses replies."""
        name = str(words[0]).upper()
        if name == "MULTI":
            self.queued.setdefault(who, [])
        elif name in ("EXEC", "DISCARD", "RESET"):
            self.queued.pop(who, None)
        if name == "MONITOR":
            self.monitors.add(who)
        elif name == "RESET":
            self.monitors.discard(who)
        replies = [item for item in items if not is_message(item)]
        self.has_wrong_read |= "XREAD" in known.names(self) and "ERR syntax" in repr(replies)
        if replies:
            self.asked.pop(who, None)
        if replies == [b"QUEUED"]:
            self.queued.setdefault(who, []).append(words)

    def alike(self, words, left, right):
        if len(left) != len(right):
            return False
        if self.forgives:
            left, right = known.reordered(words, left), known.reordered(words, right)
        pairs = zip(self.in_order(self.sides[0], words, left),
                    self.in_order(self.sides[1], words, right))
        return all(self.same_item(words, one, other) for one, other in pairs)

    def same_item(self, words, left, right):
        if is_message(left) or is_message(right):
            return typed(left) == typed(right)
        return self.same_reply(words, left, right)

    # --- Messages ---

    def in_order(self, side, words, items):
        """The items without ids and addresses, sorted where their order means nothing."""
        items = [self.anonymous(side, item) if is_message(item) else item for item in items]
        found = []
        items = published_first(items)
        for kind, group in itertools.groupby(items, lambda item: kind_of(words, item)):
            group = list(group)
            if kind is None:
                found += group
            elif kind[0] in CONFIRMATIONS:
                names = sorted(item[1] or b"" for item in group)
                found += [type(item)([item[0], name, item[2]]) for item, name in zip(group, names)]
            else:
                found += sorted(group, key=repr)
        return found

    def anonymous(self, side, item):
        if isinstance(item, Simple):
            database, source, text = MONITORED.fullmatch(item).groups()
            source = side.addresses.get(source.decode(), source)
            if b'"client"' in text.lower():
                text = re.sub(rb'"([\d.:]+)"', lambda match: self.name(side, match), text)
            return Simple(b"0.000000 [%s %s] %s" % (database, str(source).encode(), text))
        if item[:1] == [b"tracking-redir-broken"]:
            return type(item)([item[0], side.ids[item[1]]])
        if isinstance(item, list) and is_invalidation(item):
            return type(item)([*item[:-1], item[-1] and sorted(item[-1])])
        return item

    def name(self, side, match):
        """The connection instead of its id or address, if the word is one."""
        names = {**side.addresses, **{str(number): who for number, who in side.ids.items()}}
        who = names.get(match[1].decode())
        return match[0] if who is None else b'"<%d>"' % who

    # --- Replies ---

    def same_reply(self, words, left, right):
        words = request_of(words)
        name, *rest = [str(word).upper() for word in words] or [""]
        if name == "EXEC" and isinstance(left, list) and isinstance(right, list):
            return self.same_replies(left, right)
        if name == "CLIENT" and rest and not isinstance(left, Error):
            return self.same_client(rest[0], left, right)
        if name == "PUBSUB" and rest and rest[0].endswith("CHANNELS"):
            return families.unordered(words, left, right)
        if name == "FUNCTION" and rest[:1] == ["LIST"]:
            return sorted_everywhere(left) == sorted_everywhere(right)
        return differential.alike(words, left, right) or \
            self.forgives and known.forgives_reply(words, left, right)

    def same_replies(self, left, right):
        if not len(self.queue) == len(left) == len(right):
            return typed(left) == typed(right)
        return all(map(self.same_reply, self.queue, left, right))

    def same_client(self, name, left, right):
        one, other = [self.readable(side, name, reply)
                      for side, reply in zip(self.sides, (left, right))]
        return typed(one) == typed(other)

    def readable(self, side, name, reply):
        if name in ("ID", "GETREDIR"):
            return side.ids.get(reply, reply) if isinstance(reply, int) else reply
        if name == "TRACKINGINFO" and isinstance(reply, list):
            return self.tracking(side, reply)
        if name in ("LIST", "INFO") and isinstance(reply, bytes) and b"id=" in reply[:7]:
            return [type(reply).__name__, *self.clients(side, reply.decode())]
        return reply

    def clients(self, side, text):
        """The fields that both servers have, of the connections of the case."""
        lines = text.removeprefix("txt:").splitlines()
        clients = [dict(word.split("=", 1) for word in line.split(" ")) for line in lines]
        clients = {side.ids[int(one["id"])]: one for one in clients if int(one["id"]) in side.ids}
        if OPTIONS.via_follower and len(self.step) > 2:  # The list is made after the writes.
            for fields in clients.values():
                fields["flags"] = fields["flags"].replace("R", "")
        if OPTIONS.via_follower:
            self.hide_spoiled_watches(side, clients)
        return sorted([who, *[fields[name] for name in FIELDS],
                       str(side.ids.get(int(fields["redir"]), fields["redir"]))]
                      for who, fields in clients.items())

    def hide_spoiled_watches(self, side, clients):
        """Only the leader knows that a watched key has changed. So a follower shows no flag d, and
        still queues the commands of the transaction."""
        if side is self.sides[0]:
            self.spoiled = {who for who, fields in clients.items() if "d" in fields["flags"]}
        for who, fields in clients.items():
            fields["flags"] = fields["flags"].replace("d", "") or "N"
            if who in self.spoiled and "x" in fields["flags"]:
                fields["multi"] = "any"

    def tracking(self, side, reply):
        found = dict(families.pairs(reply))
        return [type(reply).__name__, typed(found[b"flags"]), sorted(found[b"prefixes"]),
                side.ids.get(found[b"redirect"], found[b"redirect"])]


def sorted_everywhere(reply):
    """Libraries, their functions and the flags of these have no order."""
    if not isinstance(reply, (list, tuple)):
        return repr(typed(reply))
    return type(reply).__name__ + repr(sorted(map(sorted_everywhere, reply)))


def is_invalidation(item):
    """Whether the item has the names of changed keys, or a null: all keys."""
    return item[0] == b"invalidate" or \
        item[:2] == [b"message", INVALIDATIONS] and not isinstance(item[2], bytes)


def published_first(items):
    """Between two replies, published messages, invalidations and the lines of MONITOR have no order
    among each other."""
    found = []
    for is_reply, group in itertools.groupby(items, lambda item: not is_message(item)):
        found += group if is_reply else sorted(group, key=stream_of)
    return found


def stream_of(item):
    return 2 if isinstance(item, Simple) else int(isinstance(item, list) and is_invalidation(item))


def kind_of(words, item):
    """Neighbours of one kind have no order. None: the item has a place."""
    if not isinstance(item, list) or not item or not is_message(item):
        return None
    if item[0] in CONFIRMATIONS and len(words) == 1:
        return item[:1]
    if is_invalidation(item):
        return [b"invalidate"]
    return item[:1] + item[2:] if item[0] == b"pmessage" else None
