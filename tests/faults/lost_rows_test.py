"""Rows that are gone or rotten while the promises are whole: found by a start, or by whoever reads
them while the node runs. A member gets them anew from the others, and says why.
"""

import os
import re
import shutil
import subprocess
import time

from admin import ADMIN
from cluster import Cluster
from data_files import files, is_refused, blob_files
from quoin import Server, same, wait_for
from resp import Error

COUNT = 2000


def shard_dir(server):
    return os.path.join(server.data, "shard-0000")


def current(server):
    return os.path.join(shard_dir(server), "CURRENT")


def generation(server):
    with open(current(server)) as file:
        return os.path.join(shard_dir(server), file.read().strip())


def overwrite(path, offset, content):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(content)


def fill(cluster, value):
    with cluster.client(cluster.leader(), timeout=30) as client:
        same(set(client.pipeline(*[("SET", f"k{number}", value) for number in range(COUNT)])),
             {b"OK"})
    cluster.wait_until_equal()


def mark_all(cluster):
    """Every node has flushed and marked what is applied now."""
    goal = {number: int(cluster.shard(number)["applied"]) for number in cluster.servers}
    for number in cluster.servers:
        with cluster.client(number) as client:
            same(client("RAFT", "SNAPSHOT"), b"OK")
    wait_for(lambda: all(int(cluster.shard(number)["mark"]) >= goal[number]
                         for number in cluster.servers), what="marks")


def values(text):
    return dict(part.split("=") for part in text.split(","))


# --- Found by a start ---------------------------------------------------------------------------

def unreadable_manifest(server):
    for name in os.listdir(generation(server)):
        if name.startswith("MANIFEST"):
            overwrite(os.path.join(generation(server), name), 0, b"garbage" * 10)


def name_nothing(server):
    with open(current(server), "w") as file:
        file.write("gen-00000077\n")


def cut_current(server):
    with open(current(server), "r+b") as file:
        file.truncate(5)


def comes_back(cluster, victim, reason):
    """Started over lost rows, it says why, has them again soon, and says how long it took."""
    server = cluster[victim]
    foretold = subprocess.run([ADMIN, "inspect", server.data], capture_output=True, text=True,
                              timeout=60)
    same(foretold.returncode, 1)
    verdict = foretold.stdout.splitlines()[-1]
    assert re.search(f"the rows of shard 0 are lost: .*{reason}.*; a start waits", verdict), verdict
    server.start(wait=False)
    cluster.wait_for_answers(victim)
    wait_for(lambda: cluster.info(victim, "raft")["cold_start"].startswith("reinstalled"),
             60, f"rows again after: {reason}")
    info = cluster.info(victim, "raft")
    told = values(info["cold_start_shard0"])
    same(told["start"], "reinstalled")
    assert reason in told["reason"] and reason in info["cold_start"], info
    assert float(told["reinstall_ms"]) > 0 and int(told["gap"]) > 0, told
    same(cluster.shard(victim)["rows"], "whole")
    assert re.search("Shard 0: recovery: rows are lost.*" + reason, server.log()), server.log()
    cluster.wait_until_equal()


def test_requests_for_all_shards_wait_while_no_node_can_lead_the_shard_of_the_users():
    """Only node 3 has the rows of shard 0, and it is down. The key is in shard 1."""
    with Cluster(3, shards=2, cluster_enabled="no", forward_timeout=500) as cluster:
        def get():
            with cluster.client(1, timeout=60) as client:
                return client("GET", "a")
        fill(cluster, "old")
        mark_all(cluster)
        for number in cluster.servers:
            cluster.kill(number)
        for number in (1, 2):
            shutil.rmtree(shard_dir(cluster[number]))
            cluster[number].start(wait=False)
        cluster.leader(shard=1)
        cluster.wait_for_answers(1)
        wait_for(lambda: b"finds no leader of shard 0" in get(), 60, "the error")
        cluster.start_all()
        wait_for(lambda: get() is None, 60, "an answer")


def test_each_loss_of_rows_is_repaired_and_logged():
    with Cluster(3) as cluster:
        fill(cluster, "old")
        mark_all(cluster)
        victim = cluster.followers(cluster.leader())[0]
        server = cluster[victim]
        cluster.kill(victim)
        kept = os.path.join(server.directory, "kept")
        shutil.copytree(generation(server), kept)
        cluster.restart(victim)
        fill(cluster, "new")
        mark_all(cluster)

        def take_back(_):
            shutil.rmtree(generation(server))
            shutil.copytree(kept, generation(server))

        losses = [
            (take_back, "behind the snapshot mark"),
            (lambda _: os.remove(current(server)), "CURRENT is missing although"),
            (name_nothing, "CURRENT names gen-00000077"),
            (cut_current, "CURRENT does not contain the name"),
            (lambda _: shutil.rmtree(generation(server)), "which does not exist"),
            (lambda _: shutil.rmtree(shard_dir(server)), "contains no rows"),
            (unreadable_manifest, "is damaged in its first changes"),
        ]
        for lose, reason in losses:
            cluster.kill(victim)
            lose(server)
            comes_back(cluster, victim, reason)
        cluster.restart(victim)  # and it is no loss any more
        assert "reinstalled" not in cluster.info(victim, "raft")["cold_start"]
        same(cluster.shard(victim)["rows"], "whole")


def test_rows_of_another_owner_are_refused_and_not_treated_as_lost():
    with Cluster(3) as cluster:
        fill(cluster, "own")
        mark_all(cluster)
        victim, other = cluster.followers(cluster.leader())
        server = cluster[victim]
        cluster.kill(victim)
        identity = os.path.join(server.data, "quoin.id")
        with open(identity) as file:
            own = file.read()
        shutil.copy(os.path.join(cluster[other].data, "quoin.id"), identity)
        is_refused(server, f"the data of node {other}")
        with open(identity, "w") as file:
            file.write(re.sub(r"^quoin-id \d+\n", "quoin-id 99\n", own))
        is_refused(server, "quoin.id")
        with open(identity, "w") as file:
            file.write(own)
        shutil.rmtree(shard_dir(server))
        with Server() as stranger:
            stranger.stop()
            shutil.copytree(shard_dir(stranger), shard_dir(server))
        is_refused(server, "belongs to shard 0 of cluster")


# --- Found while the node runs ------------------------------------------------------------------

def rot(paths, step=20000):
    """Two wrong bytes every so many, in the blocks of rows: the files can still be opened."""
    hurt = 0
    for path in paths:
        for offset in range(step, os.path.getsize(path) - step, step):
            overwrite(path, offset, b"\xa5\x5a")
            hurt += 1
    assert hurt > 0, "no table is large enough"


def fill_tables(client):
    for batch in range(40):
        same(set(client.pipeline(*[("SET", f"big{batch}:{number}", os.urandom(1000))
                                   for number in range(100)])), {b"OK"})


def test_a_member_with_damaged_rows_transfers_its_leadership_and_receives_a_snapshot():
    gets_rotten_rows_anew(lambda server: files(server, ".ldb"), "Corruption")


def test_a_member_with_damaged_large_values_receives_a_snapshot():
    gets_rotten_rows_anew(blob_files, "values-.*is damaged")


def gets_rotten_rows_anew(choose, reason):
    with Cluster(3, flush_bytes="256kb", flush_age_ms=300) as cluster:
        leader = cluster.leader()
        victim = cluster.followers(leader)[0]
        with cluster.client(leader, timeout=30) as client:
            fill_tables(client)
        cluster.wait_until_equal()
        mark_all(cluster)
        cluster.restart(victim)  # The start writes a table.
        cluster.kill(victim)
        rot(choose(cluster[victim]))
        cluster.restart(victim)
        cluster.wait_until_caught_up(victim)

        def leads():
            with cluster.client(cluster.leader()) as client:
                client("RAFT", "TRANSFER", 0, victim)
            with cluster.client(victim) as client:  # large values are read only for clients
                client.pipeline(*[("GET", f"big0:{number}") for number in range(100)])
            log = cluster[victim].log()
            return "rows are damaged" in log
        wait_for(leads, 30, "a look at the rows")
        wait_for(lambda: int(cluster.info(victim, "raft")["snapshots_received"]) > 0
                 and cluster.shard(victim)["rows"] == "whole", 60, "rows anew")
        log = cluster[victim].log()
        assert re.search("Shard 0: rows are damaged: .*gen-0.*" + reason, log), log
        assert "discarded the damaged rows" in log, log
        cluster.wait_until_equal()
        wait_for(lambda: cluster.claimed_leader() == victim or
                 leads() and cluster.claimed_leader() == victim, 30, "leadership, with good rows")
        with cluster.client(victim, timeout=30) as client:
            found = client.pipeline(*[("STRLEN", f"big{batch}:{number}")
                                      for batch in range(40) for number in range(100)])
        same(set(found), {1000})


def test_a_single_node_serves_readable_keys_and_fails_the_others_at_once():
    answers_what_can_be_read(lambda server: files(server, ".ldb"), "Corruption")


def test_on_a_single_node_one_damaged_large_value_is_one_error():
    same(answers_what_can_be_read(blob_files, "values-.*is damaged"), 1)


def answers_what_can_be_read(choose, reason):
    """Damages the middle of the largest file, and returns the number of keys with an error."""
    with Server(flush_bytes="256kb", flush_age_ms=3600000) as server:  # flushed when asked for
        with server.client(timeout=30) as client:
            fill_tables(client)
            same(client("RAFT", "SNAPSHOT"), b"OK")
            wait_for(lambda: int(server.info("persistence")["unflushed_bytes"]) == 0,
                     what="a flush")
        server.stop()
        paths = choose(server)
        largest = max(paths, key=os.path.getsize)
        overwrite(largest, os.path.getsize(largest) // 2, b"\xa5\x5a")
        server.start()
        began = time.monotonic()
        with server.client(timeout=30) as client:
            found = [client("GET", f"big{batch}:{number}")
                     for batch in range(40) for number in range(100)]
            same(server.info("persistence")["store_reopens"], "0")  # each would make others wait
            same(client("SET", "more", "1"), b"OK")
        print(f"{len(found)} reads took {time.monotonic() - began:.2f} s")
        bad = [reply for reply in found if isinstance(reply, Error)]
        assert 0 < len(bad) < 100, f"{len(bad)} errors"
        assert all(reply.startswith(b"IOERR") for reply in bad), bad[0]
        same({len(reply) for reply in found if not isinstance(reply, Error)}, {1000})
        same(values(server.info("raft")["shard0"])["rows"], "damaged")
        assert re.search(f"rows are damaged: .*gen-0.*{reason}.*no other node", server.log())
        return len(bad)
