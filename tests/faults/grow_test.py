"""After RAFT GROW, a cluster splits its shards, and places three replicas of each on its nodes."""

import concurrent.futures
import contextlib
import itertools
import os
import random
import re
import shutil

import pytest

from admin import admin, admin_json, url
from all_types import Writing, same_data
from cluster import Cluster
from growth import (SECONDS, check, check_counts, check_invalidations, fill, grow, holders,
                    read_changes, shards_on_disk, wait_until_placed, working)
from links import BULK
from observing import observe, wait_for_finding
from quoin import Server, same, wait_for
from references import newest
from replica import catch_up, follow, wait_for_link
from resp import Error
from sqs import SqsCluster
from web import WebCluster, get


def remove(cluster, number):
    same(cluster.client(1)("RAFT", "REMOVE", number), b"OK")
    wait_for(lambda: number not in cluster.members(1), SECONDS, f"the removal of node {number}")
    cluster.stop(number)
    wait_until_placed(cluster)


@contextlib.contextmanager
def with_empty_node(kind=Cluster, **directives):
    """Node 4 has only shard 0."""
    with kind(4, start=False, **directives) as cluster:
        cluster[4].directives["holds-shards"] = "no"
        cluster.start_all()
        yield cluster


@pytest.mark.first
def test_a_new_node_gets_its_share_and_a_removed_one_is_drained_while_clients_notice_nothing():
    with Cluster(3, count=4) as cluster:
        fill(cluster.client(1))
        grow(cluster)
        check(cluster.client(2))
        with working([cluster.client(1), cluster.client(3)]) as wait_for_progress:
            cluster.add(4, [1, 2, 3])
            wait_until_placed(cluster)
            placed = holders(cluster)
            same(len(placed), 1 + 4 * 4)
            for number in (1, 2, 3, 4):
                own = {shard for shard, nodes in enumerate(placed) if number in nodes}
                same(len(own), 1 + 12)
                wait_for(lambda: shards_on_disk(cluster[number]) == own, what="the deletions")
            status = admin("status", "-u", url(cluster[1])).stdout
            same([set(map(int, re.findall(r"\d+", nodes))) for nodes in
                  re.findall(r"shard \d+ is on nodes (.*)", status)], placed[1:])
            with working([cluster.client(4)], name="new") as wait_for_new_node:
                remove(cluster, 2)
                wait_for_new_node()
            wait_for_progress()
        same(holders(cluster), [{1, 3, 4}] * 17)
        check_counts(cluster.client(4))


@pytest.mark.soak
def test_a_node_without_shards_serves_queues_backups_replicas_and_caches_while_they_move():
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(with_empty_node(SqsCluster, paged_value_min="16kb"))
        redis = stack.enter_context(newest().server())
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1))
        dest = os.path.join(cluster.directory, "backup")
        client, sqs = cluster.client(4), cluster.sqs(4)
        same(client("SADD", "paged", *range(10 ** 9, 10 ** 9 + 50000), "x"), 50001)
        same(client("SET", "large", os.urandom(3 << 20)), b"OK")
        grow(cluster)
        wait_for(lambda: shards_on_disk(cluster[4]) == {0}, what="the deletions")
        queue = sqs("CreateQueue", QueueName="queue")["QueueUrl"]
        cache, cached = cluster.client(4), [b"cached:%d" % at for at in range(32)]
        cache.pipeline(("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("MGET", *cached))
        follow(redis, cluster.port(4))
        wait_for_link(redis)
        admin("backup", "-u", url(cluster[4]), dest, code=0)
        position, _ = client("CHANGES", "NOW")
        live = pool.submit(read_changes, cluster.client(4), position, b"last")
        with Writing(lambda: [cluster.port(number) for number in (1, 2, 3, 4)]) as writing:
            # All replicas of node 1 move to node 4, and back.
            for at, (giver, taker) in enumerate([(1, 4), (4, 1)]):
                same(cluster.client(taker)("CONFIG", "SET", "holds-shards", "yes"), b"OK")
                same(cluster.client(giver)("CONFIG", "SET", "holds-shards", "no"), b"OK")
                sqs("SendMessage", QueueUrl=queue, MessageBody=str(at))
                wait_for(lambda: check_invalidations(cache, client, cached) or
                         shards_on_disk(cluster[giver]) == {0}, SECONDS, "the moves")
                writing.wait_for_more(30)
        same(client("SET", "last", "v"), b"OK")
        same(sorted(message["Body"] for message in
                    sqs("ReceiveMessage", QueueUrl=queue, MaxNumberOfMessages=10)["Messages"]),
             ["0", "1"])
        # Node 1 has had neither the first entries nor the last ones in its own log.
        for number in (1, 2):
            assert read_changes(cluster.client(number), position, b"last") == live.result(SECONDS)
        catch_up(client, redis.client())
        same_data(client, redis.client())
        admin("backup", "-u", url(cluster[4]), dest, code=0)
        with Server(start=False) as restored:
            admin("restore", dest, "--dir", restored.data, "--shards", 1, code=0)
            same_data(client, restored.start().client())


def test_a_node_without_shards_follows_a_master_and_saves_all_data():
    with with_empty_node() as cluster, newest().server() as redis:
        grow(cluster)
        client = cluster.client(4)
        with Writing(lambda: [redis.port]) as writing:
            writing.wait_for_more(200)
            same(client("REPLICAOF", "127.0.0.1", redis.port), b"OK")
            writing.wait_for_more(200)
        redis.client()("SET", "last", "v")
        wait_for(lambda: client("GET", "last") == b"v", SECONDS, "the import")
        same(client("REPLICAOF", "NO", "ONE"), b"OK")
        same_data(client, redis.client())
        same(client("BGSAVE"), b"Background saving started")
        wait_for(lambda: cluster[4].info("persistence")["rdb_bgsave_in_progress"] == "0")
        with Server(start=False) as loaded:
            os.makedirs(loaded.data)
            shutil.copy(os.path.join(cluster[4].data, "dump.rdb"), loaded.data)
            same_data(loaded.start().client(), redis.client())


def test_a_node_without_shards_reports_big_keys_and_ttls_and_keeps_maxdata_while_replicas_move():
    def find_big_keys():
        found = observe(cluster[4], "BIGKEYS")
        return found["complete"] and [key["key"] for key in found["keys"]]

    def is_moving():
        return any(re.fullmatch(r"shard\d+_peer4", name) and "role=learner" in line
                   for number in (1, 2, 3) for name, line in cluster.raft(number).items())

    def count_evictions():
        return sum(int(cluster[number].info("stats")["evicted_keys"]) for number in (1, 2, 3))

    def write_more():
        same(set(client.pipeline(*[("SET", next(numbers), "x" * 10000) for _ in range(10)])),
             {b"OK"})

    with with_empty_node(has_links=True, maxdata="4mb", maxmemory_policy="allkeys-lru") as cluster:
        grow(cluster)
        client, names = cluster.client(4), [f"big:{at}" for at in range(50, 0, -1)]
        client.pipeline(*[("SET", f"big:{at}", "x" * 100 * at, "EX", 9000) for at in range(51)])
        wait_for(lambda: re.search(rb"avg_ttl=8\d{6},", client("INFO", "keyspace")))
        same(wait_for(find_big_keys, SECONDS), names)

        wait_for(lambda: shards_on_disk(cluster[4]) == {0}, SECONDS, "the deletions")
        for number in (1, 2, 3):  # The first move cannot end without its snapshot.
            cluster.links.cut_channel(number, 4, BULK)
        same(client("CONFIG", "SET", "holds-shards", "yes"), b"OK")
        same(cluster.client(1)("CONFIG", "SET", "holds-shards", "no"), b"OK")
        wait_for(is_moving, SECONDS, "a move")
        same(count_evictions(), 0)
        numbers = itertools.count()
        for _ in range(100):
            write_more()
        wait_for(lambda: count_evictions() > 0 and is_moving(), SECONDS, "evictions in a move")
        same(cluster.raft(4)["placement_own_shards"], "1")
        cluster.links.heal()
        while shards_on_disk(cluster[1]) != {0}:
            write_more()
        wait_for(lambda: client("DBSIZE") <= 50 + (4 << 20) // 10000, SECONDS, "the evictions")
        assert client("DBSIZE") > 200


def test_big_keys_of_remote_shards_have_cut_names_and_are_incomplete_without_their_nodes():
    def find_big_keys():
        found = observe(cluster[4], "BIGKEYS")
        return found["complete"] and found["keys"]

    with with_empty_node() as cluster:
        grow(cluster)
        wait_for(lambda: shards_on_disk(cluster[4]) == {0}, SECONDS, "the deletions")
        cluster.client(4).pipeline(*[("SET", f"{at:065000}", "v") for at in range(50)])
        same([(key["key"], key["cut"]) for key in wait_for(find_big_keys, SECONDS)],
             [("0" * 1024, True)] * 50)
        for number in (1, 2, 3):
            cluster.kill(number)
        wait_for(lambda: not observe(cluster[4], "BIGKEYS")["complete"], SECONDS)
        cluster.start(1, 2)
        same(len(wait_for(find_big_keys, SECONDS)), 50)


def test_grow_needs_its_permission_and_changes_the_number_of_replicas():
    with Cluster(5) as cluster:
        client, other = cluster.client(1), cluster.client(2)
        fill(client)
        same(client("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-@admin"), b"OK")
        same(other("AUTH", "app", "secret"), b"OK")
        assert other("RAFT", "GROW").startswith(b"NOPERM")
        assert isinstance(client("EVAL", "return redis.call('RAFT', 'GROW')", 0), Error)
        assert b"inside MULTI" in client.pipeline(("MULTI",), ("RAFT", "GROW"), ("EXEC",))[-1][0]
        same({cluster.raft(number)["placement_state"] for number in cluster.servers}, {"off"})
        with working([other]) as wait_for_progress:
            for replicas in (3, 5, 3):
                same(client("RAFT", "GROW", replicas), b"OK")
                wait_for(lambda: {len(nodes) for nodes in holders(cluster)[1:]} == {replicas} and
                         len(holders(cluster)) == 1 + 5 * 4, SECONDS, f"{replicas} replicas")
                wait_for_progress()
        check_counts(client)


def test_replicas_are_spread_over_zones_and_the_last_node_of_a_zone_stays(tmp_path):
    limit = tmp_path / "limit"
    with Cluster(5, start=False, node_max_file=limit) as cluster:
        zones = dict(zip(range(1, 6), "aabbc"))
        for number, zone in zones.items():
            cluster[number].directives["zone"] = zone
        cluster.start_all()
        grow(cluster)
        for nodes in holders(cluster)[1:]:
            same(sorted(zones[number] for number in nodes), ["a", "b", "c"])
        assert b"last one of its zone" in cluster.client(1)("RAFT", "REMOVE", 5)
        limit.write_text("4\n")
        wait_for(lambda: all("node 5 is above" in cluster.raft(number)["placement_obstacle"]
                             for number in zones))
        same({5 in nodes for nodes in holders(cluster)}, {True})
        for number in zones:
            wait_for(lambda: cluster.members(number)[5]["role"] == b"voter")
        wait_for(lambda: admin("status", "--ready", "-u", url(cluster[5])).returncode == 0)
        limit.write_text("5\n")
        wait_until_placed(cluster)
        client = cluster.client(1)
        same([client("RAFT", "REMOVE", number) for number in (2, 3)], [b"OK"] * 2)
        assert b"fewer than 3 nodes" in client("RAFT", "REMOVE", 4)
        wait_for(lambda: set(cluster.members(1)) == {1, 4, 5}, SECONDS, "the removals")


def shrink(cluster, to, status, text):
    """Waits until one node has this answer, and the others have none."""
    def has_answers():
        answers = sorted((answer.status, answer.body) for answer in (
            get(cluster.http_port(number), f"/shrink?to={to}") for number in cluster.running()))
        return answers[0][0] == status and text in answers[0][1] and answers[1][0] == 503
    wait_for(has_answers, SECONDS, f"the status {status}")


def test_shrink_checks_a_removal_and_the_third_number_of_the_file_drains_a_member(tmp_path):
    limit = tmp_path / "limit"
    with WebCluster(4, node_max_file=limit) as cluster:
        for query in "", "?to=0", "?to=x", "?from=3":
            same(get(cluster.http_port(1), f"/shrink{query}").status, 400)
        shrink(cluster, 1, 200, b"safe")
        grow(cluster)
        shrink(cluster, 4, 200, b"safe")
        shrink(cluster, 3, 202, b"12 shards must still leave")
        shrink(cluster, 2, 409, b"without node 3, fewer than 3 nodes")
        cluster.kill(1)
        shrink(cluster, 3, 409, b"no other node can take a replica")
        cluster.start(1)
        limit.write_text("4 4 3\n")
        shrink(cluster, 3, 200, b"safe")
        same(holders(cluster), [{1, 2, 3, 4}] + [{1, 2, 3}] * 16)
        same(cluster.client(4)("MSET", *"a1b2c3"), b"OK")
        limit.write_text("4 4\n")
        shrink(cluster, 3, 202, b"12 shards must still leave")


def test_shrink_gives_up_the_last_node_of_a_zone_only_when_it_is_dead():
    with WebCluster(4, start=False) as cluster:
        for number, zone in enumerate("aabc", 1):
            cluster[number].directives["zone"] = zone
        cluster.start_all()
        grow(cluster)
        cluster.kill(4)
        wait_for_finding(cluster[1], "no-fault-tolerance", None)
        shrink(cluster, 3, 409, b"node 4 is the last one of its zone")
        same(cluster.on_leader("CONFIG", "SET", "node-dead-after", 1), b"OK")
        shrink(cluster, 3, 200, b"safe")


def test_a_dead_node_is_replaced_after_a_delay_and_a_node_with_a_new_disk_rejoins():
    with Cluster(4) as cluster:
        fill(cluster.client(1))
        grow(cluster)
        before = holders(cluster)
        cluster.kill(4)
        wait_for_finding(cluster[1], "no-fault-tolerance", None)
        check(cluster.client(1))
        same(holders(cluster), before)
        same(cluster.on_leader("CONFIG", "SET", "node-dead-after", 1), b"OK")
        wait_for(lambda: holders(cluster)[1:] == [{1, 2, 3}] * 16, SECONDS, "the replacement")
        cluster.start(4)
        cluster.kill(3)
        cluster.make(3, [1, 2, 3, 4]).start(wait=False)
        cluster.wait_for_answers(3)
        wait_for(lambda: len(shards_on_disk(cluster[3])) == 13, SECONDS, "the share of node 3")
        wait_until_placed(cluster)
        for number in (3, 4):
            check(cluster.client(number))


def test_a_hash_tag_that_fills_a_shard_is_reported():
    with Server(shard_size_max="1mb") as server:
        client = server.client()
        assert b"3 or 5" in client("RAFT", "GROW", 4)
        client.pipeline(*[("SET", f"{{tag}}{at}", os.urandom(10000)) for at in range(150)])
        same(client("RAFT", "GROW"), b"OK")
        wait_for_finding(server, "placement-blocked", None)
        assert "slot 8338 fills" in server.info("raft")["placement_obstacle"]
        same(client("DBSIZE"), 150)
    with Server(memory_only="yes") as server:
        assert isinstance(server.client()("RAFT", "GROW"), Error)


def test_no_acknowledged_write_is_lost_when_nodes_are_killed_while_the_cluster_grows():
    with Cluster(3, count=5) as cluster:
        fill(cluster.client(1))
        same(cluster.on_leader("RAFT", "GROW"), b"OK")
        acknowledged = {}

        def write_and_kill():
            number = random.choice(cluster.running())
            client = cluster.client(number)
            for _ in range(20):
                key = b"written:%d" % len(acknowledged)
                if client("SET", key, key) == b"OK":
                    acknowledged[key] = key
            cluster.restart(number)

        for number in (4, 5):
            write_and_kill()
            cluster.add(number, list(range(1, number)))
            for _ in range(4):
                write_and_kill()
        wait_until_placed(cluster)
        for number in cluster.running():
            cluster.kill(number)
        cluster.start_all()
        wait_until_placed(cluster)
        client = cluster.client(5)
        same(client("MGET", *acknowledged), list(acknowledged))
        client("DEL", *client("KEYS", "written:*"))
        check(client)
        for number, server in cluster.servers.items():
            own = {shard for shard, nodes in enumerate(holders(cluster)) if number in nodes}
            wait_for(lambda: shards_on_disk(server) == own, what="the deletions")


def restore_each_node(cluster, dest):
    """Returns the reports of the tool."""
    reports = []
    for number, server in cluster.servers.items():
        reports.append(admin_json("restore", dest, "--dir", server.data, "--node", number,
                                  "--cluster", cluster.listed(cluster.formed),
                                  *["--id", reports[0]["id"]] if reports else []))
        server.directives["shards"] = cluster.directives["shards"] = reports[0]["shards"]
    return reports


def test_a_backup_is_restored_on_several_nodes_of_which_none_has_all_data():
    with SqsCluster(4, paged_value_min="16kb") as old, SqsCluster(7, start=False) as new:
        dest, client = os.path.join(old.directory, "backup"), old.client(1)
        fill(client)
        grow(old)
        same(client("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+get"), b"OK")
        queue = old.sqs(1)("CreateQueue", QueueName="queue")["QueueUrl"]
        for at in range(3):
            old.sqs(1)("SendMessage", QueueUrl=queue, MessageBody=str(at))
        admin("backup", "-u", url(old[1]), dest, code=0)
        with Writing(lambda: [old.port(1)]) as writing:
            writing.wait_for_more(200)
        same(client("SADD", "paged", *range(10 ** 9, 10 ** 9 + 50000), "x"), 50001)
        admin("backup", "-u", url(old[1]), dest, code=0)

        reports = restore_each_node(new, dest)
        same(len({report["cluster"] for report in reports}), 1)
        for server in new.servers.values():
            same(len(shards_on_disk(server)) in (12, 13), True)
        new.start_all()
        for number in (2, 5, 7):  # Each replica serves in turn, and takes the writes of others.
            new.kill(number)
            same_data(old.client(2), new.client(1))
            same(new.client(3)("ONCE", "token", "INCR", "counted"), 1)
            found = new.sqs(1)("ReceiveMessage", QueueUrl=queue)["Messages"]
            same(len(found), 1)
            new.start(number)
        same(new.client(4)("AUTH", "reader", "secret"), b"OK")
        wait_until_placed(new)
        same({len(nodes) for nodes in holders(new)[1:]}, {3})
        with working([new.client(1), new.client(6)]) as wait_for_progress:
            remove(new, 4)
            wait_for_progress()


def test_the_restores_of_the_nodes_of_a_cluster_must_fit_each_other():
    with Server() as server, Cluster(4, start=False) as cluster:
        dest, listed = os.path.join(cluster.directory, "backup"), cluster.listed([1, 2, 3, 4])
        fill(server.client())
        admin("backup", "-u", url(server), dest, code=0)
        first = admin_json("restore", dest, "--dir", cluster[1].data, "--cluster", listed,
                           "--node", 1)["id"]
        mistyped = first[:20] + ("0" if first[20] != "0" else "1") + first[21:]
        server.client()("SET", "later", "v")
        admin("backup", "-u", url(server), dest, code=0)
        second = ("restore", dest, "--dir", cluster[2].data)
        for words, text in [
                (["--node", 2], "need each other"),
                (["--node", 2, "--cluster", listed], "--id is missing"),
                (["--node", 5, "--cluster", listed, "--id", first], "does not list"),
                (["--node", 1, "--cluster", cluster.listed([1, 2])], "at least three"),
                (["--node", 2, "--cluster", listed, "--id", first[1:]], "80 digits"),
                (["--node", 2, "--cluster", listed, "--id", mistyped], "does not fit"),
                (["--node", 2, "--cluster", cluster.listed([1, 2, 3]), "--id", first], "not fit"),
                (["--node", 2, "--cluster", listed, "--id", first, "--shards", 5], "not fit")]:
            assert text in admin(*second, *words, code=2).stderr
        assert not os.path.exists(cluster[2].data)
        for node in cluster.servers.values():
            node.directives["shards"] = 16
        cluster[1].start(wait=False)
        cluster[3].start(wait=False)  # Its restore was forgotten.
        wait_for(lambda: os.path.exists(os.path.join(cluster[3].data, "quoin.id")))
        cluster.kill(3)
        for number in (2, 3, 4):
            admin("restore", dest, "--dir", cluster[number].data, "--cluster", listed,
                  "--node", number, "--id", first, "--force", code=0)
        cluster.start_all()
        check(cluster.client(4))  # The id has the time, so no node has the later key.
        cluster.stop(2)
        assert "already restored" in admin(*second, "--node", 2, "--cluster", listed, "--id", first,
                                           "--force", code=2).stderr
        assert "rows are lost" not in cluster[2].log()


def test_a_node_that_has_missed_splits_is_not_reported_as_damaged():
    with Cluster(3) as cluster:
        fill(cluster.client(1))
        cluster.kill(3)
        same(cluster.on_leader("RAFT", "GROW"), b"OK")
        wait_for(lambda: int(cluster.raft(1)["shards"]) > 1, SECONDS, "a split")
        cluster.start(3)

        def is_healthy():
            status = admin("status", "-u", url(cluster[3]))
            assert "damaged" not in status.stdout, status.stdout
            return status.returncode == 0 and cluster.raft(3)["placement_state"] == "settled"
        wait_for(is_healthy, SECONDS)
        check(cluster.client(3))


def test_a_node_that_stops_while_a_former_shard_returns_has_lost_no_rows():
    def set_share(answer):
        same(cluster.client(4)("CONFIG", "SET", "holds-shards", answer), b"OK")

    with Cluster(4, has_links=True) as cluster:
        fill(cluster.client(1))
        grow(cluster)
        set_share("no")
        wait_for(lambda: shards_on_disk(cluster[4]) == {0}, SECONDS, "the deletions")
        wait_until_placed(cluster)
        for number in (1, 2, 3):  # The move cannot end without its snapshot.
            cluster.links.cut_channel(number, 4, BULK)
        set_share("yes")
        wait_for(lambda: any("rows=arriving" in line for line in cluster.raft(4).values()), SECONDS)
        fill(cluster.client(1))  # Meanwhile, the log of node 4 gets the entry that adds it.
        cluster.stop(4)
        admin("inspect", cluster[4].data, code=0)
        cluster.links.heal()
        cluster.start(4)
        wait_until_placed(cluster)
        check(cluster.client(4))
        assert "rows are lost" not in cluster[4].log()


def test_the_changes_of_a_shard_outlive_its_replicas_and_their_restarts():
    def write(prefix):
        same(set(cluster.client(1).pipeline(*[("SET", f"{prefix}{at}", 1) for at in range(300)])),
             {b"OK"})

    def give_away_shards(number):
        same(cluster.client(number)("CONFIG", "SET", "holds-shards", "no"), b"OK")
        wait_for(lambda: shards_on_disk(cluster[number]) == {0}, SECONDS, "the deletions")

    with Cluster(6) as cluster:
        position, _ = cluster.client(1)("CHANGES", "NOW")
        write("before")
        grow(cluster)
        for number in (1, 2, 3):
            give_away_shards(number)
        cluster.stop(3)
        admin("inspect", cluster[3].data, code=0)
        for number in (1, 2, 3):
            cluster.restart(number, hard=False)  # It gets a share again.
        wait_until_placed(cluster)
        write("after")
        same(cluster.client(1)("SET", "last", "v"), b"OK")
        for number in cluster.servers:
            same(len(read_changes(cluster.client(number), position, b"last")), 601)
            same(cluster.info(number, "persistence")["archive_gaps"], "0")
