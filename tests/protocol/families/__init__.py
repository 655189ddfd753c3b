"""Families of commands for differential.py. Each other file of this folder is a family.

    MAKERS   functions of a Draw (the random source of differential.py) that return the words of one
             command; keys come from d.key(), so that all families use the same keys
    READERS  {type: function(client, key)}: returns the complete value of a key of this type, in an
             order that does not depend on the server; called for all keys at the end of a case
    ALIKE    {command in lower case: function(words, left, right)}: returns whether the replies of
             the reference and of Quoin are equivalent; without a function they must be identical.
             Commands run alone and inside MULTI, in RESP2 and RESP3. The function raises Undefined
             if the behaviour of the reference is not specified: the case then ends
    KNOWN    intended differences: (requests, last reply of the reference, of Quoin, reason)
    ALIKE_70, KNOWN_70    additions for redis-server 7.0 as the reference

All are optional. After a random reply (SPOP), the servers would have different contents. Such a
command must be drawn in a form with a certain result, for example with a count of all members.
"""

import importlib
import os
from collections import namedtuple

from quoin import IS_OLD_REFERENCE
from resp import Error, Map, typed

Family = namedtuple("Family", "name makers readers alike known")


class Undefined(Exception):
    """The servers may differ from here on."""


def load():
    """All families, by name."""
    found = []
    for file in sorted(os.listdir(os.path.dirname(os.path.abspath(__file__)))):
        name, suffix = os.path.splitext(file)
        if suffix == ".py" and not name.startswith("_"):
            module = importlib.import_module(f"families.{name}")
            makers, readers, alike, known = [getattr(module, part, default) for part, default in (
                ("MAKERS", []), ("READERS", {}), ("ALIKE", {}), ("KNOWN", []))]
            if IS_OLD_REFERENCE:
                alike = {**alike, **getattr(module, "ALIKE_70", {})}
                known = known + getattr(module, "KNOWN_70", [])
            found.append(Family(name, makers, readers, alike, known))
    return found


def readers():
    """type: function(client, key), of all families."""
    return {kind: reader for family in load() for kind, reader in family.readers.items()}


def content(by_type, client, key):
    """Returns type and value of a key, without the encoding, which depends on the server."""
    kind = client("TYPE", key).decode()
    if kind not in by_type:
        return kind, client("GET", key)
    return kind, [part for part in by_type[kind](client, key)
                  if not isinstance(part, (bytes, bool))]


def both_lists(left, right):
    """Returns whether both are arrays, sets or maps."""
    return isinstance(left, list) and type(left) is type(right)


def unordered(_words, left, right):
    """For ALIKE: arrays, sets or maps of the same elements in any order."""
    if not both_lists(left, right):
        return same(left, right)
    return in_order(left) == in_order(right)


def unordered_pairs(_words, left, right):
    """For ALIKE: name, value pairs in any order (HGETALL), as an array or a map."""
    if not both_lists(left, right):
        return same(left, right)
    return in_order(pairs(left)) == in_order(pairs(right))


def timeouts(words, left, right):
    """For ALIKE_70: error texts about invalid timeouts differ between versions."""
    if isinstance(left, Error) and isinstance(right, Error) and left.startswith(b"ERR timeout"):
        return right.startswith(b"ERR timeout")
    return same(left, right)


def pairs(reply):
    """Groups a flat array of names and values into tuples. Maps and arrays of pairs (RESP3) are
    returned unchanged, so that a flat array differs from both."""
    if isinstance(reply, Map) or (reply and isinstance(reply[0], list)):
        return reply
    return [tuple(reply[at:at + 2]) for at in range(0, len(reply), 2)]


def in_order(elements):
    """Returns the elements sorted, with their types."""
    return sorted(map(typed, elements), key=repr)


def same(left, right):
    return typed(left) == typed(right)
