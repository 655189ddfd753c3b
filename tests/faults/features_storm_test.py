"""The workloads of all storms in one cluster, with little memory and a small disk for each node:
commands of Redis, JSON, filters, transactions over shards, queues, tables and objects. Meanwhile
nodes fail, shards split, the cluster grows, its keys rotate, and backups go to S3.

Each workload checks its replies, its data at the end, and each restored backup. A seed determines
the directives, and --directive replaces one of them. With memory-only=yes, the features that this
mode refuses are left out: queues, tables, objects, splits, RAFT GROW and backups.
"""

import contextlib
import functools
import random
import urllib.parse

import pytest

from aws import AwsCluster
from aws_storm import Balancer, sdk_behind_balancer
from bank import Bank
from cluster import Cluster
from growth import wait_until_placed
from options import OPTIONS
from quoin import same
from small_disk import MIB, SmallDisk
from storm import (PATIENCE, Together, a_leader, cut_off, freeze, kill, kill_briefly, nemesis,
                   split, stop, transfer)
from storms import queues
from storms.objects import Objects
from storms.operations import MasterKeys, Vault, inspect
from storms.steppers import MODULE_STEPS, STEPS, steppers
from storms.stock import Stock
from storms.tables import Tables

pytestmark = [pytest.mark.soak, pytest.mark.often, pytest.mark.namespaces("mount")]

NODES_MAX, SHARDS_MAX = 4, 24
DISK_SIZE = 640 * MIB
PAUSE_MIN = 0.3  # About a hundred clients share one processor.
# The clients accept no refusal. Only replaced objects, which are then deleted, come near maxdata.
FIXED = {"forward-timeout": 30_000, "disk-reserve": "16mb", "archive-max-size": "64mb",
         "wal-segment-size": "4mb", "maxdata": "256mb"}
DRAWN = {"memory-only": ["no", "no", "no", "yes"],
         "shards": [1, 2, 4],
         "maxmemory": ["2mb", "8mb", "16mb"],
         "io-threads": [1, 1, 3],
         "log-tail": [0, "64kb", "4mb"],
         "flush-bytes": ["64kb", "256mb"],
         "paged-value-min": [0, 1, "4kb"],
         "page-max-elements": [4, 64],
         "warm-keys": ["yes", "no"]}


def draw_directives(**given):
    draw = random.Random(OPTIONS.seed)
    return FIXED | {name: draw.choice(values) for name, values in DRAWN.items()} | \
        dict(pair.split("=", 1) for pair in OPTIONS.directives) | given


def a_leader_of_any_shard(cluster, draw):
    """A growing cluster splits its shards by itself."""
    cluster.split_count += int(cluster.raft(1)["shards"]) - cluster.shard_count
    return a_leader(cluster, draw)


class Storm(contextlib.ExitStack):
    """The cluster with its workloads. The methods that take (cluster, node, draw) are faults."""

    def prepare(self, directives, is_encrypted):
        print(*(f"{name}={value}" for name, value in directives.items()), f"{is_encrypted=}")
        self.is_durable = directives["memory-only"] == "no"
        self.disks = {node: self.enter_context(SmallDisk(DISK_SIZE))
                      for node in range(1, NODES_MAX + 1)}
        self.cluster = cluster = self.enter_context((AwsCluster if self.is_durable else Cluster)(
            3, count=NODES_MAX, start=False, has_links=True, **directives))
        self.keys = MasterKeys(cluster.directory) if is_encrypted else None
        if self.keys:
            cluster.directives["encryption-key-file"] = self.keys.path
        for node in cluster.formed:
            cluster.make(node, cluster.formed, directory=self.disks[node].root)
        cluster.start_all()
        cluster.wait_for_leaders()
        self.has_grown = False
        self.vault = self.enter_context(contextlib.closing(Vault())) if self.is_durable else None
        self.workload = Together(steppers(cluster, STEPS | MODULE_STEPS), Bank(cluster),
                                 Stock(cluster), *(self.make_services() if self.is_durable else ()))
        for worker in self.workload.workers:
            worker.pause = worker.pause and max(4 * worker.pause, PAUSE_MIN)

    def make_services(self):
        def sdk(service, count):
            program = ("/usr/bin/python3", "aws_calls.py", service)
            return self.enter_context(sdk_behind_balancer(self.cluster, program, count))[1]

        producers, consumers = ((*names, queues.BACKLOG)
                                for names in (queues.PRODUCERS, queues.CONSUMERS))
        self.tables = Tables(sdk("dynamodb", Tables.CLIENTS))
        balancer = self.enter_context(contextlib.closing(Balancer(self.cluster)))
        return [self.tables, Objects(urllib.parse.urlsplit(balancer.endpoint).port, rarity=5),
                queues.Queues(self.cluster, sdk("sqs", len(producers + consumers)), producers,
                              consumers)]

    def run(self, faults, rounds):
        with self.workload:
            nemesis(self.cluster, self.workload, faults, rounds, a_leader_of_any_shard)
            if self.is_durable:
                self.back_up(self.cluster, 1, random)
        if self.has_grown:
            wait_until_placed(self.cluster, PATIENCE)
        if self.keys:
            self.keys.check(self.cluster)
        self.cluster.stop()
        for server in self.cluster.servers.values() if self.is_durable else ():
            inspect(server, *(["--encryption-key-file", self.keys.path] if self.keys else []))
        print(f"{self.cluster.shard_count} shards, "
              f"{sum(worker.steps for worker in self.workload.workers)} steps")

    # --- Faults ---

    def faults(self):
        faults = [kill, kill_briefly, stop, freeze, cut_off, transfer, self.grow_and_freeze]
        if self.keys:
            faults.append(self.rotate_and_kill)
        if not self.is_durable:
            return [self.with_refill(fault) for fault in faults]
        return faults + [self.split_and_kill, self.fill_disk, self.back_up, self.all_at_once]

    def with_refill(self, fault):
        """A cache may forget everything if a further node fails before this one is filled."""
        @functools.wraps(fault)
        def run(cluster, node, draw):
            fault(cluster, node, draw)
            self.workload.wait_for(lambda: not any("refilling" in str(cluster.raft(one))
                                                   for one in cluster.servers), "the refill")
        return run

    def grow_and_freeze(self, cluster, node, draw):
        """Shards continue to split and to move during the next faults."""
        if self.is_durable and not self.has_grown:
            same(cluster.on_leader("RAFT", "GROW"), b"OK")
            self.has_grown = True
        if (new := len(cluster.servers) + 1) <= NODES_MAX:
            cluster.add(new, list(cluster.servers), PATIENCE, directory=self.disks[new].root)
        freeze(cluster, node, draw)

    def split_and_kill(self, cluster, node, draw):
        if cluster.shard_count < SHARDS_MAX:
            split(cluster, node, draw)
        kill_briefly(cluster, node, draw)

    def rotate_and_kill(self, cluster, node, draw):
        self.keys.rotate(cluster)
        kill_briefly(cluster, node, draw)

    def fill_disk(self, _cluster, node, _draw):
        self.disks[node].take(leave=0)
        self.workload.wait_for_steps(3)
        self.disks[node].give_back()

    def back_up(self, cluster, node, draw):
        """It continues the previous backup, unless a shard has split since then."""
        with self.checked_backup(draw):
            self.vault.back_up(cluster, node)

    def all_at_once(self, cluster, node, draw):
        """A leader dies during a transaction of DynamoDB, a split, a rotation and a backup."""
        source = draw.choice(list(cluster.servers))
        with self.checked_backup(draw), \
                self.vault.during_base(cluster, source, self.workload) as continue_backup:
            if self.keys:
                self.keys.rotate(cluster)
            if cluster.shard_count < SHARDS_MAX:
                split(cluster, node, draw)
            continue_backup()
            self.workload.wait_for(lambda: any(one.is_waiting() for one in self.tables.payers),
                                   "a transaction")
            draw.choice([kill, kill_briefly])(cluster, node, draw)

    @contextlib.contextmanager
    def checked_backup(self, draw):
        before = self.workload.progress()
        yield
        after = self.workload.progress()
        with self.workload.resting(), \
                self.vault.restored(draw.choice([1, 3]), maxmemory="8mb") as server:
            self.workload.check_copy(server, before, after)


def test_no_feature_loses_or_doubles_a_write_beside_all_others():
    with Storm() as storm:
        storm.prepare(draw_directives(), is_encrypted=random.random() < 0.75)
        faults = storm.faults()
        storm.run(random.sample(faults, len(faults)), len(faults) + 6 * OPTIONS.soak)


@pytest.mark.sanitizers("asan")
def test_a_backup_to_s3_is_whole_after_a_split_a_rotation_and_the_death_of_a_leader():
    with Storm() as storm:
        storm.prepare(draw_directives(**{"memory-only": "no"}), is_encrypted=True)
        faults = [storm.all_at_once, storm.grow_and_freeze, storm.all_at_once]
        storm.run(faults, len(faults) if OPTIONS.soak else 1)
