"""The replies of OBSERVE as plain values."""

from quoin import wait_for
from resp import Double, Error, Map

PATIENCE = 60


def plain(reply):
    """Maps become dicts, and strings become str."""
    assert not isinstance(reply, Error), reply
    if isinstance(reply, Map):
        return {name.decode(): plain(value) for name, value in reply}
    if isinstance(reply, list):
        return [plain(element) for element in reply]
    if isinstance(reply, Double):
        return float(reply)
    return reply.decode() if isinstance(reply, bytes) else reply


def observe(server, *words):
    with server.client(protocol=3) as client:
        return plain(client("OBSERVE", *words))


def codes(health):
    return {(finding["code"], finding["node"]) for finding in health["findings"]}


def wait_for_health(server, condition, what):
    def look():
        health = observe(server, "HEALTH")
        return health if condition(health) else None
    return wait_for(look, PATIENCE, what)


def wait_for_finding(server, code, node):
    return wait_for_health(server, lambda health: (code, node) in codes(health), code)
