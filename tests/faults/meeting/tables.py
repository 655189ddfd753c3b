"""The commands and directives of the server under test. Everything in its tables is drawn, unless
it is listed here with a reason."""

import functools
import re
import subprocess
from collections import namedtuple

from options import built
from quoin import Server

EXCLUDED_COMMANDS = {
    "shutdown": "ends the node; stage.py stops nodes when it can start them again",
    "sync": "ends the replies of the connection; faults/redis_follows_test.py has replicas",
    "psync": "like sync",
    "replconf": "REPLCONF ACK has no reply",
    "debug|segfault": "crashes on purpose",
    "debug|fault": "crashes or hangs on purpose",
    "replicaof": "replaces all data by those of a drawn address",
    "slaveof": "the same as replicaof",
    "raft|add": "makes the nodes connect to a drawn address",
    "raft|remove": "the checks at the end need all nodes as members",
}

# Regular expressions for the names of directives.
EXCLUDED_DIRECTIVES = {
    "bind|port|unixsocket.*|node|join|cluster|cluster-(port|secret|announce-.*)|dir|aclfile":
        "stage.py decides where the nodes are",
    "(http|sentinel|aws)-port": "a drawn port may belong to another program",
    "replicaof": "replaces all data by those of a drawn address",
    "encryption-.*": "settings.py draws a valid key",
    "audit-log": "a drawn text may be no valid name of a file",
    "tls-.*|.*-tls": "needs certificates",
    "daemonize|pidfile|logfile|syslog-.*|supervised": "the test needs the process and its log",
    "enable-debug-command|databases": "the checks use DEBUG, and a database of their own",
    "key-group": "needs cluster-enabled no, and pairs of a prefix and a number",
    "aws-once-ttl": "like once-ttl",
    "once-ttl": "audit.py repeats a token at any later time",
}


Command = namedtuple("Command", "name group flags arguments")
Argument = namedtuple("Argument", "name type token flags children", defaults=(None, (), ()))
Directive = namedtuple("Directive", "name kind is_mutable has_effect min max initial choices")
Tables = namedtuple("Tables", "commands directives categories sections")


@functools.cache
def load():
    with Server(memory_only="yes") as server, server.client(protocol=3) as client:
        commands = read_commands(client)
        known = {name.decode() for name, _ in client("CONFIG", "GET", "*")}
        categories = [name.decode() for name in client("ACL", "CAT")]
        sections = re.findall(r"^# (\w+)", client("INFO", "everything").decode(), re.MULTILINE)
    return Tables({one.name: one for one in commands if one.name not in EXCLUDED_COMMANDS},
                  {one.name: one for one in read_directives()
                   if one.name in known and not is_excluded_directive(one.name)},
                  categories, sections)


def is_excluded_directive(name):
    return any(re.fullmatch(pattern, name) for pattern in EXCLUDED_DIRECTIVES)


def read_commands(client):
    """All commands and subcommands, sorted by name."""
    flags = {}
    for info in client("COMMAND"):
        for one in [info, *info[9]]:
            flags[one[0].decode()] = {flag.decode() for flag in one[2]}
    found = [command for name, docs in client("COMMAND", "DOCS") if name != b"debug"
             for command in commands_of_docs(name.decode(), docs.dict(), flags)]
    return sorted(found + debug_commands(client("DEBUG", "HELP")), key=lambda one: one.name)


def commands_of_docs(name, docs, flags):
    if b"subcommands" in docs:
        return [command for inner, inner_docs in docs[b"subcommands"]
                for command in commands_of_docs(inner.decode(), inner_docs.dict(), flags)]
    arguments = [argument_of_docs(one.dict()) for one in docs.get(b"arguments", [])]
    return [Command(name, docs[b"group"].decode(), flags[name], arguments)]


def argument_of_docs(docs):
    return Argument(docs[b"name"].decode(), docs[b"type"].decode(), docs.get(b"token"),
                    {flag.decode() for flag in docs.get(b"flags", [])},
                    [argument_of_docs(one.dict()) for one in docs.get(b"arguments", [])])


def debug_commands(lines):
    """The subcommands of DEBUG are only in its help, like "POPULATE <count> [<prefix>]"."""
    found = []
    for line in lines[1::2]:
        name, _, rest = line.decode().partition(" ")
        arguments = [Argument(word, "key" if word == "key" else "string",
                              flags={"optional"} if bracket else ())
                     for bracket, word in re.findall(r"(\[?)<([^>]+)>", rest)]
        found.append(Command(f"debug|{name.lower()}", "server", {"admin", "noscript"}, arguments))
    return found


def read_directives():
    output = subprocess.run([built("tools/directives")], check=True, capture_output=True,
                            text=True).stdout
    rows = [line.split("\t") for line in output.splitlines()]
    return [Directive(name, kind, change == "mutable", effect == "effective", int(low), int(high),
                      initial, choices.split())
            for name, kind, change, effect, low, high, initial, choices in rows]
