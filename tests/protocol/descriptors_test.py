"""Few file descriptors: clients are refused before the server itself has none left."""

import os
import re
import resource

import pytest

from quoin import Server, ask, free_port, same
from resp import ConnectionClosed, Error

pytestmark = pytest.mark.modes(follower="soak", shards="soak")

LIMIT = 1024
FILES_PER_SHARD = 8


class FewDescriptors(Server):
    """A server that may have LIMIT open files and cannot raise that."""

    def command(self, port):
        words = super().command(port)
        drop = ["setpriv", "--bounding-set=-sys_resource", "--inh-caps=-sys_resource"]
        if os.geteuid() == 0:
            words = drop + words
        return ["prlimit", f"--nofile={LIMIT}:{LIMIT}", *words]


def said(client):
    """What a connection gets at once: PONG or the refusal."""
    try:
        return client("PING")
    except (ConnectionClosed, OSError) as error:
        return repr(error)


def test_the_http_port_has_descriptors_of_its_own():
    def maxclients(**directives):
        with FewDescriptors(**directives) as server, server.client() as client:
            return int(client("CONFIG", "GET", "maxclients")[1])

    assert maxclients() - maxclients(http_port=free_port()) > 128


@pytest.mark.full
def test_idle_clients_cannot_take_the_files_that_the_server_needs():
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 4096) if most > 0 else 4096, most))
    with FewDescriptors(wal_segment_size="1mb", flush_bytes="1mb") as server:
        first = server.client()
        most = int(first("CONFIG", "GET", "maxclients")[1])
        # A member of a cluster also reserves descriptors for the links to other nodes.
        shards = int(server.info("raft")["shards"])
        least = (280 if server.companions else 500) - FILES_PER_SHARD * (shards - 1)
        assert least < most < LIMIT, most
        assert re.search(rf"maxclients has been reduced from \d+ to {most},", server.log())
        others = [server.client() for _ in range(1100)]
        refused = [text for text in map(said, others) if text != b"PONG"]
        same(len(refused), 1100 - (most - 1))
        same(set(map(str, refused)), {str(Error(b"ERR max number of clients reached"))})
        for number in range(3000):
            ask(first, ("SET", f"k{number}", os.urandom(10000)), "OK")
        assert server.process.poll() is None, server.log()
        refusal = first("CONFIG", "SET", "maxclients", "100000")
        assert isinstance(refusal, Error) and refusal.endswith(
            b"The operating system is not able to handle the specified number of clients, try with "
            + str(most).encode()), refusal
        ask(first, "CONFIG SET maxclients 100", "OK")
        for client in others:
            client.close()
