#!/usr/bin/env python3
"""Random ACL rules and commands: Quoin and the reference server permit and refuse the same, in the
same words.

    acl_differential.py [--cases N] [--seed S] [--case K]

A case gives one user a few rules, some of them bad, and compares what ACL SETUSER and GETUSER reply
and what ACL DRYRUN says to random commands. Commands are those that both servers describe alike.

QUOIN_SOAK multiplies the cases.
"""

import argparse
import os
import random
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "../lib")]

from quoin import OPTIONS_REST, Server  # noqa: E402

CASES = 400 * (50 if os.environ.get("QUOIN_SOAK") else 1)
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


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--cases", type=int, default=CASES)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--case", type=int)
    options = parser.parse_args(OPTIONS_REST)
    print("1..1")
    with Server(target="redis") as redis, Server(target="quoin") as quoin:
        with redis.client() as a, quoin.client() as b:
            theirs, ours = commands_of(a), commands_of(b)
            names = sorted(name for name, row in ours.items()
                           if theirs.get(name) == row and name not in OTHERWISE)
            arities = {name: ours[name][0] for name in names}
            categories = [name.decode() for name in b("ACL", "CAT") if name != b"sqs"] + ["all"]
            numbers = [options.case] if options.case is not None else range(options.cases)
            for number in numbers:
                steps = case(f"{options.seed}:{number}", arities, names, categories)
                for at, (left, right) in enumerate(zip(play(a, steps), play(b, steps))):
                    if left != right:
                        shown = [step for step in steps[:at] if step[1] == "SETUSER"] + [steps[at]]
                        print("not ok 1 - acl_differential\n" +
                              "".join(f"# {' '.join(map(repr, step))}\n" for step in shown) +
                              f"#   reference {left}\n#   quoin     {right}\n"
                              f"# {sys.argv[0]} --seed {options.seed} --case {number}")
                        sys.exit(1)
    print(f"ok 1 - acl_differential: {options.cases} cases of seed {options.seed}")


if __name__ == "__main__":
    main()
