"""This release beside the real program of the previous one."""

import itertools

import pytest

import previous
import releases
from cluster import Cluster, shard_line
from observing import wait_for_finding
from quoin import E, Server, StartFailed, ask, flush, program, same, wait_for
from resp import NULL_ARRAY, Error
from rolling import SECONDS_MAX, Load, Roamer, wait_for_upgrade, wait_until_caught_up
from sentinels import SentinelCluster

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]


OLD, NEW = "old", "new"
OLD_VERSION, NEW_VERSION = map(releases.version_of, releases.names()[-2:])
# The previous release may have the same formats, if only the last number differs.
needs_other_formats = pytest.mark.skipif(OLD_VERSION == NEW_VERSION, reason="the same formats")
TAGS = ("{b}", "{c}", "{d}", "{a}")  # of the shards 0 to 3 of four


def program_of(release):
    return previous.build() if release == OLD else program("quoin")


def form(*programs, count=None, **directives):
    nodes = Cluster(len(programs), count, start=False, **directives)
    for number, release in enumerate(programs, 1):
        use(nodes[number], release)
    nodes.start(*nodes.formed)
    nodes.wait_for_leaders()
    return nodes


def use(server, release):
    server.program = program_of(release)
    return server


def fill(server):
    with server.client() as client:
        for state in releases.known_to(OLD_VERSION + ".0", releases.FLUSHED + releases.LOGGED):
            client.pipeline(*state.writes)


def check(*servers):
    for server in servers:
        with server.client() as client:
            releases.check(client, OLD_VERSION + ".0")


def lead(nodes, number, shard=0):
    nodes.transfer(number, shard)
    nodes.leader(shard)


def expect_refusal(server):
    """The old program does not start with the directory, and changes nothing."""
    before = releases.read_files(server.data)
    try:
        use(server, OLD).start()
        raise AssertionError("the old program has started")
    except StartFailed as failure:
        assert "quoin.id" in failure.output and "newer" in failure.output, failure.output
    after = releases.read_files(server.data)
    same([path for path in before.keys() | after.keys()
          if path != "LOCK" and before.get(path) != after.get(path)], [])


def upgrade_go_back_and_upgrade(order, **directives):
    first, second, last = order
    with form(OLD, OLD, OLD, **directives) as nodes:
        fill(nodes[1])
        with Load(nodes, workers=6, rounds=100) as load:
            for number, release in ((first, NEW), (second, NEW), (first, OLD), (second, OLD),
                                    (second, NEW), (first, NEW)):
                load.restart(number, program_of(release))
                check(nodes[number])
            if OLD_VERSION != NEW_VERSION:
                wait_for_upgrade([nodes[first], nodes[second]], OLD_VERSION, "old-node", last)
                wait_for_finding(nodes[first], "mixed-versions", last)
            load.restart(last, program_of(NEW))
            wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
            load.restart(first)
        check(*nodes.servers.values())
        for number in order:
            same(nodes.raft(number)["links_frames_refused"], "0")


def test_a_cluster_is_upgraded_under_load_and_goes_back_halfway():
    upgrade_go_back_and_upgrade((1, 2, 3))


def test_the_same_works_with_several_shards():
    upgrade_go_back_and_upgrade((3, 2, 1), shards=4, flush_bytes="64kb", log_tail="16kb")


def test_each_release_installs_the_snapshots_of_the_other():
    for sender, receiver in ((OLD, NEW), (NEW, OLD)):
        with form(sender, sender, receiver, log_tail=0) as nodes:
            same(nodes[3].stop(), 0)
            fill(nodes[1])
            missed = int(shard_line(nodes.raft(nodes.leader()))["applied"])

            def has_compacted(number):
                with nodes[number].client() as client:
                    client("SET", "a", 1)
                    flush(client)
                return int(shard_line(nodes.raft(number))["base"]) > missed

            wait_for(lambda: has_compacted(1) and has_compacted(2), 120, "compacted logs")
            nodes[3].start()
            wait_for(lambda: nodes[3].info()["snapshots_received"] != "0", 120, "a snapshot")
            wait_until_caught_up(nodes, 3)
            lead(nodes, 3)
            check(nodes[3])


@needs_other_formats
def test_a_held_cluster_goes_back_after_all_nodes_were_upgraded():
    with form(OLD, OLD, OLD) as nodes:
        fill(nodes[1])
        with Load(nodes) as load:
            load.restart(2, program_of(NEW))
            with nodes[2].client() as client:  # The leader has the old program.
                same(client("CONFIG", "SET", "cluster-version-max", OLD_VERSION), b"OK")
            for release in (NEW, OLD, NEW):
                for number in nodes.formed:
                    load.restart(number, program_of(release))
                if release == NEW:
                    wait_for_upgrade(nodes.servers.values(), OLD_VERSION, "held")
            same(nodes.on_leader("CONFIG", "SET", "cluster-version-max", "newest"), b"OK")
            wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
            load.wait_for_steps()
        check(*nodes.servers.values())


def test_sentinel_names_a_master_beside_a_node_with_the_old_program():
    with SentinelCluster(3, start=False) as nodes:
        del use(nodes[2], OLD).directives["sentinel-port"]
        nodes.start(*nodes.formed)
        master = nodes.master([1, 3])
        same(len(nodes.flags(1, "SENTINELS")), 1)
        same(nodes[master].stop(), 0)
        nodes.master([4 - master])
        same(nodes.raft(2)["links_frames_refused"], "0")


def test_each_release_uses_the_queues_and_pages_of_the_other():
    elements = [b"%0100d" % number for number in range(20_000)]
    for writer, reader in ((1, 2), (2, 1)):
        with form(NEW, OLD, NEW, maxmemory="1mb") as nodes, \
                nodes[3].client(timeout=SECONDS_MAX, protocol=3) as client:
            lead(nodes, writer)
            for at in range(0, len(elements), 2000):
                client("RPUSH", "large", *elements[at:at + 2000])
            for request in (("CreateQueue", "jobs"), ("SendMessage", "jobs", "MessageBody", "m")):
                assert not isinstance(client("SQS", *request), Error), request
            wait_for(lambda: nodes[writer].info()["page_index_builds"] != "0", SECONDS_MAX,
                     "the conversion")
            nodes[reader].restart()
            wait_until_caught_up(nodes, reader)
            lead(nodes, reader)
            same(client("LINDEX", "large", 12_345), elements[12_345])
            message, = dict(client("SQS", "ReceiveMessage", "jobs"))[b"Messages"]
            same(dict(message)[b"Body"], b"m")


# --- What cluster version 0.4 changes ---

class Spanner(Roamer):
    """Increments a key in each shard with one script. Until the version has risen, the script is
    refused, and then has no effect."""

    SCRIPT = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1"
    commits = 0
    may_be_refused = True

    def play_round(self, count):
        keys = [f"{tag}{self.number}" for tag in TAGS]
        may_be_refused = self.may_be_refused
        reply, *values = self.send(("ONCE", f"{self.key}{count}", "EVAL", self.SCRIPT, 4, *keys),
                                   *[("INCRBY", key, 0) for key in keys])
        assert reply == 1 or (may_be_refused and reply.startswith(b"CROSSSLOT")), reply
        self.commits += reply == 1
        same(values, [self.commits] * len(keys))

    def check(self):
        assert 0 < self.commits < self.steps, (self.commits, self.steps)


class Flusher(Roamer):
    """FLUSHALL visits one shard after the other before the version rises, and is a transaction
    afterwards. It must delete all earlier writes, and no later one."""

    def play_round(self, count):
        if count > 1:
            same([self.ask("GET", tag) for tag in TAGS], [b"%d" % (count - 1)] * len(TAGS))
        replies = self.send(("FLUSHALL",), *[("SET", tag, count, "NX") for tag in TAGS[::-1]])
        same(replies, [b"OK"] * (1 + len(TAGS)))
        self.close()  # The next node may have another version.

    def check(self):
        same(self.ask("MGET", *TAGS), [b"%d" % self.steps] * len(TAGS))


class Counter(Roamer):
    """Uses only nodes that keep running, and no ONCE. So its node must find out what a lost leader
    has executed: from its log before the version rises, and from receipts afterwards."""

    def accepts_home(self, number):
        return number != 3

    def play_round(self, count):
        requests = [("INCR", f"{tag}{self.number}") for tag in TAGS for _ in range(2)]
        same(self.send(*requests), [2 * count - 1, 2 * count] * len(TAGS))

    def check(self):
        same(self.ask("MGET", *[f"{tag}{self.number}" for tag in TAGS]),
             [b"%d" % (2 * self.steps)] * len(TAGS))


def raise_version_during_transfers(nodes):
    """Starts node 3, which is stopped, with the new program."""
    def has_risen():
        shard, number = next(moves)
        with nodes[nodes.leader(shard)].client() as client:
            client("RAFT", "TRANSFER", shard, number)
        return all(nodes.raft(number)["cluster_version"] == NEW_VERSION for number in nodes.formed)
    moves = zip(itertools.cycle(range(len(TAGS))), itertools.cycle(nodes.formed))
    use(nodes[3], NEW).start()
    wait_for(has_risen, SECONDS_MAX, "the new version")


def upgrade_four_shards(nodes, load):
    for number, release in ((1, NEW), (2, NEW), (1, OLD), (1, NEW)):
        load.restart(number, program_of(release))
    same(nodes[3].stop(), 0)
    raise_version_during_transfers(nodes)
    load.wait_for_steps()


def form_four_shards(*programs):
    return form(*programs, shards=len(TAGS), forward_timeout=SECONDS_MAX * 1000)


@needs_other_formats
def test_transactions_over_shards_are_refused_or_atomic_while_the_version_rises():
    with form_four_shards(OLD, OLD, OLD) as nodes, Load(nodes, kind=Spanner) as load:
        upgrade_four_shards(nodes, load)
        for worker in load.workers:
            worker.may_be_refused = False
        for number in nodes.formed:
            load.restart(number)


@needs_other_formats
def test_flushall_deletes_no_later_write_while_the_version_rises():
    with form_four_shards(OLD, OLD, OLD) as nodes, Load(nodes, workers=1, kind=Flusher) as load:
        upgrade_four_shards(nodes, load)
        load.restart(1)


@needs_other_formats
def test_forwarded_writes_take_effect_once_while_the_version_rises():
    def kill_leader():
        for shard in (0, 3):
            lead(nodes, 3, shard)
        load.wait_for_steps()
        nodes[3].kill()
        load.wait_for_steps()
    with form_four_shards(NEW, NEW, OLD) as nodes, Load(nodes, workers=4, kind=Counter) as load:
        kill_leader()
        raise_version_during_transfers(nodes)
        kill_leader()


@needs_other_formats
def test_a_cluster_that_began_with_the_old_program_gets_no_key_groups():
    """With the default groups of a new cluster, these keys would have one slot."""
    keys = [f"bull:mail:{number}" for number in range(20)]
    with form_four_shards(NEW, OLD, NEW) as nodes:
        with nodes[1].client(timeout=SECONDS_MAX) as client:
            same(client.pipeline(*[("SET", key, key) for key in keys]), [b"OK"] * len(keys))
            ask(client, ("MGET", *keys), E("CROSSSLOT …"))
        use(nodes[2], NEW).restart()
        wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
        for number in nodes.formed:
            with nodes[number].restart().client(timeout=SECONDS_MAX) as client:
                same(client("MGET", *keys), [key.encode() for key in keys])
            wait_until_caught_up(nodes, number)


def find_who_notices_a_brief_key(nodes, follower):
    """Returns whether a cache and a WATCH notice a key that one log entry creates and deletes."""
    with nodes[follower].client(timeout=SECONDS_MAX, protocol=3) as cache, \
            nodes[follower].client(timeout=SECONDS_MAX) as watcher:
        ask(cache, "CLIENT TRACKING ON BCAST", "OK")
        ask(watcher, "READONLY", "OK")
        wait_for(lambda: watcher("WATCH", "brief") == b"OK", SECONDS_MAX, "a WATCH")
        script = "redis.call('SET', KEYS[1], 1) return redis.call('DEL', KEYS[1])"
        same(nodes.on_leader("EVAL", script, 1, "brief"), 1)
        same(nodes.on_leader("SET", "end", 1), b"OK")
        names = []
        while b"end" not in names:
            names += cache.read()[1] or []
        reply = watcher.pipeline(("MULTI",), ("GET", "brief"), ("EXEC",))[-1]
        assert reply in (NULL_ARRAY, [None]), reply
        return b"brief" in names, reply == NULL_ARRAY


@needs_other_formats
def test_a_key_that_one_entry_creates_and_deletes_is_noticed_only_under_a_new_leader():
    def find_without_an_election(leader, follower):
        lead(nodes, leader)
        nodes.wait_for_leaders()
        before = shard_line(nodes.raft(follower))
        same(nodes.on_leader("SET", "end", 0), b"OK")
        nodes.wait_until_equal()
        found = find_who_notices_a_brief_key(nodes, follower)
        has_stayed = shard_line(nodes.raft(follower))["term"] == before["term"]
        return found if has_stayed and before["leader"] == str(leader) else None

    with form(NEW, OLD, NEW, cluster_enabled="yes") as nodes:
        for leader, follower, expected in ((2, 3, (False, False)), (1, 3, (True, True)),
                                           (1, 2, (True, False))):
            same(wait_for(lambda: find_without_an_election(leader, follower), SECONDS_MAX,
                          "a term without an election"), expected)
        use(nodes[3], OLD).restart(hard=True)  # It replays these entries.
        wait_until_caught_up(nodes, 3)
        lead(nodes, 3)
        same(nodes.on_leader("KEYS", "*"), [b"end"])


# --- Going back ---

@needs_other_formats
def test_the_old_program_is_refused_after_the_upgrade():
    with form(NEW, OLD, NEW) as nodes:
        wait_for_upgrade([nodes[1], nodes[3]], OLD_VERSION, "old-node", 2)
        same(nodes.members(1)[2]["version"], OLD_VERSION.encode())
        fill(nodes[2])
        use(nodes[2], NEW).restart()
        wait_for_upgrade(nodes.servers.values(), NEW_VERSION, "complete")
        nodes[2].kill()
        expect_refusal(nodes[2])
        use(nodes.make(2, nodes.formed), OLD).start(wait=False)  # with an empty directory
        for server in (nodes[1], nodes[2]):
            wait_for(lambda: "different versions" in server.log(), 60, "a refusal")
        nodes[2].kill()
        use(nodes[2], NEW).start()
        nodes.wait_for_role(2, b"voter", 60)
        wait_until_caught_up(nodes, 2)
        wait_for_upgrade([nodes[2]], NEW_VERSION, "complete")
        check(nodes[2])


@needs_other_formats
def test_no_stored_user_names_a_command_that_the_old_program_lacks():
    with use(Server(start=False), OLD).start() as old, old.client() as old_client, \
            Server(cluster_version_max=OLD_VERSION) as new, new.client() as client:
        known = set(old_client("COMMAND", "LIST"))
        for name in client("COMMAND", "LIST"):
            reply = client("ACL", "SETUSER", "u", "reset", "+@all", b"-" + name)
            assert reply == b"OK" if name in known else b"cluster_version" in reply, (name, reply)


@needs_other_formats
def test_a_single_node_goes_back_only_if_it_was_held():
    with use(Server(start=False), OLD).start() as server:
        fill(server)
        server.directives["cluster-version-max"] = OLD_VERSION
        wait_for_upgrade([use(server, NEW).restart()], OLD_VERSION, "held")
        del server.directives["cluster-version-max"]
        check(use(server, OLD).restart(hard=True))
        wait_for_upgrade([use(server, NEW).restart()], NEW_VERSION, "complete")
        server.kill()
        expect_refusal(server)
        check(use(server, NEW).start())
