"""RAFT SPLIT gives the upper slots of a shard to a new shard, while clients continue."""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import shutil
import subprocess

import pytest

from admin import ADMIN, admin, admin_json, killed_at, url, wait_until_covered
from all_types import Writing, same_data
from cluster import BROKEN, Cluster
from following import FakeMaster, full_sync
from growth import (SECONDS, check, check_counts, check_invalidations, fill, grow, read_changes,
                    working)
from links import BULK
from quoin import SLOTS, Server, die_with_parent, is_error, parse_info, same, shard_of, wait_for
from references import newest
from replica import catch_up, follow, wait_for_link
from resp import NULL_ARRAY, Error
from sqs import SqsCluster


def shard_count(client):
    return sum(name.startswith("shard") and name[5:].isdigit()
               for name in parse_info(client("INFO", "raft")))


def split(client, shard, *slot):
    count = shard_count(client)
    wait_for(lambda: client("RAFT", "SPLIT", shard, *slot) == b"OK", SECONDS, "the order")
    wait_for(lambda: shard_count(client) > count, SECONDS, "the child")


@pytest.mark.first
def test_a_single_node_keeps_its_keys_and_tokens_over_splits_and_restarts():
    with Server() as server:
        client = server.client()
        fill(client)
        for shard in (0, 0, 1):
            split(client, shard)
            check(client)
        server.kill()
        client = server.start().client()
        same(shard_count(client), 4)
        check(client)
        same(client("FLUSHALL"), b"OK")
        same((client("DBSIZE"), client("KEYS", "*")), (0, []))


def test_a_node_is_inspected_and_recovered_with_the_children_of_its_splits():
    with Cluster(3) as cluster:
        client = cluster.client(1)
        fill(client)
        for shard in (0, 0, 1):
            split(client, shard)
        check(client)
        cluster.split_count = 3
        cluster.wait_until_stored()
        for number in (1, 2, 3):
            cluster.kill(number)
        same(len(admin_json("inspect", cluster[2].data)["shards"]), 4)
        admin("recover", "--dir", cluster[2].data, "--force", code=0)
        with Server(start=False, dir=cluster[2].data) as alone:
            check(alone.start().client())
            split(alone.client(), 3)
            check(alone.client())


def test_a_recovery_clones_the_rows_for_a_child_that_has_none_even_if_it_is_killed():
    with Server() as server:
        client = server.client()
        fill(client)
        obstacle = pathlib.Path(server.data, "shard-0001")
        obstacle.mkdir()
        (obstacle / "CURRENT.tmp").mkdir()
        split(client, 0)
        wait_for(lambda: "could not clone" in server.log())
        same(client("SET", "bar", "after the split entry"), b"OK")  # slot 5061
        server.kill()
        shutil.rmtree(obstacle)
        assert admin_json("inspect", server.data)["is_consistent"]
        step = 1
        while killed_at(step, "recover", "--dir", server.data, "--force"):
            step += 2 + step // 16  # Each killed run leaves more files, and so more steps.
        client = server.start().client()
        same(client("GETDEL", "bar"), b"after the split entry")
        check(client)
        same(shard_count(client), 2)


def test_inspect_notices_the_lost_rows_of_a_child_before_its_parent_has_flushed_again():
    with Cluster(3, flush_age_ms=3_600_000) as cluster:
        client = cluster.client(1)
        fill(client)
        split(client, 0)
        wait_for(lambda: cluster.shard(1, 1)["rows"] == "whole")
        fill(client)
        cluster.kill(1)
        admin("inspect", cluster[1].data, code=0)
        shutil.rmtree(pathlib.Path(cluster[1].data, "shard-0001"))
        admin("inspect", cluster[1].data, code=1)


def test_all_nodes_have_the_same_changes_across_splits_also_after_a_crash():
    with Cluster(3) as cluster, concurrent.futures.ThreadPoolExecutor(1) as pool:
        client = cluster.client(1)
        position, _ = client("CHANGES", "NOW")
        live = pool.submit(read_changes, cluster.client(2), position, b"last")
        keys = [b"%d" % at for at in range(300)] + [b"last"]
        for at, key in enumerate(keys):
            same(client("SET", key, "v"), b"OK")
            if at % 100 == 50:
                split(client, at // 200)
        same([command[1] for _, _, command in live.result(SECONDS)], keys)
        cluster.split_count = 3
        cluster.wait_until_stored()
        cluster[3].directives["log-tail"] = 0  # Its reader gets the entries from the archive.
        cluster.restart(3)
        last = int(cluster.shard(3, 3)["last"])
        wait_for(lambda: cluster.client(3)("RAFT", "SNAPSHOT") == b"OK" and
                 int(cluster.shard(3, 3)["base"]) >= last, SECONDS, "the compaction of a child")
        for number in (1, 3):
            same(read_changes(cluster.client(number), position, b"last"), live.result())


def test_a_split_and_growth_need_a_login_and_the_permission():
    requests = [("RAFT", "SPLIT", 0), ("RAFT", "GROW")]
    with Cluster(3) as cluster:
        client = cluster.client(1)
        for user, rules in (("app", ["+@all", "-@admin"]), ("watcher", ["+raft|members"])):
            same(client("ACL", "SETUSER", user, "on", ">secret", "~*", *rules), b"OK")
        same(client("ACL", "SETUSER", "default", "resetpass", ">secret"), b"OK")
        same(client("AUTH", "secret"), b"OK")
        for number in cluster.servers:  # The followers would forward the requests.
            wait_for(lambda: cluster.client(number)("PING") != b"PONG", what="the password")
            other = cluster.client(number)
            same([other(*words).split()[0] for words in requests], [b"NOAUTH"] * 2)
            for user in ("app", "watcher"):
                same(other("AUTH", user, "secret"), b"OK")
                same([other(*words).split()[0] for words in requests], [b"NOPERM"] * 2)
        split(client, 0)
        same((shard_count(client), parse_info(client("INFO", "raft"))["placement_state"]),
             (2, "off"))


def test_a_split_that_cannot_be_done_is_refused():
    with Server() as server, Server(memory_only="yes") as cache:
        client = server.client()
        assert b"memory-only" in cache.client()("RAFT", "SPLIT", 0)
        for slot in (0, 16384, "x"):
            assert b"slot must be" in client("RAFT", "SPLIT", 0, slot)
        with FakeMaster(full_sync()) as master:
            same(client("REPLICAOF", "127.0.0.1", master.port), b"OK")
            assert b"import" in client("RAFT", "SPLIT", 0)
            same(client("REPLICAOF", "NO", "ONE"), b"OK")
        split(client, 0, 16383)
        assert b"only one slot" in client("RAFT", "SPLIT", 1)
        assert isinstance(client("RAFT", "SPLIT", 2), Error)


@pytest.mark.parametrize("nodes, order", [(1, "all"), (3, "all"), (3, "shard")])
def test_clients_of_all_nodes_notice_nothing_while_one_shard_becomes_six(nodes, order):
    with Cluster(nodes, pipeline_order=order) as cluster:
        numbers = list(cluster.running())
        control = cluster.client(numbers[-1])
        blocked = [cluster.client(numbers[at % nodes]) for at in range(12)]
        for at, client in enumerate(blocked):
            client.send("BLPOP", f"list:{at}", 0)
        with working([cluster.client(number) for number in numbers * 2]) as wait_for_progress:
            for shard in (0, 1, 0, 2, 3):
                wait_for_progress()
                split(control, shard)
            wait_for_progress()
        for at, client in enumerate(blocked):
            same(control("RPUSH", f"list:{at}", at), 1)
            same(client.read(), [b"list:%d" % at, b"%d" % at])
        check_counts(control)
        # The replicas of the children are clones.
        for log in (cluster[number].log() for number in numbers):
            assert "receiving a snapshot" not in log and "rows are damaged or lost" not in log, log


def test_one_shard_becomes_sixteen_with_queues_a_backup_a_replica_and_a_client_cache():
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(SqsCluster(3, paged_value_min="16kb"))
        redis = stack.enter_context(newest().server())
        dest = os.path.join(cluster.directory, "backup")
        client, sqs = cluster.client(1), cluster.sqs(2)
        same(client("ONCE", "token", "INCR", "counted"), 1)
        same(client("SADD", "paged", *range(10 ** 9, 10 ** 9 + 5000), "x"), 5001)
        queues = [sqs("CreateQueue", QueueName=f"queue{at}")["QueueUrl"] for at in range(4)]
        cache, cached = cluster.client(3), [b"cached:%d" % at for at in range(32)]
        cache.pipeline(("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("MGET", *cached))
        follow(redis, cluster.port(2))
        wait_for_link(redis)
        backup = stack.enter_context(subprocess.Popen(
            [ADMIN, "backup", "-u", url(cluster[3]), dest, "--follow", "--interval", "200ms"],
            stdout=subprocess.DEVNULL, preexec_fn=die_with_parent))
        stack.callback(backup.kill)
        with Writing(lambda: [cluster.port(number) for number in (1, 2, 3)]) as writing:
            for at, shard in enumerate(one for count in (1, 2, 4, 8) for one in range(count)):
                split(client, shard)
                sqs("SendMessage", QueueUrl=queues[at % 4], MessageBody=str(at))
                check_invalidations(cache, client, cached)
                writing.wait_for_more(30)
        same((shard_count(client), client("ONCE", "token", "INCR", "counted")), (16, 1))
        same(sorted(int(message["Body"]) for queue in queues for message in
                    sqs("ReceiveMessage", QueueUrl=queue, MaxNumberOfMessages=10)["Messages"]),
             list(range(15)))
        catch_up(client, redis.client())
        same_data(client, redis.client())
        info = cluster[2].info("stats")
        same((int(info["sync_full_rdb"]), int(info["sync_partial_ok"])), (1, 0))
        wait_until_covered(dest, backup)
        backup.terminate()
        same(backup.wait(), 0)
        admin("backup", "-u", url(cluster[1]), dest, code=0)
        with Server(start=False, shards=3) as restored:
            admin("restore", dest, "--dir", restored.data, "--shards", 3, code=0)
            same_data(client, restored.start().client())
            same(restored.client()("ONCE", "token", "INCR", "counted"), 1)


def test_a_watch_from_before_a_split_does_not_miss_a_write_of_the_child():
    with Cluster(3) as cluster:
        clients = [cluster.client(number) for number in (1, 2, 3)]
        for client in clients:
            same(client("WATCH", "foo"), b"OK")  # slot 12182
        split(cluster.client(1), 0)
        same(cluster.client(2)("SET", "foo", "changed"), b"OK")
        for client in clients:
            same(client.pipeline(("MULTI",), ("SET", "bar", 1), ("EXEC",))[-1], NULL_ARRAY)


@pytest.mark.parametrize("log_tail", ["64mb", 0], ids=["log", "snapshot"])
def test_a_node_that_has_missed_two_splits_catches_up_and_can_lead_the_children(log_tail):
    with Cluster(3, count=4, log_tail=log_tail) as cluster:
        client = cluster.client(1)
        fill(client)
        cluster.kill(3)
        for shard in (0, 1):
            split(client, shard)
        check(client)
        for number in (1, 2):
            same(cluster.client(number)("RAFT", "SNAPSHOT"), b"OK")
        cluster.start(3)
        cluster.add(4, [1, 2, 3])
        for shard, number in itertools.product(range(3), (3, 4)):
            cluster.transfer(number, shard)
            check(cluster.client(number))


def test_a_node_that_waits_for_a_snapshot_of_the_parent_serves_the_keys_of_the_child():
    with Cluster(3, has_links=True, log_tail=0) as cluster:
        cluster.transfer(1)
        cluster.kill(3)
        client = cluster.client(1)
        fill(client)
        last = int(cluster.shard(1)["last"])
        wait_for(lambda: client("RAFT", "SNAPSHOT") and int(cluster.shard(1)["base"]) >= last)
        for number in (1, 2):
            cluster.links.cut_channel(number, 3, BULK)
        cluster.start(3)
        lagging = cluster.client(3)
        same(lagging("SET", "before", "v"), b"OK")
        split(client, 0)
        same({lagging("SET", f"after:{at}", "v") for at in range(20)}, {b"OK"})
        assert int(cluster.shard(3)["applied"]) < last


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lru"])
@pytest.mark.parametrize("has_grown", [False, True])
def test_a_node_that_waits_for_the_snapshots_of_a_split_counts_each_key_once(has_grown, policy):
    """Node 3 leads shard 0, which has the empty key, and so checks maxdata for that key. The tag
    {a} is in the last shard."""
    def size_at(number, shard):
        return int(cluster.shard(number, shard)["data_size"])

    def counts_at(number):
        info = cluster.info(number)
        return info["data_size"], [info.get(f"db{at}", "").split(",")[:2] for at in (0, 1)]

    with Cluster(3, has_links=True, log_tail=0, maxdata="3mb", maxmemory_policy=policy,
                 balance_leaders="no", **({} if has_grown else {"shards": 2})) as cluster:
        if has_grown:
            grow(cluster)
        client, child = cluster.client(1), cluster.shard_count
        cluster.transfer(1, 0)  # After a later election, node 3 would need a snapshot of shard 0.
        client.pipeline(*[("SET", f"{{a}}{at}", "x" * 10_000) for at in range(200)])
        cluster.wait_until_stored()
        parent = max(range(child), key=lambda shard: size_at(1, shard))
        cluster.stop(3)  # It flushes, and so has these keys at its next start.
        same(client.pipeline(("SELECT", 1), ("SET", "{a}", "v", "EX", 1000), ("SELECT", 0)),
             [b"OK"] * 3)
        last = max(int(cluster.shard(number, parent)["last"]) for number in (1, 2))
        for number in (1, 2):
            wait_for(lambda: cluster.client(number)("RAFT", "SNAPSHOT")
                     and int(cluster.shard(number, parent)["base"]) >= last, SECONDS)
            cluster.links.cut_channel(number, 3, BULK)
        split(client, parent, shard_of("a", SLOTS))
        cluster.split_count += 1
        cluster.start(3)
        wait_for(lambda: shard_count(cluster.client(3)) > child and size_at(3, child), SECONDS)
        cluster.transfer(3, 0)
        same(client("SET", "", "in slot 0"), b"OK")
        same((client("DBSIZE"), client("GET", "")), (201, b"in slot 0"))
        wait_for(lambda: counts_at(3) == counts_at(1))
        same(counts_at(3)[1], [["keys=201", "expires=0"], ["keys=1", "expires=1"]])

        replies = [client("SET", "", "x" * 100_000 * at) for at in range(1, 21)]
        if policy == "noeviction":
            same(replies[0], b"OK")
            is_error(replies[-1], "OOM …")
        else:
            wait_for(lambda: int(cluster.info(1)["data_size"]) <= 3 << 20)
        assert int(cluster.shard(3, parent)["applied"]) < last


def test_a_leader_counts_the_new_data_of_a_shard_in_which_it_lags():
    with Cluster(3, shards=2, has_links=True, log_tail=0, maxdata="3mb",
                 balance_leaders="no") as cluster:
        client = cluster.client(1)
        for shard in (0, 1):
            cluster.transfer(1, shard)
        cluster.wait_until_stored()
        cluster.stop(3)
        client.pipeline(*[("SET", f"{{a}}{at}", "x" * 10_000) for at in range(400)])
        last = int(cluster.shard(1, 1)["last"])
        for number in (1, 2):
            wait_for(lambda: cluster.client(number)("RAFT", "SNAPSHOT")
                     and int(cluster.shard(number, 1)["base"]) >= last, SECONDS)
            cluster.links.cut_channel(number, 3, BULK)
        cluster.start(3)
        cluster.transfer(3, 0)
        wait_for(lambda: cluster.info(3)["data_size"] == cluster.info(1)["data_size"])
        is_error(client("SET", "", "in slot 0"), "OOM …")
        same(client("DEL", *[f"{{a}}{at}" for at in range(200)]), 200)
        wait_for(lambda: client("SET", "", "in slot 0") == b"OK")
        assert int(cluster.shard(3, 1)["applied"]) < last


@pytest.mark.parametrize("nodes", [1, 3])
def test_no_acknowledged_write_is_lost_when_nodes_are_killed_during_splits(nodes):
    def write_until_error(client):
        with contextlib.suppress(*BROKEN):
            while client("SET", f"written:{len(written)}", "v") == b"OK":
                written.append(f"written:{len(written)}")
    written = []
    with Cluster(nodes) as cluster, concurrent.futures.ThreadPoolExecutor(1) as pool:
        for count, line in enumerate(("splitting", "cloning the rows", "has cloned"), 1):
            before = sum(cluster[number].log().count(line) for number in cluster.running())
            writer = pool.submit(write_until_error, cluster.client(1))
            wait_for(lambda: cluster.client(1)("RAFT", "SPLIT", 0) == b"OK", SECONDS)
            while sum(cluster[number].log().count(line) for number in cluster.running()) == before:
                cluster.raise_if_died()
            for number in range(1, nodes + 1):
                cluster.kill(number)
            writer.result()
            cluster.start_all()
            client = cluster.client(1)
            wait_for(lambda: shard_count(client) == count + 1, SECONDS, "the child")
            same(client("EXISTS", "none", *written), len(written))
            check_counts(client)


def test_saves_continue_across_splits():
    with Server() as server, Server(start=False) as loaded, \
            concurrent.futures.ThreadPoolExecutor(1) as pool:
        client = server.client()
        fill(client)
        splits = pool.submit(lambda other=server.client(): [split(other, at) for at in range(4)])
        while not splits.done():
            same(client("SAVE"), b"OK")
        splits.result()
        os.makedirs(loaded.data)
        shutil.copy(os.path.join(server.data, "dump.rdb"), loaded.data)
        same_data(loaded.start().client(), client)


def test_a_script_that_reads_a_replica_during_the_first_split_finds_all_its_keys():
    """The script declares no keys. It is slow and often suspended, so its node learns of the new
    shard from the leader before the script ends."""
    script = """local n = 0
                for at = 0, ARGV[1] - 1 do
                    n = n + #redis.call('GET', at)
                    for spin = 1, 50000 do end
                end
                return n"""
    count, size = 500, 8000

    def read(client):
        same(client("READONLY"), b"OK")
        while not is_over:
            same(client("EVAL_RO", script, 0, count), count * size)
            rounds.append(client)

    with Cluster(3, shards=1, maxmemory="1mb", warm_keys="no") as cluster, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        client, is_over, rounds = cluster.client(cluster.leader()), False, []
        client.pipeline(*[("SET", at, "x" * size) for at in range(count)])
        cluster.wait_until_equal()
        readers = [pool.submit(read, cluster.client(node, timeout=SECONDS))
                   for node in cluster.servers]
        try:
            wait_for(lambda: len(set(rounds)) == 3 or any(one.done() for one in readers), SECONDS)
            same(cluster.on_leader("RAFT", "GROW"), b"OK")
            wait_for(lambda: all(int(cluster.raft(node)["shards"]) > 1 for node in cluster.servers),
                     SECONDS, "the first split")
        finally:
            is_over = True
        for reader in readers:
            reader.result()
