"""sentinel-port answers the discovery commands of Sentinel, and names a node that can serve.

A slow machine may silence a node for a second, and so cause a switch at any time. The tests of
clusters therefore wait for the state that they expect.
"""

import signal

import pytest

from certificates import Certificates
from observing import observe
from quoin import (E, Server, StartFailed, ask, asks, builds_cluster, free_port, is_error,
                   parse_info, same, wait_for)
from resp import NULL_ARRAY, Client, ConnectionClosed
from sentinels import NAME, SECONDS, SentinelCluster

pytestmark = pytest.mark.quoin_only

ADDRESS = f"SENTINEL get-master-addr-by-name {NAME}"


class Single(Server):
    """A node without a cluster, which names itself."""

    def __init__(self, **directives):
        builds_cluster()  # With companions, the node would have other members.
        self.sentinel_port = free_port()
        super().__init__(sentinel_port=self.sentinel_port, **directives)

    def sentinel(self, **how):
        return Client(self.sentinel_port, **how)


def wait_for_address(client, host, port, name=NAME):
    wait_for(lambda: client("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name) ==
             [host.encode(), b"%d" % port], SECONDS, f"the master {host}:{port}")


def subscribe_to_switches(client):
    ask(client, "SUBSCRIBE +switch-master", [b"subscribe", b"+switch-master", 1])
    return client


def read_switch(client):
    """Returns the old and the new port of the next +switch-master."""
    name, old_host, old_port, new_host, new_port = client.read()[2].decode().split()
    same((name, old_host, new_host), (NAME, "127.0.0.1", "127.0.0.1"))
    return int(old_port), int(new_port)


def read_switch_from(client, port):
    while (switch := read_switch(client))[0] != port:
        pass
    return switch[1]


def role(node):
    with node.client() as client:
        return client("ROLE")


# --- One node ---

def test_a_single_node_names_itself_in_both_protocols():
    with Single() as server, server.sentinel() as s, server.sentinel(protocol=3) as s3:
        wait_for_address(s, "127.0.0.1", server.port)
        fields = {b"name": b"mymaster", b"ip": b"127.0.0.1", b"port": b"%d" % server.port,
                  b"runid": s("SENTINEL", "MYID"), b"flags": b"master", b"role-reported": b"master",
                  b"config-epoch": b"1", b"num-slaves": b"0", b"num-other-sentinels": b"0",
                  b"quorum": b"1"}
        same(len(fields[b"runid"]), 40)
        (words,) = s("SENTINEL", "MASTERS")
        for found in (s3("SENTINEL", "MASTER", NAME).dict(), dict(zip(words[::2], words[1::2]))):
            same({name: found[name] for name in fields}, fields)
        asks(s, (f"SENTINEL REPLICAS {NAME}", []), (f"SENTINEL SLAVES {NAME}", []),
             (f"SENTINEL SENTINELS {NAME}", []),
             (f"SENTINEL CKQUORUM {NAME}", "OK 1 usable Sentinels. The cluster has a majority"),
             (f"SENTINEL FAILOVER {NAME}", E("NOGOODSLAVE…")),
             ("SENTINEL GET-MASTER-ADDR-BY-NAME other", NULL_ARRAY),
             ("SENTINEL MASTER other", E("ERR No such master with that name")),
             ("SENTINEL MASTER", E("ERR wrong number of arguments for 'sentinel|master' command")),
             ("SENTINEL", E("ERR wrong number of arguments for 'sentinel' command")),
             (f"SENTINEL REMOVE {NAME}", E("ERR unknown subcommand 'REMOVE'. Try SENTINEL HELP.")),
             ("ROLE", [b"sentinel", [b"mymaster"]]), ("PING", "PONG"),
             ("CLIENT SETINFO lib-name x", "OK"), ("CLIENT SETNAME app", "OK"),
             ("CLIENT GETNAME", b"app"))
        assert b"MASTERS" in s("SENTINEL", "HELP")
        same(s3("HELLO", 3).dict()[b"mode"], b"sentinel")
        same(parse_info(s("INFO"))["redis_mode"], "sentinel")
        same(parse_info(s("INFO", "sentinel")),
             {"sentinel_masters": "1", "sentinel_tilt": "0", "sentinel_tilt_since_seconds": "-1",
              "sentinel_total_tilt": "0", "sentinel_running_scripts": "0",
              "sentinel_scripts_queue_length": "0", "sentinel_simulate_failure_flags": "0",
              "master0":
              f"name=mymaster,status=ok,address=127.0.0.1:{server.port},slaves=0,sentinels=1"})
        same(role(server)[0], b"master")
        with server.client() as r:
            asks(r, ("SENTINEL MASTERS", E("ERR unknown command…")), ("CLIENT PAUSE 100000", "OK"))
        wait_for_address(s, "127.0.0.1", server.port)
        ask(s, "QUIT", "OK")


def test_the_port_has_no_other_command_and_no_channel_of_the_data():
    permitted = {"auth", "hello", "info", "ping", "quit", "role", "subscribe", "psubscribe",
                 "unsubscribe", "punsubscribe", "client", "client|getname", "client|id",
                 "client|setinfo", "client|setname"}
    with Single() as server, server.sentinel() as s, server.client() as r:
        names = {name.decode() for name in r("COMMAND", "LIST")}
        assert permitted < names and len(names) > 300
        for name in names - permitted:
            is_error(s(*name.split("|"), "key"), "ERR unknown …")
        wait_for_address(s, "127.0.0.1", server.port)
        ask(r, ["CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", s("CLIENT", "ID")],
            E("ERR The client ID you want redirect to does not exist"))
        asks(s, ("PSUBSCRIBE *", [b"psubscribe", b"*", 1]),
             ("SENTINEL MASTERS", E("ERR Can't execute…")))
        asks(r, ("PUBLISH +switch-master false", 0), ("PUBSUB NUMPAT", 0))
        ask(s, "PING", [b"pong", b""])


def test_requests_and_subscriptions_are_small():
    with Single() as server, server.sentinel() as s:
        wait_for_address(s, "127.0.0.1", server.port)
        ask(s, ["SUBSCRIBE", "x" * 257], E("ERR a client of sentinel-port can have 64 sub…"))
        for count in range(1, 65):
            same(s("SUBSCRIBE", str(count).ljust(256, "x"))[2], count)
        ask(s, "PSUBSCRIBE *", E("ERR a client of sentinel-port can have 64 sub…"))
        for head in (b"*11\r\n", b"*2\r\n$4\r\nPING\r\n$16385\r\n"):
            with server.sentinel() as other:
                other.send_raw(head)
                is_error(other.read(), "ERR Protocol error…")
        with server.client() as r:
            ask(r, "CONFIG SET maxclients 2", "OK")
            with server.sentinel() as other:
                is_error(other.read(), "ERR max number of clients reached")


def test_the_port_has_its_own_password():
    with Single(requirepass="data") as server, server.client() as r:
        with server.sentinel() as s:
            wait_for_address(s, "127.0.0.1", server.port)
            ask(s, "AUTH data", E("ERR AUTH <password> called without any password…"))
            asks(r, ("AUTH data", "OK"), ("CONFIG SET slowlog-log-slower-than 0", "OK"),
                 ("CONFIG SET sentinel-password watch", "OK"),
                 ("ACL SETUSER default -@pubsub", "OK"))
            ask(s, "PING", "PONG")
        assert "watch" not in repr(r("SLOWLOG", "GET"))
        with server.sentinel() as s:
            asks(s, (ADDRESS, E("NOAUTH…")), ("HELLO 3", E("NOAUTH…")), ("INFO", E("NOAUTH…")),
                 ("SUBSCRIBE a", E("NOAUTH…")), ("AUTH data", E("WRONGPASS…")),
                 ("AUTH watch", "OK"), ("SUBSCRIBE a", [b"subscribe", b"a", 1]))
        with server.sentinel() as s:
            same(s("HELLO", 3, "AUTH", "anyone", "watch").dict()[b"proto"], 3)
            wait_for_address(s, "127.0.0.1", server.port)
        with server.client() as other:
            ask(other, "AUTH watch", E("WRONGPASS…"))


def test_with_tls_the_tls_port_is_named():
    tls_port = free_port()
    with Certificates() as files:
        files.make("node")
        tls = {"tls_cert_file": files["node.crt"], "tls_key_file": files["node.key"],
               "tls_ca_cert_file": files["ca.crt"], "sentinel_tls": "yes"}
        with Single(tls_port=tls_port, **tls) as server:
            with server.sentinel(tls=files.context("node")) as s:
                wait_for_address(s, "127.0.0.1", tls_port)
                ask(s, "GET key", E("ERR unknown command…"))
        with Single(**tls) as server, server.sentinel(tls=files.context("node")) as s:
            wait_for_address(s, "127.0.0.1", server.port)
        with Single(tls_port=tls_port, **tls | {"sentinel_tls": "no"}) as server:
            with server.sentinel() as s:
                wait_for_address(s, "127.0.0.1", server.port)


def test_a_single_node_names_the_address_that_the_client_has_used():
    with Single(bind="0.0.0.0", sentinel_master_name="main") as server:
        with server.sentinel(host="127.0.0.7") as s:
            wait_for_address(s, "127.0.0.7", server.port, "main")
            ask(s, ADDRESS, NULL_ARRAY)


def test_invalid_directives_are_refused_at_the_start():
    for directives, text in [({"cluster_enabled": "yes"}, "needs cluster-enabled no"),
                             ({"sentinel_master_name": "a b"}, "sentinel-master-name: needs"),
                             ({"sentinel_announce_ip": "x" * 256}, "sentinel-announce-ip: needs")]:
        try:
            Single(**directives).delete()
        except StartFailed as failure:
            assert text in str(failure), failure
        else:
            raise AssertionError(f"the server has started with {directives}")


def test_a_node_that_follows_redis_names_it_until_no_one():
    with Single() as server, Server(target="redis", repl_diskless_sync_delay=0) as old, \
            server.client() as r, server.sentinel() as s:
        ask(r, ["REPLICAOF", "127.0.0.1", old.port], "OK")
        wait_for_address(s, "127.0.0.1", old.port)
        ask(s, f"SENTINEL FAILOVER {NAME}", E("ERR The cluster follows a Redis server…"))
        wait_for(lambda: r("ROLE")[3] == b"connected", SECONDS, "the copy")
        subscribe_to_switches(s)
        ask(r, "REPLICAOF NO ONE", "OK")
        same(read_switch(s), (old.port, server.port))


# --- Clusters ---

def have_expected_roles(nodes):
    master = nodes.master()
    replica = [b"slave", b"127.0.0.1", nodes.port(master), b"connected"]
    return all(role(nodes[number])[0] == b"master" if number == master
               else role(nodes[number])[:4] == replica for number in nodes.running())


def announces_its_successor(nodes):
    """Restarts the master. Returns whether its own subscriber has received the event before it was
    closed. A stopping node waits only a second for the other nodes, which may be slower."""
    old = nodes.master()
    with subscribe_to_switches(nodes.sentinel(old)) as own:
        nodes[old].process.terminate()
        try:
            successor = read_switch_from(own, nodes.port(old))
        except ConnectionClosed:
            successor = None
    same(nodes[old].wait_until_ended(), 0)
    nodes.master()
    nodes.start(old)
    return successor not in (None, nodes.port(old))


def test_the_nodes_agree_and_switch_when_the_master_stops_or_dies():
    with SentinelCluster(3, shards=4) as nodes:
        wait_for(lambda: have_expected_roles(nodes), SECONDS, "one master and two replicas")
        wait_for(lambda: nodes.flags(1, "SENTINELS") ==
                 {nodes.sentinel_ports[number]: "sentinel" for number in (2, 3)}, SECONDS)
        for number in nodes.running():
            with nodes[number].client() as client:
                wait_for(lambda: client("SET", "key", number) == b"OK", SECONDS, "a write")

        assert any(announces_its_successor(nodes) for _ in range(3))

        old = nodes.master()
        other = old % 3 + 1
        with subscribe_to_switches(nodes.sentinel(other)) as s:
            nodes[old].kill()
            read_switch_from(s, nodes.port(old))
        nodes.master()
        assert "s_down" in nodes.flags(other, "REPLICAS")[nodes.port(old)]
        assert "s_down" in nodes.flags(other, "SENTINELS")[nodes.sentinel_ports[old]]
        wait_for(lambda: have_expected_roles(nodes), SECONDS, "one master and one replica")


def epoch(nodes, number):
    return int(nodes.ask_sentinel(number, "MASTERS")[0].dict()[b"config-epoch"])


def test_a_frozen_master_is_replaced_and_failover_names_another_node():
    with SentinelCluster(3) as nodes:
        old = nodes.master()
        others = [number for number in nodes.running() if number != old]
        with subscribe_to_switches(nodes.sentinel(others[0])) as s:
            nodes[old].process.send_signal(signal.SIGSTOP)
            read_switch_from(s, nodes.port(old))
        nodes.master(others)
        nodes[old].process.send_signal(signal.SIGCONT)

        old = nodes.master()
        before = epoch(nodes, old)
        with subscribe_to_switches(nodes.sentinel(old)) as s:
            wait_for(lambda: nodes.ask_sentinel(1, "FAILOVER", NAME) == b"OK", SECONDS)
            read_switch_from(s, nodes.port(old))
        assert epoch(nodes, old) > before
        switch = f"Sentinel: +switch-master {NAME} 127.0.0.1 {nodes.port(old)} "
        events = observe(nodes[old], "EVENTS")["events"]
        assert any(event["text"].startswith(switch) for event in events), events
        wait_for(lambda: have_expected_roles(nodes), SECONDS, "one master and two replicas")


def test_a_blocked_node_is_not_named_after_busy_max():
    def find_blocked():
        return next((number for number in nodes.formed
                     if "(debug) has blocked the event loop" in nodes[number].log()), None)

    with SentinelCluster(3, busy_max=500) as nodes, nodes[nodes.master()].client() as client:
        client.send_raw(b"DEBUG FAULT hang\r\n")  # It runs on the leader, the preferred master.
        blocked = wait_for(find_blocked, SECONDS, "a blocked node")
        nodes.master([number for number in nodes.formed if number != blocked])


@pytest.mark.full
def test_a_node_that_is_cut_off_names_nobody_and_closes_its_clients():
    with SentinelCluster(3, has_links=True) as nodes:
        old = nodes.master()
        others = [number for number in nodes.running() if number != old]
        with nodes[old].client(timeout=SECONDS) as client, nodes.sentinel(old) as s:
            ask(client, "PING", "PONG")
            nodes.links.isolate(old)
            same(client.read_until_closed(), b"")
            asks(s, (ADDRESS, NULL_ARRAY), (f"SENTINEL MASTER {NAME}", E("MASTERDOWN…")),
                 (f"SENTINEL CKQUORUM {NAME}", E("NOQUORUM…")),
                 (f"SENTINEL FAILOVER {NAME}", E("NOGOODSLAVE…")))
            assert b"s_down" in nodes.ask_sentinel(old, "MASTERS")[0].dict()[b"flags"]
        with nodes[old].client() as operator:
            ask(operator, "PING", "PONG")
            nodes.master(others)
            ask(operator, "PING", "PONG")
        nodes.links.heal()
        nodes.master()


def test_a_broken_link_between_two_followers_does_not_move_the_master():
    with SentinelCluster(3, has_links=True) as nodes:
        def is_kept_without_the_link():
            """False if the machine has caused an election or a switch meanwhile."""
            nodes.links.heal()
            leader = nodes.leader()
            if (master := nodes.master()) == leader:
                nodes.ask_sentinel(leader, "FAILOVER", NAME)
                return False
            blind, before = 6 - leader - master, epoch(nodes, master)
            nodes.links.cut(blind, master)
            wait_for(lambda: nodes.named_by(blind) != master, SECONDS, "the loss of the contact")
            return [nodes.named_by(number) for number in (blind, leader, master)] == \
                [None, master, master] and epoch(nodes, leader) == before
        wait_for(is_kept_without_the_link, 2 * SECONDS, "a master that stays")


def try_to_remove(nodes, number):
    if nodes.leader() == number:
        nodes.on_leader("RAFT", "TRANSFER", 0, 3)
    nodes.on_leader("RAFT", "REMOVE", number)
    return number not in nodes.members()


def test_members_and_announced_addresses_are_followed():
    with SentinelCluster(1, count=3) as nodes:
        same(nodes.master(), 1)
        nodes.add(2, [1])
        nodes.add(3, [1, 2])
        nodes.master()
        same(nodes[3].stop(), 0)
        nodes[3].directives.update({"sentinel-announce-ip": "nat.example",
                                    "sentinel-announce-port": 1, "sentinel-announce-data-port": 2})
        nodes.start(3)
        wait_for(lambda: nodes.flags(1, "SENTINELS").get(1) == "sentinel", SECONDS, "node 3")
        same({found.dict()[b"ip"] for found in nodes.ask_sentinel(1, "SENTINELS", NAME)},
             {b"127.0.0.1", b"nat.example"})
        wait_for(lambda: 2 in nodes.flags(1, "REPLICAS"), SECONDS, "the data port of node 3")

        same(nodes[3].stop(), 0)
        nodes[3].directives["sentinel-port"] = 0
        nodes.start(3)
        wait_for(lambda: len(nodes.flags(1, "SENTINELS")) == 1, SECONDS, "a list without node 3")

        old = nodes.master([1, 2])
        wait_for(lambda: try_to_remove(nodes, old), SECONDS, "the removal")
        nodes.master([3 - old])
        wait_for(lambda: nodes.flags(3 - old, "SENTINELS") == {}, SECONDS, "an empty list")
        wait_for(lambda: nodes.named_by(old) != old, SECONDS, "the removed node to resign")


def test_instances_have_the_fields_of_redis_in_its_order():
    common = "name ip port runid flags link-pending-commands link-refcount last-ping-sent " \
        "last-ok-ping-reply last-ping-reply down-after-milliseconds "
    role = common + "info-refresh role-reported role-reported-time "
    expected = {"MASTERS": role + "config-epoch num-slaves num-other-sentinels quorum "
                "failover-timeout parallel-syncs",
                f"SLAVES {NAME}": role + "master-link-down-time master-link-status master-host "
                "master-port slave-priority slave-repl-offset replica-announced",
                f"SENTINELS {NAME}": common + "last-hello-message voted-leader voted-leader-epoch"}
    with SentinelCluster(2) as cluster, cluster.sentinel(cluster.master()) as s:
        for request, names in expected.items():
            (words,) = wait_for(lambda: s("SENTINEL", *request.split()), SECONDS)
            same(b" ".join(words[::2]).decode(), names)
