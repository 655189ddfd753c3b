"""Several remaining nodes become a new cluster, and each directory stays where it is."""

import concurrent.futures
import pathlib
import random
import re
import shutil
import subprocess

import pytest

from admin import admin, admin_json, killed_at, url
from aws import retried
from cluster import BROKEN, Cluster
from data_files import is_refused
from growth import check, fill, grow, holders, shards_on_disk, wait_until_placed, working
from quoin import Server, same, shard_of, wait_for
from resp import Error
from sqs import SqsCluster


def join_inventories(cluster, numbers, name="all.inventory"):
    joint = pathlib.Path(cluster.directory, name)
    joint.write_bytes(b"".join(
        pathlib.Path(admin_json("recover", "--dir", cluster[number].data, "--inventory")
                     ["inventory"]).read_bytes() for number in numbers))
    return joint


def recover_each(cluster, numbers, joint):
    """Returns the report about the shards, on which all nodes must agree."""
    reports = [admin_json("recover", "--dir", cluster[number].data, "--with", joint, "--force")
               for number in numbers]
    for report in reports:
        same(report["incomplete_transactions"], [])
        same((report["cluster"], report["shards"]), (reports[0]["cluster"], reports[0]["shards"]))
    return reports[0]["shards"]


def kill_all(cluster):
    for number in cluster.running():
        cluster.kill(number)


def set_late_keys(client):
    late = [b"late:%d" % at for at in range(200)]
    same(client("MSET", *[word for key in late for word in (key, key)]), b"OK")
    return late


def test_the_remaining_nodes_of_a_grown_cluster_keep_their_shares_and_heal():
    with Cluster(6) as cluster:
        fill(cluster.client(1))
        grow(cluster)
        placed = holders(cluster)
        cluster.kill(1)  # Its copies miss the next writes.
        late = set_late_keys(cluster.client(2))
        lost = [min(next(nodes for nodes in placed[1:] if 1 in nodes) - {1})]
        lost += [number for number in range(2, 7)  # Each late key must keep a copy.
                 if number != lost[0] and {1, lost[0], number} not in placed][:1]
        cluster.kill(lost[0])
        for number in cluster.running():
            wait_for(lambda: "lost its majority" in cluster.raft(number)["placement_obstacle"])
            wait_for(lambda: admin("status", "--ready", "-u", url(cluster[number])).returncode == 0)
        kill_all(cluster)
        kept = sorted(set(cluster.servers) - set(lost))
        before = {number: shards_on_disk(cluster[number]) for number in kept}

        joint = join_inventories(cluster, kept)
        interrupted, step = ("recover", "--dir", cluster[1].data, "--with", joint, "--force"), 1
        while killed_at(step, *interrupted):
            step = 2 * step + 13
        shards = recover_each(cluster, kept[1:], joint)
        same([set(shard["nodes"]) for shard in shards], [nodes - set(lost) for nodes in placed])
        for number in kept:
            assert shards_on_disk(cluster[number]) == before[number] != set(range(len(shards)))

        cluster.start(*kept)
        wait_until_placed(cluster)
        same({len(nodes) for nodes in holders(cluster)[1:]}, {3})
        for number in kept:
            with cluster.client(number) as client:  # These reads use the own copies.
                client("READONLY")
                same(client.pipeline(*[("GET", key) for key in late]), late)
        cluster.client(1)("DEL", *late)
        with working([cluster.client(kept[-1])]) as wait_for_progress:
            cluster.add(lost[0], kept)
            wait_until_placed(cluster)
            wait_for_progress()
        cluster.client(1)("DEL", *cluster.client(1)("KEYS", "client*"))
        check(cluster.client(lost[0]))


@pytest.mark.parametrize("is_grown", [False, True])
def test_copies_that_no_log_can_complete_are_replaced_by_snapshots(is_grown):
    with Cluster(4, shards=2, log_tail=0, flush_age_ms=20) as cluster:
        if is_grown:
            grow(cluster)
        cluster.kill(4)
        fill(cluster.client(1))
        same(cluster.client(1)("ACL", "SETUSER", "ann", "on", ">word", "~*", "+get"), b"OK")
        for number in (1, 2, 3):
            cluster.restart(number, hard=False)
        cluster.stop()
        joint = join_inventories(cluster, [1, 2, 3, 4])
        assert "is too old" in admin("recover", "--dir", cluster[4].data, "--with", joint,
                                     code=3).stdout
        same(recover_each(cluster, [1, 2, 3, 4], joint)[0]["nodes"], [1, 2, 3])
        assert 0 not in shards_on_disk(cluster[4])
        cluster.start_all()
        if is_grown:
            wait_until_placed(cluster)
        wait_for(lambda: {len(nodes) for nodes in holders(cluster)[1:]} == {3 if is_grown else 4})
        wait_for(lambda: cluster.client(4)("AUTH", "ann", "word") == b"OK")
        cluster.kill(1)
        check(cluster.client(4))


def add_half_deleted_replicas(cluster, number, source):
    """The deletion of a replica begins with its file CURRENT."""
    lacked = shards_on_disk(cluster[source]) - shards_on_disk(cluster[number])
    assert lacked
    for name in (f"shard-{shard:04}" for shard in lacked):
        shutil.copytree(pathlib.Path(cluster[source].data, name),
                        pathlib.Path(cluster[number].data, name),
                        ignore=lambda path, _: ["CURRENT"] * path.endswith(name),
                        dirs_exist_ok=True)


@pytest.mark.soak
def test_transactions_queues_and_zones_outlast_two_recoveries_but_a_removal_does_not():
    """Each shard has two of its nodes in both recoveries. Node 2 has all shards."""
    accounts = [f"account:{at}" for at in range(30)]
    zones = dict(enumerate("abcca", 1))
    bulk = [b"bulk:%d" % at for at in range(30000)]

    def move_money(number):
        """Returns the number of acknowledged transactions."""
        count = 0
        try:
            with cluster.client(number) as client:
                while True:
                    source, target = random.sample(accounts, 2)
                    replies = client.pipeline(("MULTI",), ("DECR", source), ("INCR", target),
                                              ("INCR", f"done:{number}"), ("EXEC",))
                    if isinstance(replies[-1], Error):
                        return count
                    count += 1
        except BROKEN:
            return count

    def recover_and_start(*numbers):
        before = shards_on_disk(cluster[3])
        add_half_deleted_replicas(cluster, 3, source=2)
        recover_each(cluster, numbers, join_inventories(cluster, numbers))
        same(shards_on_disk(cluster[3]), before)
        cluster.start(*numbers)
        wait_until_placed(cluster)
        for nodes in holders(cluster)[1:]:
            same(sorted(zones[number] for number in nodes), ["a", "b", "c"])

    def check_transactions(client):
        same(sum(int(value or 0) for value in client("MGET", *accounts)), 0)
        for writer, run in runs.items():
            assert int(client("GET", f"done:{writer}")) - run.result() in (0, 1)

    def send(queue, body):
        retried(cluster.sqs(1), "SendMessage", QueueUrl=queue, MessageBody=body,
                MessageGroupId="group", MessageDeduplicationId=body)

    def consume(queue, body):
        message, = retried(cluster.sqs(3), "ReceiveMessage", QueueUrl=queue)["Messages"]
        same(message["Body"], body)
        retried(cluster.sqs(3), "DeleteMessage", QueueUrl=queue,
                ReceiptHandle=message["ReceiptHandle"])
    with SqsCluster(5, start=False, flush_age_ms=50) as cluster, \
            concurrent.futures.ThreadPoolExecutor(5) as pool:
        for number, zone in zones.items():
            cluster[number].directives["zone"] = zone
        cluster.start_all()
        same(cluster.client(1)("MSET", *[word for key in bulk for word in (key, key)]), b"OK")
        grow(cluster)
        queues = [cluster.sqs(1)("CreateQueue", QueueName=f"queue{at}.fifo",
                                 Attributes={"FifoQueue": "true"})["QueueUrl"] for at in range(6)]
        for queue in queues:
            send(queue, "first")
            send(queue, "second")
        runs = {number: pool.submit(move_money, number) for number in cluster.servers}
        try:
            wait_for(lambda: all(int(count or 0) > 30 for count in
                                 cluster.client(1)("MGET", *[f"done:{at}" for at in runs])), 60)
        finally:
            for number in runs:
                cluster.pause(number)
            kill_all(cluster)
        recover_and_start(1, 2, 3, 4)
        for number in (1, 2, 3, 4):
            cluster.kill(number)  # Each replica serves in turn.
            check_transactions(cluster.client(number % 4 + 1))
            cluster.start(number)
        wait_until_placed(cluster)
        cluster.kill(4)  # So the replicas of node 3 have no place to move to.
        wait_for(lambda: cluster.on_leader("RAFT", "REMOVE", 3) == b"OK")
        for queue in queues:
            consume(queue, "first")
            send(queue, "third")
        kill_all(cluster)

        recover_and_start(1, 2, 3)
        cluster.kill(2)
        client = cluster.client(3)
        check_transactions(client)
        same(client("MGET", *bulk), bulk)
        same(client("DBSIZE"), len(bulk) + len(runs) + client("EXISTS", *accounts))
        for queue in queues:
            send(queue, "first")  # The queue still detects this duplicate.
            consume(queue, "second")
            consume(queue, "third")
            assert not retried(cluster.sqs(3), "ReceiveMessage", QueueUrl=queue).get("Messages")


def test_one_node_of_a_grown_cluster_names_its_missing_slots_and_may_give_them_up():
    with Cluster(4) as cluster:
        fill(cluster.client(1))
        grow(cluster)
        keys = cluster.client(1)("KEYS", "*")
        cluster.stop()
        assert "--with adds" in admin("recover", "--dir", cluster[4].data, code=1).stderr
        partial = ("recover", "--dir", cluster[4].data, "--accept-missing")
        lost = re.findall(r"slots (\d+)-(\d+) are lost", admin(*partial, code=3).stdout)
        shards = admin_json(*partial, "--force")["shards"]
        same(len(lost), sum(shard["is_missing"] for shard in shards))
        kept = [key for key in keys
                if not any(int(first) <= shard_of(key, 16384) <= int(last) for first, last in lost)]
        assert 0 < len(kept) < len(keys)
        with Server(start=False, dir=cluster[4].data, node=4) as alone:
            client = alone.start().client()
            same(sorted(client("KEYS", "*")), sorted(kept))
            client("FLUSHALL")
            fill(client)
            same(client("EXISTS", *keys), len(keys) - (b"counted" in kept))


def test_inventories_that_do_not_fit_are_refused():
    def refuses(text, *words, number=1, code=1):
        assert text in admin("recover", "--dir", cluster[number].data, "--force", *words,
                             code=code).stderr

    def write(name, content):
        path = pathlib.Path(cluster.directory, name)
        path.write_bytes(content)
        return path
    with Cluster(3) as cluster, Cluster(1) as other:
        fill(cluster.client(1))
        cluster.stop()
        other.stop()
        outdated = join_inventories(cluster, [1, 2], "outdated")
        refuses("lacks the inventory of node 3", "--with", outdated, number=3)
        refuses("add --with")
        is_refused(cluster[1], "delete the file quoin.inventory")
        for number in (1, 2):
            pathlib.Path(cluster[number].data, "quoin.inventory").unlink()
        cluster.start_all()
        same(cluster.client(1)("DEL", "string:0"), 1)
        same(cluster.client(1)("SET", "string:0", "", "EX", 9000), b"OK")
        cluster.wait_until_stored()
        cluster.stop()
        refuses("has changed since its inventory", "--with", outdated)
        rows = pathlib.Path(cluster[2].data, "shard-0000")
        rows.rename(rows.with_name("away"))
        incomplete = join_inventories(cluster, [1, 2, 3], "incomplete")
        rows.with_name("away").rename(rows)
        refuses("has changed since its inventory", "--with", incomplete, number=2)
        joint = join_inventories(cluster, [1, 2, 3])
        content = joint.read_bytes()
        pathlib.Path(cluster[3].data, "quoin.inventory").write_bytes(content)
        refuses("two different inventories of node 1",
                "--with", write("both", content + outdated.read_bytes()))
        refuses("different clusters",
                "--with", write("foreign", content + join_inventories(other, [1]).read_bytes()))
        refuses("incomplete or damaged", "--with", write("short", content[:-1]))
        refuses("incomplete or damaged", "--with", write("flipped", content[:-1] + b"?"))
        refuses("not an inventory", "--with", write("empty", b""))
        refuses("Is a directory", "--with", cluster.directory, code=2)
        with subprocess.Popen(["cat", joint], stdout=subprocess.PIPE) as cat:
            admin("recover", "--dir", cluster[1].data, "--with", "/dev/stdin", stdin=cat.stdout,
                  code=3)
        refuses("only for a single node", "--with", joint, "--node", 7, code=2)

        step, begun = 0, pathlib.Path(cluster[1].data, "quoin.id.recovering")
        while not begun.exists():
            step += 1 + step // 4
            assert killed_at(step, "recover", "--dir", cluster[1].data, "--with", joint, "--force")
        refuses("repeat it with the same --with")
        refuses("repeat it with the same --with", "--with", incomplete)
        is_refused(cluster[1], "run it again")
        recover_each(cluster, [1, 2, 3], write("twice", content + content))
        cluster.start_all()
        check(cluster.client(3))
        same(cluster.client(3)("SET", "later", "v"), b"OK")
        kill_all(cluster)
        recover_each(cluster, [1, 2, 3], joint)  # This changes nothing.
        cluster.start_all()
        same(cluster.client(3)("GET", "later"), b"v")
        cluster.stop()
        pathlib.Path(cluster[2].data, "shard-0000", "CURRENT").unlink()
        second = join_inventories(cluster, [1, 2, 3], "second")
        refuses("earlier recovery", "--with", joint)
        assert "node 2: " in admin_json("recover", "--dir", cluster[1].data, "--with", second,
                                        "--force", code=3)["damage"]


def test_shards_split_again_after_a_recovery_that_has_lost_the_last_splits():
    def split(shard, count):
        wait_for(lambda: cluster.on_leader("RAFT", "SPLIT", shard) == b"OK")
        wait_for(lambda: cluster.raft(cluster.running()[0])["shards"] == str(count))
    with Cluster(3, shards=2) as cluster:
        fill(cluster.client(1))
        cluster.wait_until_equal()
        cluster.stop()
        old = pathlib.Path(cluster.directory, "old")
        shutil.copytree(cluster[1].data, old)
        cluster.start_all()
        split(1, 3)
        split(1, 4)
        wait_for(lambda: len({cluster.shard(number)["applied"] for number in (1, 2, 3)}) == 1)
        cluster.stop()
        for path in pathlib.Path(cluster[1].data).glob("shard-000[123]"):
            shutil.rmtree(path)
        shutil.copytree(old / "shard-0001", pathlib.Path(cluster[1].data, "shard-0001"))
        shutil.rmtree(pathlib.Path(cluster[1].data, "wal"))
        same(len(admin_json("recover", "--dir", cluster[1].data, "--force",
                            "--accept-damage")["shards"]), 2)
        cluster.start(1)
        split(1, 3)
        check(cluster.client(1))


def test_a_restore_replaces_a_directory_that_awaits_its_recovery():
    with Server() as server:
        fill(server.client())
        dest = pathlib.Path(server.directory, "backup")
        admin("backup", "-u", url(server), dest, code=0)
        server.stop()
        admin("recover", "--dir", server.data, "--inventory", code=0)
        admin("restore", dest, "--dir", server.data, "--force", code=0)
        check(server.start().client())


def test_each_holder_of_the_parent_clones_a_child_that_no_node_has():
    with Cluster(3) as cluster:
        client = cluster.client(1)
        fill(client)
        for number in cluster.servers:
            pathlib.Path(cluster[number].data, "shard-0001", "CURRENT.tmp").mkdir(parents=True)
        client.send("RAFT", "SPLIT", 0)
        wait_for(lambda: all("could not clone" in cluster[number].log() for number in (1, 2, 3)))
        kill_all(cluster)
        for number in cluster.servers:
            shutil.rmtree(pathlib.Path(cluster[number].data, "shard-0001"))
        shards = recover_each(cluster, [2, 3], join_inventories(cluster, [2, 3]))
        same([shard["nodes"] for shard in shards], [[2, 3], [2, 3]])
        cluster.split_count = 1
        cluster.start(2, 3)
        check(cluster.client(2))
        cluster.add(1, [2, 3])
        cluster.kill(2)
        check(cluster.client(1))
