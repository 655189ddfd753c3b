"""What a server may hold for the keys that it has: figures of INFO, open files and files on disk.

    Bounds(server).check(keys)       # when nothing is under way, and nobody else is connected
    Bounds(server).check_rows()      # of a stopped server without keys, on disk
    Bounds(server).check_new_log()   # of a server that was restarted after check()

Nothing here is measured and then allowed for. Each figure is either exact, or its limit follows
from the number of keys and from limits that the sources state. The servers have log-tail 0 and
segments of SEGMENT bytes. What is under way at the first look may end: check() polls.
"""

import json
import os
import re
import subprocess

from admin import ADMIN
from data_files import examine_files
from quoin import parse_info, same, wait_for

SEGMENT = 1 << 20
DIRECTIVES = {"wal-segment-size": SEGMENT, "log-tail": 0}
# A log without entries has the current segment and the next one.
SEGMENTS_MAX = 2
# It keeps the files of a burst of writes as spare files for up to two minutes, but not over a
# restart (src/raft/wal/FORMAT.md; WAL_SPARES_MAX and WAL_SPARES_MIN). wal_test.c checks that
# they are deleted after that time.
SPARES_MAX = 64
SPARES_AFTER_START_MAX = 2
# What deleted keys leave in memory: the table of a database keeps the smallest size of each of its
# TABLE_PARTS parts, a header and seven slots, in each of the 16 databases of the default
# (src/data/keyspace/table.c). Any other remainder was counted wrongly.
PARTS_MAX = 512 * 16
PART_MEMORY = 8 + 7 * 8
# By kind, of a shard without keys (src/fsm/store/FORMAT.md): identity, applied index, databases,
# members and the number of SCRIPT FLUSH commands. A generation that was received has one more:
# where it began.
ROWS_WITHOUT_KEYS = {"M": 5}
COUNT_ROWS_MAX = 16  # Each database that has had keys may have its counts.
FIRST_GENERATION = "gen-00000001"
ZERO = """filters_incomplete unflushed_bytes unflushed_changes row_buffer_memory sweeps_pending
lazyfree_pending_objects blocked_clients blocked_requests watching_clients total_blocking_keys
clients_in_timeout_table snapshots_sending snapshots_receiving joining store_read_errors
flush_errors""".split()
PATIENCE = 60


class Bounds:
    def __init__(self, server):
        self.server = server

    def check(self, keys):
        """keys: how many there are in all databases."""
        excess = ["not looked"]

        def is_within():
            excess[:] = self.excess(keys)
            return not excess
        try:
            wait_for(is_within, PATIENCE)
        except AssertionError:
            raise AssertionError(f"a server with {keys} keys has {', '.join(excess)}") from None

    def excess(self, keys):
        """What is not as it must be, in words."""
        with self.server.client() as client:
            same(client("RAFT", "SNAPSHOT"), b"OK")  # begins a flush, for the next look
            info = parse_info(client("INFO", "everything"))
            wrong = [f"{name} {info[name]}" for name in ZERO if info[name] != "0"]
            wrong += self.keys_in_memory(info, keys) + self.log_on_disk(info)
            return wrong + self.descriptors(info) + self.generations()

    @staticmethod
    def keys_in_memory(info, keys):
        wrong = []
        if int(info["filter_keys"]) != keys:
            wrong.append(f"filters of {info['filter_keys']} keys")
        memory = int(info["hot_memory"])
        if keys == 0 and (memory % PART_MEMORY != 0 or memory > PARTS_MAX * PART_MEMORY):
            wrong.append(f"hot_memory {memory}")
        if keys == 0 and info["data_size"] != "0":
            wrong.append(f"data_size {info['data_size']}")
        return wrong

    def log_on_disk(self, info):
        """All rows are flushed, so no entry is needed any more."""
        shard = dict(part.split("=", 1) for part in info["shard0"].split(","))
        wrong = [f"{name} {shard[name]} of {shard['last']} entries" for name in
                 ("commit", "applied", "mark", "base") if shard[name] != shard["last"]]
        sizes = examine_files(os.path.getsize, f"{self.server.data}/wal/*")
        total = sum(sizes.values())
        spares = sum(size for path, size in sizes.items() if path.endswith(".spare"))
        if (total - spares > SEGMENTS_MAX * SEGMENT or spares > SPARES_MAX * SEGMENT
                or total != int(info["wal_size"])):
            files = {os.path.basename(path): size for path, size in sorted(sizes.items())}
            wrong.append(f"wal_size {info['wal_size']} and the log files {files}")
        return wrong

    def descriptors(self, info):
        """Each file once, none that was deleted; sockets: what listens, clients, links."""
        targets = examine_files(os.readlink, f"/proc/{self.server.pid}/fd/*").values()
        files = [target for target in targets if target.startswith(self.server.data)]
        wrong = [f"{target} open" for target in files if target.endswith(" (deleted)")]
        wrong += [f"{target} open twice" for target in set(files) if files.count(target) > 1]
        links = [int(linked) for name, line in info.items() if re.fullmatch(r"link\d+", name)
                 for linked in re.findall(r"linked=(\d+)", line)]
        sockets = sum(target.startswith("socket:") for target in targets)
        listening = 2 * (1 + bool(links))  # for each port one of IPv4 and one of IPv6
        if info["connected_clients"] != "1" or sockets > listening + 1 + sum(links):
            wrong.append(f"{info['connected_clients']} clients and {sockets} sockets")
        return wrong

    def generations(self):
        """One of each shard: the current one."""
        folder = os.path.join(self.server.data, "shard-0000")
        with open(os.path.join(folder, "CURRENT")) as file:
            current = file.read().strip()
        found = sorted(os.listdir(folder))
        return [] if found == ["CURRENT", current] else [f"{found} on disk"]

    def check_new_log(self):
        """Of a server that passed check(), was restarted, and has had no writes since."""
        with self.server.client() as client:
            size = int(parse_info(client("INFO", "persistence"))["wal_size"])
        assert size <= (SEGMENTS_MAX + SPARES_AFTER_START_MAX) * SEGMENT, \
            f"a restarted server without keys has wal_size {size}"

    def check_rows(self, origins=0):
        """Of a server that was stopped after check(0). origins: how many nodes its cluster has ever
        had. Their last receipts are deleted only after ten idle seconds, and a removed node leaves
        a tombstone. Each takes one row, and so does their list (src/base/codec/receipts.h)."""
        report = json.loads(subprocess.run([ADMIN, "inspect", "--json", self.server.data],
                                           timeout=60,
                                           capture_output=True, text=True, check=False).stdout)
        assert report["is_consistent"], report["verdict"]
        for generation in report["shards"][0]["generations"]:
            rows = {kind: count for kind, count in generation["rows"].items() if count}
            rows["M"] -= generation["name"] != FIRST_GENERATION
            assert rows.pop("S", 0) <= (origins + 1 if origins else 0), generation["rows"]
            # Each node may have stored some values of its configuration file.
            rows["M"] -= max(0, min(rows["M"] - ROWS_WITHOUT_KEYS["M"], origins))
            assert rows.pop("N", 0) <= COUNT_ROWS_MAX, generation["rows"]
            same(rows, ROWS_WITHOUT_KEYS)
