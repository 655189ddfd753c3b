"""Random ACL rules and commands: Quoin and the reference server permit and refuse the same, in the
same words.

A case gives one user a few rules, some of them bad, and compares what ACL SETUSER and GETUSER reply
and what ACL DRYRUN says to random commands. Commands are those that both servers describe alike.

--soak multiplies the cases.
"""

import random

import pytest

from differential import cases, fail
from options import OPTIONS
from quoin import Server

pytestmark = pytest.mark.modes(follower="soak", shards="soak")

CASES = 400 * (20 if OPTIONS.soak else 1)
WORDS = ["a", "b", "ab", "key:1", "x", "news"]  # the reference finds no pattern that covers ""
PATTERNS = ["*", "a*", "?b", "key:*", "[ax]", "x", "news", "", "a b"]
# The reference server finds no key in PFMERGE with a target alone, and permits it.
OTHERWISE = {"pfmerge"}


def commands_of(client):
    """name -> arity, ACL categories and key specs, of all commands and subcommands."""
    found = {}
    for row in client("COMMAND"):
        for one in [row] + row[9]:
            found[one[0].decode()] = (one[1], sorted(one[6]), one[8])
    return found


class Draw:
    def __init__(self, seed, names, categories):
        self.random = random.Random(seed)
        self.names = names
        self.categories = categories

    def one(self, values):
        return self.random.choice(values)

    def command_rule(self):
        sign = self.one("+-")
        kind = self.random.random()
        if kind < 0.4:
            return f"{sign}@{self.one(self.categories)}"
        name = self.one(self.names)
        if kind < 0.5 and "|" not in name:
            return f"{sign}{name}|{self.one(['x', 'get', 'a|b', ''])}"
        return sign + (name.upper() if kind < 0.6 else name)

    def selector_rule(self):
        kind = self.random.random()
        if kind < 0.5:
            return self.command_rule()
        if kind < 0.75:
            return self.one(["~", "~", "%R~", "%W~", "%RW~", "%X~"]) + self.one(PATTERNS)
        if kind < 0.87:
            return "&" + self.one(PATTERNS)
        return self.one(["allkeys", "resetkeys", "allchannels", "resetchannels", "allcommands",
                         "nocommands", "nosuch", "+nosuch"])

    def rule(self):
        kind = self.random.random()
        if kind < 0.75:
            return self.selector_rule()
        if kind < 0.85:
            rules = [self.selector_rule() for _ in range(self.random.randint(0, 3))]
            return "(" + " ".join(rule for rule in rules if " " not in rule) + ")"
        return self.one(["on", "off", "nopass", "resetpass", ">pw", "<pw", ">x", "reset", "#abc",
                         "clearselectors", "sanitize-payload", "skip-sanitize-payload"])

    def request(self, arities):
        name = self.one(self.names)
        size = max(abs(arities[name]), 1) + self.random.randint(0, 2) * (arities[name] < 0)
        words = name.split("|")
        # A small number may be a count of keys.
        return words + [self.one(WORDS + ["1", "2"]) for _ in range(size - len(words))]


def play(client, steps):
    return [client(*step) for step in steps]


def case(seed, arities, names, categories):
    draw = Draw(seed, names, categories)
    steps = [["ACL", "SETUSER", "anna", "reset"]]
    for _ in range(draw.random.randint(1, 5)):
        steps.append(["ACL", "SETUSER", "anna"] +
                     [draw.rule() for _ in range(draw.random.randint(1, 4))])
        steps.append(["ACL", "GETUSER", "anna"])
    steps += [["ACL", "DRYRUN", "anna"] + draw.request(arities) for _ in range(40)]
    return steps


@pytest.mark.full
def test_random_rules_permit_and_refuse_the_same():
    with Server(target="redis") as redis, Server() as quoin, \
            redis.client() as a, quoin.client() as b:
        theirs, ours = commands_of(a), commands_of(b)
        names = sorted(name for name, row in ours.items()
                       if theirs.get(name) == row and name not in OTHERWISE)
        arities = {name: ours[name][0] for name in names}
        categories = [name.decode() for name in b("ACL", "CAT")
                      if name not in (b"sqs", b"dynamo", b"s3", b"bloom", b"json")]
        categories.append("all")
        for number in cases(CASES):
            steps = case(f"{OPTIONS.seed}:{number}", arities, names, categories)
            for at, (left, right) in enumerate(zip(play(a, steps), play(b, steps))):
                if left != right:
                    shown = [(0, step) for step in steps[:at] if step[1] == "SETUSER"]
                    fail([*shown, (0, steps[at])], len(shown), left, right, number)
