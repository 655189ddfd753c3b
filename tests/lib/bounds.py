"""What a server may hold for the keys that it has: figures of INFO, open files and files on disk.

    Bounds(server).check(keys)       # when nothing is under way, and nobody else is connected
    Bounds(server).check_rows()      # of a stopped server without keys, on disk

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
# The current segment, the next one, and WAL_SPARES_MAX spare files.
SEGMENTS_MAX = 4
# What deleted keys leave in memory: the table of a database keeps the smallest size of each of its
# TABLE_PARTS parts, a header and seven slots, in each of HOT_DATABASES databases
# (src/keyspace/table.c). Any other remainder was counted wrongly.
PARTS_MAX = 512 * 16
PART_MEMORY = 8 + 7 * 8
# By kind, of a shard without keys (src/store/FORMAT.md): identity, applied index, databases,
# members and the number of SCRIPT FLUSH commands; the counts of 16 databases. A generation that was
# received has one more: where it began.
ROWS_WITHOUT_KEYS = {"M": 5, "N": 16}
FIRST_GENERATION = "gen-00000001"
ZERO = """filters_incomplete unflushed_bytes unflushed_changes row_buffer_memory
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

    @staticmethod
    def log_on_disk(info):
        """All rows are flushed, so no entry is needed any more."""
        shard = dict(part.split("=", 1) for part in info["shard0"].split(","))
        wrong = [f"{name} {shard[name]} of {shard['last']} entries" for name in
                 ("commit", "applied", "mark", "base") if shard[name] != shard["last"]]
        if int(info["wal_size"]) > SEGMENTS_MAX * SEGMENT:
            wrong.append(f"wal_size {info['wal_size']}")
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

    def check_rows(self):
        """Of a stopped server that had no keys."""
        report = json.loads(subprocess.run([ADMIN, "inspect", "--json", self.server.data],
                                           timeout=60,
                                           capture_output=True, text=True, check=False).stdout)
        assert report["is_consistent"], report["verdict"]
        for generation in report["shards"][0]["generations"]:
            rows = {kind: count for kind, count in generation["rows"].items() if count}
            rows["M"] -= generation["name"] != FIRST_GENERATION
            same(rows, ROWS_WITHOUT_KEYS)
