"""The web page, in Debian's Chromium. All tests share one browser, and most share one cluster.

Each tab also checks that the page logs no error and requests nothing from other origins.
"""

import collections
import contextlib
import http.server
import itertools
import json
import os
import threading

import pytest

from admin import admin, url
from browser import SECONDS, Browser
from certificates import Certificates
from following import FakeMaster, full_sync, string_item
from observing import observe
from quoin import builds_cluster, same, shared, wait_for
from resp import Error
from web import WebCluster, WebServer, post, wait_until_ready

pytestmark = pytest.mark.modes(shards="soak")

VIEWS = ["overview", "nodes", "charts", "events", "hot", "commands", "clients", "keys", "console",
         "queues", "tables", "buckets"]
HOSTILE = "<img/src=x/onerror=window.harmed=1><b>&amp;\"'"
SHARDS = 4
VIEWER_RULES = ["+observe", "+info", "+slowlog|get", "+client|list"]  # as in conf/guide/web.md

# Records the requests and the pending timers of the page, and shortens its pauses.
SPY = """
window.spy = { bodies: [], open: 0, timers: new Set(), speed: 8 };
const [realFetch, realSet, realClear] = [fetch, setTimeout, clearTimeout];
window.fetch = (url, options) => {
  spy.bodies.push(new TextDecoder().decode(options.body).replace(/[*$]\\d+\\r\\n/g, "")
    .replaceAll("\\r\\n", " "));
  spy.open++;
  return realFetch(url, options).finally(() => spy.open--);
};
window.setTimeout = (action, ms) => {
  const timer = realSet(() => { spy.timers.delete(timer); action(); }, ms / spy.speed);
  spy.timers.add(timer);
  return timer;
};
window.clearTimeout = (timer) => { spy.timers.delete(timer); realClear(timer); };
"""


@shared
def browser():
    return Browser()


@shared
def cluster():
    """The last test kills its nodes. With cluster-enabled yes, the page has the harder task."""
    return WebCluster(3, shards=SHARDS, slowlog_log_slower_than=0, cluster_enabled="yes")


def open_tab(origin, view="overview", **how):
    return browser().tab(f"{origin}/#/{view}", script=SPY, **how)


def cluster_tab(view="overview", **how):
    return open_tab(cluster().url(2), view, **how)


def panel(title):
    return f"section[aria-label='{title}']"


def go(tab, view):
    tab.click(f"nav a[href='#/{view}']")
    tab.wait("find('nav [aria-current]').hash === given[0] && !find('.note', 'Loading')",
             f"#/{view}")


def wait_for_rounds(tab, count, command="OBSERVE HEALTH"):
    """Waits until the page has sent the command this many more times."""
    tab.run("spy.bodies.length = 0")
    tab.wait("spy.bodies.filter((body) => body.includes(given[0])).length >= given[1]",
             command, count)


def execute(client, *commands):
    for reply in client.pipeline(*commands):
        assert not isinstance(reply, Error), reply


def count_blocked(server):
    return int(server.info("clients")["blocked_clients"])


def log_in(tab, user, password):
    tab.fill("#login [name=user]", user)
    tab.fill("#login [name=password]", password, "Enter")


def enter(tab, line):
    """Executes a line in the console, and returns the reply."""
    count = len(tab.texts(".log .reply"))
    tab.fill(".console input", line, "Enter")
    return tab.wait("all('.log .reply')[given[0]]?.textContent", count)


def open_key(tab, name):
    tab.click(".keys a", name)
    tab.wait("find('.detail h2')?.textContent === given[0] && !find('.detail .note', 'Loading')",
             name)


def all_pages(tab, selector):
    """The texts of the matching elements on each page of the open value."""
    pages = [tab.texts(selector)]
    while tab.texts(".pager button:last-child[aria-disabled=false]"):
        tab.click(".pager button", "Next")
        tab.wait_for_text(".pager", f"Page {len(pages) + 1}")
        pages.append(tab.texts(selector))
    return pages


def search(tab, pattern):
    tab.fill(".toolbar input", pattern, "Enter")
    return all_found_keys(tab)


def all_found_keys(tab):
    while not tab.wait("!find('.note', 'Searching') && find('.head', 'Keys').textContent") \
            .count(" found"):
        tab.click("button", "Find more")
    return sorted(tab.texts(".keys .data"))


def rows(tab, title):
    return tab.run("all(given[0]).map((row) => [...row.cells].map((cell) => cell.textContent))",
                   f"{panel(title)} tbody tr")


def begin_edit(tab, button, *texts):
    """Opens a dialog by the first button with this text, and fills its fields."""
    tab.click(".detail .edits button" if " " in button else ".detail .actions button", button)
    tab.wait("Boolean(find('.editor .primary'))")
    for text, field in zip(texts, tab.run("all('.editor .field > *')")):
        tab.run("given[0].focus(); given[0].select()", field)
        tab.type(text)


def save(tab, *refusal):
    tab.click(".editor .primary")
    if refusal:
        tab.wait_for_text(".editor .message", *refusal)
    else:
        tab.wait("!document.querySelector('.editor, [inert]')")


def edit(tab, button, *texts):
    begin_edit(tab, button, *texts)
    save(tab)


# --- The cluster ---

def test_commands_are_added_over_the_nodes_and_sorted_by_time():
    builds_cluster()

    def call(number, count):
        post(cluster().http_port(number), b"GETBIT a 0\r\nGETBIT b x\r\n" * count)

    def expect(*calls_and_failures):
        wait_for(lambda: [(row[3], row[6]) for row in rows(tab, "Commands by time")
                          if row[0] == "GETBIT"] == list(calls_and_failures), SECONDS, "the row")

    for number in (1, 2, 3):
        call(number, number)
    with cluster_tab("commands") as tab:
        expect(("12", "6"))
        shares = [float(row[2].split()[0]) for row in rows(tab, "Commands by time")]
        assert shares == sorted(shares, reverse=True) and 98 < sum(shares) < 102, shares
        tab.choose("Show", "3")
        expect(("6", "3"))
        tab.choose("Period", "now")
        expect()
        call(3, 2)
        expect(("4", "2"))
        post(cluster().http_port(3), b"CONFIG RESETSTAT")
        call(3, 1)
        expect(("2", "1"))


def test_a_follower_shows_queues_and_their_messages_as_text_without_receiving_them():
    builds_cluster()
    nodes = cluster()
    follower = next(number for number in nodes.running() if number != nodes.leader(0))
    with nodes[follower].client() as r, open_tab(nodes.url(follower), "queues") as tab:
        execute(r, ("SQS", "CreateQueue", "jobs"),
                *[("SQS", "SendMessage", "jobs", "MessageBody", f"{number} {HOSTILE}",
                   "MessageAttributes", "note", "String", HOSTILE, "") for number in range(21)],
                ("SQS", "ReceiveMessage", "jobs", "VisibilityTimeout", 3600))
        wait_for(lambda: tab.texts(f"{panel('Queues')} td")[:4] == ["jobs", "20", "1", "0"],
                 SECONDS)
        tab.click(f"{panel('Queues')} a", "jobs")
        tab.wait_for_text(panel("Messages"), "In flight", "Messages 1 to 20", f"19 {HOSTILE}")
        tab.click(f"{panel('Messages')} button", "Next")
        tab.wait_for_text(panel("Messages"), "Messages 21 to 21", f"20 {HOSTILE}")
        same(tab.run("all('main img, main b').length"), 0)
        same(r("SQS", "DescribeQueues")[1][0][2:6], [b"Visible", 20, b"InFlight", 1])


def test_a_follower_lists_tables_and_shows_their_items_as_text():
    builds_cluster()
    nodes = cluster()
    follower = next(number for number in nodes.running() if number != nodes.leader(0))
    table = {"TableName": "orders", "BillingMode": "PAY_PER_REQUEST",
             "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
             "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "N"}]}
    items = [{"id": {"N": str(number)}, "note": {"L": [{"S": HOSTILE}]}} for number in range(21)]
    with nodes[follower].client() as r, open_tab(nodes.url(follower), "tables") as tab:
        execute(r, ("DYNAMO", "CreateTable", json.dumps(table)),
                *[("DYNAMO", "PutItem", "", json.dumps({"TableName": "orders", "Item": item}))
                  for item in items])
        wait_for(lambda: tab.texts(f"{panel('Tables')} td")[:2] == ["orders", "id (N)"], SECONDS)
        tab.click(f"{panel('Tables')} a", "orders")
        tab.wait_for_text(panel("Items"), "Items 1 to 20", HOSTILE[:30])
        tab.click(f"{panel('Items')} button", "Next")
        tab.wait_for_text(panel("Items"), "Items 21 to 21")
        tab.click(f"{panel('Items')} button", "Previous")
        tab.wait_for_text(panel("Items"), "Items 1 to 20")
        same(tab.run("all('main img, main b').length"), 0)


def test_a_follower_lists_buckets_and_shows_their_objects_in_folders():
    builds_cluster()
    nodes = cluster()
    follower = next(number for number in nodes.running() if number != nodes.leader(0))
    keys = [HOSTILE.replace("/", " "), *(f"logs/{number:02}" for number in range(51))]
    empty_record = bytes(63)
    with nodes[follower].client() as r, open_tab(nodes.url(follower), "buckets") as tab:
        execute(r, ("S3", "CREATEBUCKET", "files", "", ""),
                *[("S3", "PUTOBJECT", f"files/{key}", empty_record, "", "", bytes(16), 0, "abc")
                  for key in keys])
        wait_for(lambda: tab.texts(f"{panel('Buckets')} td")[:1] == ["files"], SECONDS)
        tab.click(f"{panel('Buckets')} a", "files")
        tab.wait_for_text(panel("Objects"), keys[0], "3 B")
        same(tab.run("all('main img, main b').length"), 0)
        tab.click(f"{panel('Objects')} td a", "logs/")
        tab.wait_for_text(panel("Objects"), "files/logs/", "49")
        tab.click(f"{panel('Objects')} button", "Next")
        wait_for(lambda: tab.texts(f"{panel('Objects')} td:first-child") == ["50"], SECONDS)


def test_a_follower_shows_all_nodes_shards_and_elections():
    builds_cluster()
    nodes = cluster()
    follower = next(number for number in nodes.running() if number != nodes.leader(0))
    with open_tab(nodes.url(follower)) as tab:
        tab.wait_for_text(".verdict", "3 of 3 nodes up", "4 of 4 shards with a leader", "no backup")
        tab.wait_for_text("#place", f"seen from node {follower}")
        go(tab, "nodes")
        for number in nodes.running():
            tab.wait_for_text(f"{panel('Nodes')} tr", nodes.address(number), "Up", "voter", "MiB")
        for shard in range(SHARDS):
            row = f"{panel('Shards')} tbody tr:nth-child({shard + 1}) .replica"
            wait_for(lambda: [text.split()[0] for text in tab.texts(row)] == [
                "Leader" if number == nodes.leader(shard) else "Follows" for number in (1, 2, 3)],
                SECONDS, f"the replicas of shard {shard}")
        same(nodes.ask_leader("ACL", "DELUSER", "<b>ü</b>"), 0)
        go(tab, "events")
        tab.fill("input[type=search]", "leader")
        cells = ".stack > :first-child tbody td"
        tab.wait(f"new Set(all('{cells}:nth-child(2)').map((td) => td.textContent)).size === 3")
        assert all("leader" in text.lower() for text in tab.texts(f"{cells}:last-child"))
        wait_for(lambda: "ACL DELUSER <b>ü</b>" in tab.texts(".stack > :last-child td"), SECONDS,
                 "the audit log")


def test_clients_and_slow_commands_of_all_nodes_are_listed():
    builds_cluster()
    with contextlib.ExitStack() as stack, cluster_tab("clients") as tab:
        clients = [stack.enter_context(cluster()[number].client()) for number in (1, 2, 3)]
        for number, client in enumerate(clients, 1):
            execute(client, ("CLIENT", "SETNAME", f"worker-{number}{HOSTILE}"))
        tab.fill("input[type=search]", "worker-")
        tab.wait("all('tbody tr').length === 3")
        tab.click("th button", "Name")
        cells = [text for node in "321" for text in (node, f"worker-{node}{HOSTILE}")]
        wait_for(lambda: tab.texts("tbody :is(td:first-child, .wide)") == cells, SECONDS,
                 "the sorted clients")
        go(tab, "commands")
        execute(clients[2], ("ECHO", HOSTILE.encode() + b"\xff"))
        tab.wait_for_text("tbody tr", 'ECHO "<img/src=x', "\\xff", "worker-3")
        assert tab.run("!window.harmed && !document.querySelector('main img, main b')")


def test_the_key_browser_and_the_console_reach_all_shards():
    builds_cluster()
    names = sorted(f"spread:{number}" for number in range(250))
    cluster().execute(("FLUSHALL",), *[("SET", name, f"value of {name}") for name in names])
    with cluster_tab("keys") as tab:
        same(search(tab, "spread:*"), names)
        for name in names[-6:]:
            open_key(tab, name)
            same(tab.texts(".value"), [f"value of {name}"])
        edit(tab, "Change TTL", "7 d")
        tab.wait_for_text(".keys a[aria-current]", " d ")
        tab.choose("View", ":")
        tab.wait_for_text(".tree", "All 250 keys")
        go(tab, "console")
        same(enter(tab, "KEYS spread:*").count("spread:"), len(names))
        for name in names[:6]:
            same(enter(tab, f"GET {name}"), f'"value of {name}"')
        same([enter(tab, line) for line in ("DBSIZE", "FLUSHALL", "DBSIZE")],
             ["(integer) 250", "OK", "(integer) 0"])


def test_hot_keys_big_keys_and_the_heat_map_show_the_load():
    builds_cluster()
    nodes = cluster()
    hot = "{a}" + HOSTILE  # in slot 15495
    nodes.execute(("SET", hot, "1"), ("RPUSH", "biggest", *["x" * 100] * 3000))
    nodes.wait_until_equal()  # The search for big keys reads the rows of the node of the page.
    with cluster_tab("hot") as tab:
        def shows_the_load():
            nodes.execute(*[("GET", hot)] * 300, ("LLEN", "biggest"))
            wait_for_rounds(tab, 1)
            return tab.texts(f"{panel('Hot keys')} a")[:1] == [hot] and \
                "slots 15488–15615" in "".join(tab.texts(".readout"))
        wait_for(shows_the_load, SECONDS, "the hot key and its slots")
        tab.wait_for_text(f"{panel('Big keys')} tbody tr:first-child", "biggest", "list", "3,000")
        tab.wait_for_text(panel("Conflicts"), "No request over several shards has had a conflict")
        tab.run("find('.area').focus()")
        tab.press("ArrowUp")
        tab.wait_for_text(".readout", "Slots ", "accesses/s")
        tab.click(f"{panel('Hot keys')} a", hot)
        tab.wait_for_text(".detail", hot, "string", "1 byte")
        assert tab.run("!window.harmed && !document.querySelector('main img, main b')")


def test_conflicts_show_their_keys_with_the_sum_of_all_nodes():
    """Each script holds its first key while it counts, and then needs that of the other one."""
    script = "redis.call('INCR', KEYS[1]) for i = 1, 1e6 do end return redis.call('INCR', ARGV[1])"
    keys = {"{a}" + HOSTILE: 15495, "b": 3300}

    def count_conflicts():
        counts = collections.Counter()
        for number in (1, 2, 3):
            for row in observe(nodes[number], "CONFLICTS")["keys"]:
                counts[row["key"]] += row["conflicts"]
        return counts

    def has_conflicts_at_both_keys():
        for client, pair in zip(clients, itertools.permutations(keys)):
            client.send("EVAL", script, 1, *pair)
        assert not any(isinstance(client.read(), Error) for client in clients)
        clients.reverse()
        return all(count_conflicts()[key] > 1 for key in keys)

    def shows_the_counts():
        cells = tab.texts(f"{panel('Conflicts')} tbody td")
        rows = [(key, int(slot), int(count)) for key, slot, count in zip(*[iter(cells)] * 3)]
        same([row[2] for row in rows], sorted((row[2] for row in rows), reverse=True))
        counts = count_conflicts()
        return rows and sorted(rows) == sorted((key, keys[key], counts[key]) for key in counts)
    with WebCluster(3, shards=SHARDS) as nodes, nodes[1].client() as one, \
            nodes[3].client() as other:
        clients = [one, other]
        wait_for(lambda: one("MGET", *keys) == [None, None], SECONDS, "the leaders")
        with open_tab(nodes.url(2), "hot") as tab:
            wait_for(has_conflicts_at_both_keys, 120, "conflicts at both keys")
            wait_for(shows_the_counts, SECONDS, "the rows")
            assert tab.run("!window.harmed && !document.querySelector('main img, main b')")


def test_charts_show_the_cluster_and_each_node():
    builds_cluster()
    memory = f"{panel('Memory')} .legend"
    with cluster_tab("charts") as tab:
        tab.wait_for_text(memory, "Used", "MiB")
        tab.wait("all('.plot:has(canvas) .dygraph-axis-label-y', 'MiB').length > 0")
        tab.wait("all('.plot:has(canvas)').length === 17")

        def shows_commits():
            cluster().execute(("INCR", "committed"))
            wait_for_rounds(tab, 1)
            values = tab.texts(f"{panel('Wait for commit')} .legend strong")
            return [value[-1] for value in values] == ["s", "s"]
        wait_for(shows_commits, SECONDS, "the durations of commits")
        tab.choose("Show", "each")
        tab.wait_for_text(memory, "Node 1", "Node 2", "Node 3", "MiB")
        tab.choose("Show", "3")
        tab.wait_for_text(memory, "Used", "MiB")
        tab.run("find('.chart').focus()")

        def moves_back():
            tab.press("ArrowRight")
            newest = tab.texts(f"{panel('Memory')} time")
            tab.press("ArrowLeft")
            return tab.texts(f"{panel('Memory')} time") < newest
        wait_for(moves_back, SECONDS, "an earlier sample in all charts")


def test_each_node_shows_its_processor_disk_and_network():
    builds_cluster()
    with cluster_tab("nodes") as tab:
        def has_figures():
            table = rows(tab, "Resources")
            return [row[0] for row in table] == list("123") and all(
                "–" not in row and "0 B/s" not in row[-2:] for row in table) and \
                table[1][1] != "0 %"
        wait_for(has_figures, SECONDS, "the figures of all nodes")


def test_only_the_visible_view_polls_and_a_hidden_or_paused_page_does_not():
    builds_cluster()
    is_idle = "spy.timers.size === 0 && spy.open === 0"
    with cluster_tab("hot") as tab:
        tab.run("spy.speed = 100")
        wait_for_rounds(tab, 1, "OBSERVE HOTKEYS")
        go(tab, "clients")
        wait_for_rounds(tab, 2)
        wait_for_rounds(tab, 2)
        for body in tab.run("spy.bodies"):
            assert "OBSERVE HEALTH" in body or "CLIENT LIST" in body, body
        tab.press("p")
        assert tab.run("spy.timers.size") == 0
        tab.press("p")
        wait_for_rounds(tab, 2)
        tab.driver.minimize_window()
        tab.wait(f"document.hidden && {is_idle}")
        tab.driver.maximize_window()
        wait_for_rounds(tab, 1)


def test_the_keyboard_reaches_the_views_the_keys_and_the_console():
    builds_cluster()
    cluster().execute(("SET", "typed:1", "one"), ("SET", "typed:2", "two"))
    focus = "document.activeElement"
    with cluster_tab() as tab:
        tab.wait_for_text(".verdict", "nodes up")
        for text in ("Skip to the content", "Quoin", "Overview", "Nodes and shards"):
            tab.press("Tab")
            same(tab.run(f"[{focus}.textContent, getComputedStyle({focus}).outlineStyle]"),
                 [text, "solid"])
        tab.press("Enter")
        tab.wait_for_text("h1", "Nodes and shards")
        tab.wait_for_text(panel("Shards"), "Leader")
        tab.press("Tab")
        tab.run(f"window.focused = {focus}; 0")
        wait_for_rounds(tab, 2)
        assert tab.run(f"{focus} === window.focused && {focus} !== document.body")
        tab.press("?")
        tab.wait_for_text("dialog", "Open a view")
        tab.press("Escape", "8")
        tab.wait_for_text("h1", "Keys")
        tab.press("/")
        tab.type("typed:*", "Enter")
        tab.wait_for_text(".head", "2 found")
        tab.press("Tab", "Tab", "ArrowDown", "Enter")
        tab.wait_for_text(".value", "two")
        tab.press("9")
        tab.wait(f"{focus}.ariaLabel === 'Command'")
        tab.type("PING", "Enter")
        tab.wait_for_text(".reply", "PONG")


def test_each_view_fits_a_narrow_window_and_labels_its_controls():
    builds_cluster()
    cluster().execute(("HSET", "long" * 100, "field" * 50, "value" * 200))
    with cluster_tab(width=390, height=800) as tab:
        for view in VIEWS:
            go(tab, view)
            if view == "keys":
                search(tab, "longlong*")
                tab.click(".keys a")
                tab.wait_for_text(".detail", "fieldfield")
            same(tab.run("[document.documentElement.scrollWidth, all('.panel').filter((panel) => "
                         "panel.scrollWidth > panel.clientWidth).map((panel) => panel.ariaLabel)]"),
                 [390, []])
            same(tab.run("all('input, select, button, [tabindex=\"0\"]').filter((control) => "
                         "!control.ariaLabel && !control.labels?.length && !control.textContent)"
                         ".map((control) => control.outerHTML)"), [])


def test_the_colors_follow_the_system_or_the_choice_and_are_readable():
    builds_cluster()
    luminances = """import("./dom.js").then(({ color }) => given.map((name) =>
        color(name).match(/\\d+/g).map((value) => ((value / 255 + 0.055) / 1.055) ** 2.4)
          .reduce((sum, value, index) => sum + value * [0.2126, 0.7152, 0.0722][index], 0.05)))"""

    def is_dark(tab):
        page, surface, *inks = tab.run(luminances, "page", "surface", "text", "muted", "accent",
                                       "ok", "warning", "critical")
        for ink in inks:  # the contrast that WCAG 2 demands for level AA
            assert all(max(ink, paper) / min(ink, paper) >= 4.5 for paper in (page, surface)), ink
        return page < inks[0]

    with cluster_tab(dark=True) as tab:
        assert is_dark(tab)
        tab.prefer_dark(False)
        assert not is_dark(tab)
        tab.click("#theme", "Dark")
        assert is_dark(tab)
        tab.run("localStorage.clear()")


def test_a_snapshot_is_drawn_from_the_report():
    """A snapshot lasts only a moment in a small cluster, so this test edits the real report."""
    builds_cluster()
    with cluster_tab("nodes") as tab:
        tab.wait_for_text(panel("Snapshots"), "No snapshot")
        text, is_cut_off = tab.run("""
          import("./cluster.js").then(async (cluster) => {
            const view = (await import("./nodes.js")).nodesView();
            cluster.health().snapshots = [{ shard: 0, from: 1, to: 3, bytes: 2 ** 20,
                                            expected_bytes: 5 * 2 ** 20, elapsed_ms: 800 }];
            await view.refresh();
            find("#views").append(view.element);
            const table = view.element.querySelector(".scroll[aria-label=Snapshots]");
            return [table.textContent, table.scrollWidth > table.clientWidth];
          })""")
    assert "1 → 3" in text and "1 MiB of about 5 MiB" in text and not is_cut_off, text


def check_viewer(tab, nodes):
    """The user of the guide sees all figures, until its node cannot confirm the users."""
    nodes.execute(("ACL", "SETUSER", "viewer", "on", ">word", *VIEWER_RULES))
    nodes.wait_until_equal()
    tab.click("#account", "Log in")
    log_in(tab, "viewer", "word")
    tab.wait_for_text("#account", "Log out viewer")
    for view in VIEWS[:7]:
        go(tab, view)
        assert "NOPERM" not in tab.texts("main")[0], view
    nodes.wait_until_stored()
    for number in (1, 2, 3):
        nodes[number].kill()
    nodes[2].directives["forward-timeout"] = 200
    nodes[2].start(wait=False)
    tab.wait_for_text("#banner", "cannot check your login", "node 2 has no majority",
                      "a user of the configuration")
    tab.wait_for_text("#verdict", "Not available")


def test_lost_nodes_a_lost_majority_and_a_lost_connection_are_explained():
    builds_cluster()
    nodes = cluster()
    with cluster_tab() as tab:
        tab.wait_for_text(".verdict", "3 of 3 nodes up")
        nodes[3].kill()
        tab.wait_for_text(".verdict", "needs attention", "2 of 3 nodes up")
        tab.wait_for_text(".findings li", "ode 3", "conf/guide/")
        tab.wait_for_text(f"{panel('Nodes')} tr", nodes.address(3), "Not reachable")
        go(tab, "nodes")
        wait_for(lambda: rows(tab, "Resources")[2] == ["3"] + ["–"] * 9, SECONDS, "no old figures")
        go(tab, "clients")
        tab.wait_for_text(".gaps", "Node 3 is not reachable")
        nodes[1].kill()
        tab.wait_for_text("#verdict", "Critical")
        tab.click("#banner a", "See what to do")
        tab.wait_for_text(".verdict", "Clients are affected", "1 of 3 nodes up")
        tab.wait_for_text(".findings li", "majority")
        nodes[2].kill()
        tab.wait_for_text("#banner", "does not answer", "What you see is from")
        tab.wait_for_text("#verdict", "No connection")
        nodes.start(1, 2, 3)
        tab.wait_for_text(".verdict", "3 of 3 nodes up")
        tab.wait("!find('.stale') && document.querySelector('#banner').textContent === ''")
        tab.wait_for_text("#verdict", "Healthy")
        check_viewer(tab, nodes)
    cluster.cache_clear()
    nodes.delete()


# --- One server ---

def test_an_import_and_a_backup_are_shown_in_each_state():
    builds_cluster()
    offer = full_sync(string_item(b"a", b"1"), string_item(b"b", b"2"))
    with WebServer() as server, server.client() as r, open_tab(server.url, "nodes") as tab:
        with server.client() as copier:
            execute(copier, ("BACKUP", "BEGIN"))
            tab.wait_for_text(panel("Last backup"), "The first backup is running")
        admin("backup", "-u", url(server), os.path.join(server.directory, "backup"), code=0)
        tab.wait_for_text(panel("Last backup"), "Age", "Has the writes up to20")

        with FakeMaster(offer[:-12]) as master:
            execute(r, ("REPLICAOF", "127.0.0.1", master.port))
            tab.wait_for_text(panel("Import"), f"127.0.0.1:{master.port}", "Copying", "Keys so far")
            assert "offset" not in tab.texts(panel("Import"))[0]
            master.offer = offer
            master.send(offer[-12:])
            tab.wait_for_text(panel("Import"), "Following", "Keys2", "Applied up to offset100")
            go(tab, "overview")
            tab.wait_for_text(".verdict", f"read-only: imports from 127.0.0.1:{master.port}")
            go(tab, "nodes")
        tab.wait_for_text(panel("Import"), "Interrupted", "Linkdown", "Error")

        with FakeMaster(b"-ERR " + HOSTILE.encode() + b"\r\n") as master:
            execute(r, ("REPLICAOF", "127.0.0.1", master.port))
            tab.wait_for_text(f"{panel('Import')} .error", HOSTILE)
        assert tab.run("!window.harmed && !document.querySelector('main img, main b')")


def test_values_of_all_types_are_shown_a_page_at_a_time():
    words = [f"w{number:03}" for number in range(250)]
    with WebServer() as server, server.client() as r:
        execute(r, ("SET", "text", "ab" * 20000, "EX", 7 * 86400), ("RPUSH", "list", *words),
                ("SADD", "set", *words), ("SET", "binary", b"\x00\xffA"),
                ("HSET", "hash", *[part for word in words for part in (word, word.upper())]),
                ("HEXPIRE", "hash", 7 * 86400, "FIELDS", 1, "w000"),
                ("ZADD", "zset", *[part for pair in enumerate(words) for part in pair]),
                *[("XADD", "stream", f"{at}-1", "f", word) for at, word in enumerate(words)],
                ("XGROUP", "CREATE", "stream", "mailers", 0),
                ("XREADGROUP", "GROUP", "mailers", "ann", "COUNT", 7, "STREAMS", "stream", ">"),
                ("SELECT", 5), ("SET", "other", "five"))
        with open_tab(server.url, "keys") as tab:
            open_key(tab, "text")
            tab.wait_for_text(".facts", "string", "40,000 bytes", "TTL6 d 23 h")
            pages = all_pages(tab, ".value")
            same(["".join(sum(pages, [])), len(pages)], ["ab" * 20000, 3])
            open_key(tab, "binary")
            tab.wait_for_text(".value", "00000000  00 ff 41", "..A")
            for key, cells, order in (("list", ".wide", list), ("zset", ".wide", list),
                                      ("set", ".wide", sorted), ("hash", ".name", sorted),
                                      ("stream", ".wide dd", reversed)):
                open_key(tab, key)
                pages = all_pages(tab, f".page tbody {cells}")
                same(list(order(sum(pages, []))), words)
                assert len(pages) > 1 or key in ("set", "hash"), "a small value is scanned at once"
            tab.wait_for_text("[aria-label=Groups] tr", "mailers", "6-1", "243", "ann 7 pending")
            open_key(tab, "hash")
            assert ["w000W0006 d 23 hEditDelete"] in all_pages(tab, ".page tbody tr:first-child")
            tab.choose("Type", "string")
            same(all_found_keys(tab), ["binary", "text"])
            tab.choose("Database", "5")
            same(all_found_keys(tab), ["other"])
            tab.wait_for_text("select", "0 (7 keys)", "5 (1 key)")
            execute(r, ("DEL", "other"))
            open_key(tab, "other")
            tab.wait_for_text(".detail", "does not exist")
            same(search(tab, "x*"), [])
            tab.wait_for_text(".note", "No key matches")


def test_names_and_values_that_are_html_or_binary_are_only_text():
    shown = {HOSTILE.encode(): HOSTILE, b"\x00\xff*\r\n": "\\x00\\xff*\\r\\n",
             b"a\\x41": "a\\\\x41", "größe €#?&=+%".encode(): "größe €#?&=+%",
             b"__proto__": "__proto__", "evil\u202etxt".encode(): "evil\\xe2\\x80\\xaetxt"}
    with WebServer() as server, server.client() as r:
        execute(r, *[("HSET", key, key, HOSTILE) for key in shown])
        with open_tab(server.url, "keys") as tab:
            same(all_found_keys(tab), sorted(shown.values()))
            for text in shown.values():
                open_key(tab, text)
                same(tab.texts(".page td:not(.actions)"), [text, HOSTILE])
            same(search(tab, "\\x00\\xff\\x2a*"), ["\\x00\\xff*\\r\\n"])
            go(tab, "console")
            assert "<img/src=x" in enter(tab, "<img/src=x/onerror=window.harmed=1>")
            assert tab.run("!window.harmed && !document.querySelector('main img, main b')")


@pytest.mark.modes(follower="soak", shards="soak")
def test_the_tree_adds_up_prefixes_and_says_what_it_has_not_read():
    odd = [b"\xff*:a:1", b"\xff*:a:2", b"\xff*:b"]
    with WebServer() as server, server.client() as r:
        execute(r, *[("SET", key, 1) for key in odd],
                *[("SET", f"{{long}}:{number:060000}", 1) for number in range(20)],
                ("MSET", *[part for number in range(10500) for part in (f"{{u}}:{number}", 1)]))
        with open_tab(server.url, "keys") as tab:
            tab.choose("View", ":")
            tab.wait_for_text(".tree", "of 10,523 keys", "Incomplete", "Read all")
            assert all(row[1][0] == row[2][0] == "≥" for row in rows(tab, "Prefixes"))
            tab.run("const real = fetch; window.fetch = (url, options) => "
                    "new TextDecoder().decode(options.body).includes('USAGE') ? "
                    "(window.fetch = real, Promise.reject()) : real(url, options); 0")
            tab.click(".tree button", "Read all")
            tab.wait_for_text(".tree", "does not answer")
            tab.click(".tree button", "Read all")
            tab.wait_for_text(".tree", "All 10,523 keys")
            for prefix in ("\\xff*:", "{u}:"):
                tab.click(".branch button", prefix)
            table = {row[0]: row[1:3] for row in rows(tab, "Prefixes")}
            sizes = [r("MEMORY", "USAGE", key) for key in odd]
            same([table["\\xff*:"], table["a:"]],
                 [["3", f"{sum(sizes)} B"], ["2", f"{sum(sizes[:2])} B"]])
            same([table[name][0] for name in ("{long}:", "{u}:", "Others")],
                 ["20", "10,500", "10,480"])
            tab.click(".branch a", "*:b")
            tab.wait_for_text(".detail", "\\xff*:b", "1 byte")
            tab.click(".branch button", "Others")
            tab.wait_for_text(".keys a", "{u}:")
            check_many_prefixes(tab)


def check_many_prefixes(tab):
    """A prefix of many light keys appears late among heavier ones, each with its own prefix."""
    kept, total, users, (count, missed) = tab.run("""
      import("./prefixes.js").then(({ Prefixes }) => {
        const prefixes = new Prefixes(":");
        prefixes.add("small:1", 1);
        for (let id = 0; id < 100000; id++) {
          prefixes.add(`user:${id}:cart`, 100);
          if (id >= 50000) prefixes.add(`user:late:${id}`, 1);
        }
        const users = prefixes.root.children.get("user:");
        const late = users.children.get("user:late:");
        return [[...prefixes.root.descendants()].length, prefixes.root.weight,
                [users.count, users.missed, prefixes.root.children.size],
                [late.count, late.missed]];
      })""")
    same([total, users], [10050001, [150000, 0, 2]])
    assert kept <= 10000 and 45000 < count <= 50000 <= count + missed, (kept, count, missed)


@pytest.mark.modes(follower="soak", shards="soak")
def test_an_edit_keeps_all_bytes_and_the_ttl_and_overwrites_no_other_change():
    key, every_byte = b"k\xff", bytes(range(256)) + b"\\x41\r\n"
    with WebServer() as server, server.client() as r:
        execute(r, ("SELECT", 2), ("SET", key, every_byte, "EX", 9000))
        end = r("PEXPIRETIME", key)
        with open_tab(server.url, "keys?db=2&key=k%5Cxff") as tab:
            begin_edit(tab, "Edit value")
            tab.type("\\x0")
            save(tab, "escape is invalid")
            tab.run("find('textarea').focus()")
            tab.type("1")
            save(tab)
            same([r("GET", key), r("PEXPIRETIME", key)], [every_byte + b"\1", end])

            execute(r, ("SET", key, "text"))
            begin_edit(tab, "Edit value", "ü\\n\n")
            execute(r, ("SET", key, HOSTILE))
            for _ in range(2):
                save(tab, "changed meanwhile", HOSTILE)
            same(r("GET", key), HOSTILE.encode())
            tab.click(".editor label", "Overwrite")
            save(tab)
            same(r("GET", key), "ü\\n\n".encode())

            begin_edit(tab, "Change TTL", "0")
            save(tab, "positive time")
            execute(r, ("EXPIRE", key, 9000))
            tab.fill(".editor input", "7 d")
            save(tab, "changed meanwhile", "Expires at")
            tab.click(".editor label", "Overwrite")
            save(tab)
            same(round(r("TTL", key) / 3600), 7 * 24)
            edit(tab, "Change TTL", "none")
            same(r("TTL", key), -1)

            begin_edit(tab, "Edit value", "revived")
            execute(r, ("DEL", key))
            save(tab, "deleted meanwhile")
            tab.press("Escape")
            same(r("APPEND", key, "x" * (256 * 1024 + 1)), 256 * 1024 + 1)
            tab.click(".edits button", "Edit value")
            tab.wait_for_text(".editor", "at most 256 KiB")
            tab.press("Escape")
            edit(tab, "Delete key")
            tab.wait_for_text(".head", "0 found")
            same(r("DBSIZE"), 0)


@pytest.mark.modes(follower="soak", shards="soak")
def test_elements_of_all_types_are_edited_unless_they_have_changed():
    def check_conflict(command, button, *texts):
        begin_edit(tab, button, *texts)
        execute(r, command)
        save(tab, "Not saved")
        tab.press("Escape")

    with WebServer() as server, server.client() as r:
        execute(r, ("HSET", "hash", "a", 1, b"b\xff", b"\0"), ("RPUSH", "list", *"aab"),
                ("HEXPIRE", "hash", 9000, "FIELDS", 1, b"b\xff"), ("SADD", "members", *"ab"),
                ("ZADD", "zset", "-inf", "a", 0.1, "b"), ("XADD", "stream", "1-1", "f", "v"))
        with open_tab(server.url, "keys") as tab:
            for key, noun, texts, other_change in (
                    ("hash", "field", "cd", ("HINCRBY", "hash", b"b\xff", 1)),
                    ("list", "element", "c", ("LPUSH", "list", "z")),
                    ("members", "member", "c", ("SMOVE", "members", "moved", 5)),
                    ("zset", "member", "c9", ("ZINCRBY", "zset", 1, "b"))):
                open_key(tab, key)
                edit(tab, "Delete")
                edit(tab, "Edit", "5")
                edit(tab, f"Add {noun}", *texts)
                check_conflict(other_change, "Edit", "7")
            check_conflict(("ZADD", "zset", 10, "d"), "Add member", "d")
            check_conflict(("ZADD", "zset", 6, "b"), "Delete")
            open_key(tab, "stream")
            edit(tab, "Delete")
            edit(tab, "Add entry", "g", "w")
        same([r("HMGET", "hash", "a", b"b\xff", "c"), r("LRANGE", "list", 0, -1),
              r("SMEMBERS", "members"), r("SMEMBERS", "moved"), r("ZMSCORE", "zset", *"abcd"),
              [fields for _, fields in r("XRANGE", "stream", "-", "+")]],
             [[None, b"6", b"d"], [b"z", b"5", b"b", b"c"], [b"c"], [b"5"],
              [None, b"6", b"9", b"10"], [[b"g", b"w"]]])
        assert r("HTTL", "hash", "FIELDS", 1, b"b\xff")[0] > 0


def document_rows(tab):
    return [row.rpartition("Edit")[0] for row in tab.texts(".document .branch")]


def edit_part(tab, start, button, *texts):
    """Opens a dialog in the row of the document whose text begins so."""
    tab.wait("[...all('.document .branch').find((row) => row.textContent.startsWith(given[0]))"
             ".querySelectorAll('.link')].find((link) => link.textContent === given[1]).click(), "
             "true", start, button)
    tab.wait("Boolean(find('.editor .primary'))")
    for text in texts:
        tab.fill(".editor textarea", text)


def test_a_document_is_a_tree_with_its_order_and_all_digits_and_is_edited():
    odd = json.dumps(HOSTILE + "]},\\")
    with WebServer() as server, server.client() as r:
        execute(r, ("JSON.SET", "doc", "$", f'{{"id":9223372036854775807,"7":1.0,"no":{{}},'
                                            f'{odd}:{{"é":{odd}}},"tags":[1,1,[null]]}}'.encode()),
                ("JSON.SET", "large", "$", json.dumps(["x" * 20_000] * 250)), ("SET", "text", 1))
        with open_tab(server.url, "keys") as tab:
            open_key(tab, "doc")
            same(document_rows(tab), ["${ 5 members }", '"id"9223372036854775807', '"7"1.0',
                                      '"no"{}', odd + "{ 1 member }", '"tags"[ 3 elements ]'])
            tab.click(".document [aria-expanded]", "img")
            tab.click(".document [aria-expanded]", "tags")
            same(document_rows(tab)[5:], [f'"é"{odd}', '"tags"[ 3 elements ]', "01", "11",
                                          "2[ 1 element ]"])
            edit_part(tab, '"é"', "Edit", "[9007199254740993")
            save(tab, "EOF")
            tab.fill(".editor textarea", "9007199254740993")
            save(tab)
            edit_part(tab, "01", "Delete")
            execute(r, ("JSON.ARRPOP", "doc", "$.tags", 0))
            save(tab, "Not saved")
            tab.press("Escape")
            edit_part(tab, '"7"', "Edit", "3")
            execute(r, ("JSON.SET", "doc", '$["7"]', 2))
            save(tab, "It is now:2")
            tab.click(".editor .message input")
            save(tab)
            edit_part(tab, "01", "Delete")
            save(tab)
            same(r("JSON.GET", "doc").decode(), '{"id":9223372036854775807,"7":3,"no":{},'
                 f'{odd}:{{"é":9007199254740993}},"tags":[[null]]}}')
            same(tab.run("window.harmed"), None)
            open_key(tab, "large")
            assert not tab.run("spy.bodies.some((body) => body.includes('JSON.GET large'))")
            tab.click(".page button", "Load the document")
            tab.click(".document button", "Show more (150 left)")
            tab.click(".document button", "Show more (50 left)")
            same(len(document_rows(tab)), 251)
            assert tab.run("find('.document').textContent.length") < 100_000
            tab.choose("Type", "ReJSON-RL")
            same([all_found_keys(tab), tab.texts(".keys .type")], [["doc", "large"], ["json"] * 2])


def test_a_filter_shows_its_fill_and_gets_items():
    with WebServer() as server, server.client() as r:
        execute(r, ("BF.RESERVE", "fixed", 0.001, 8, "NONSCALING"), ("BF.ADD", "fixed", "a"),
                ("BF.ADD", "growing", "a"), ("SET", "text", 1))
        with open_tab(server.url, "keys") as tab:
            tab.choose("Type", "MBbloom--")
            same(all_found_keys(tab), ["fixed", "growing"])
            open_key(tab, "growing")
            tab.wait_for_text(".detail", "bloom", "1 item", "Fill1 %", "Capacity100", "2 times")
            open_key(tab, "fixed")
            edit(tab, "Add item", "b")
            tab.wait_for_text(".detail", "2 items", "Fill25 %", "refuses new items")
        same(r("BF.EXISTS", "fixed", "b"), 1)


def test_edits_and_the_tree_have_only_the_rights_of_the_user():
    with WebServer(requirepass="secret") as server, server.client() as r:
        execute(r, ("AUTH", "secret"), ("MSET", "app:text", 1, "private:1", 1),
                ("RPUSH", "app:list", "a"),
                ("ACL", "SETUSER", "ann", "on", ">word", "~app:*", "+@read", "+set"))
        with open_tab(server.url, "keys") as tab:
            log_in(tab, "ann", "word")
            open_key(tab, "app:text")
            edit(tab, "Edit value", "2")
            open_key(tab, "app:list")
            begin_edit(tab, "Delete")
            save(tab, "may not do this", "'eval'")
            execute(r, ("ACL", "SETUSER", "ann", "+eval", "+lset"))
            save(tab, "may not do this", "LREM")
            same([r("GET", "app:text"), r("LRANGE", "app:list", 0, -1)], [b"2", [b"a"]])
            tab.press("Escape")
            tab.choose("View", ":")
            tab.wait_for_text(".tree", "All 3 keys", "Only counts")
            tab.fill(".toolbar input", "app:*", "Enter")
            tab.wait_for_text(".tree", "All 2 keys", "Memory")
            assert "private" not in repr(r("ACL", "LOG", 128))
            go(tab, "console")
            tab.fill(".console input", "ge")
            tab.wait_for_text(".completion", "needs COMMAND DOCS")


def test_a_login_survives_a_reload_without_a_stored_password_and_ends_with_the_logout():
    builds_cluster()
    stored = "JSON.stringify([document.cookie, localStorage, sessionStorage])"
    with Certificates() as files:
        files.make("server", "ca")
        with WebServer(requirepass="secret", http_tls="yes", tls_auth_clients="no",
                       tls_cert_file=files["server.crt"], tls_key_file=files["server.key"]) \
                as server, open_tab(server.url, "keys?key=k") as tab:
            def set_key():
                return post(server.http_port, b"SET k v", {"Authorization": f"Bearer {token}"},
                            tls=files.context()).status

            log_in(tab, "default", "secret")
            token = tab.wait("sessionStorage.login && JSON.parse(sessionStorage.login).token")
            login = f'{{"user":"default","token":"{token}"}}'
            same([json.loads(tab.run(stored)), set_key()], [["", {}, {"login": login}], 200])
            tab.driver.refresh()
            tab.wait_for_text(".value", "v")
            tab.click("#account", "Log out default")
            tab.wait("find('#login') && !document.querySelector('.value')")
            same([tab.run(stored), set_key()], ['["",{},{}]', 401])

            log_in(tab, "default", "secret")
            begin_edit(tab, "Edit value", "later")
            server.kill()
            save(tab, "may have been made")
            server.start()
            wait_until_ready(server.http_port, tls=files.context())
            save(tab)  # The page still has the password.
            tab.wait_for_text(".value", "later")
            tab.driver.refresh()
            tab.wait_for_text("#login-error", "no longer accepts")
            same(tab.run(stored), '["",{},{}]')


@pytest.mark.modes(follower="soak", shards="soak")
def test_the_console_completes_commands_keywords_and_keys():
    with WebServer() as server, server.client() as r, open_tab(server.url, "console") as tab:
        execute(r, ("SELECT", 1), ("MSET", b"a* \xff", "odd", "ab", 1))
        enter(tab, "SELECT 1")
        tab.type("lpop ")
        tab.wait_for_text(".completion", "LPOP key [count]")
        for text, tabs, line in (("hgeta", 1, "HGETALL "), ("incr", 2, "INCRBY"),
                                 ("object en", 1, "object ENCODING "),
                                 ("json.numi", 1, "JSON.NUMINCRBY "),
                                 ("bf.reserve k 0.1 9 non", 1, "bf.reserve k 0.1 9 NONSCALING "),
                                 ("set k 'a b' ke", 1, "set k 'a b' KEEPTTL "),
                                 ("get a*", 1, 'get "a* \\xff" ')):
            tab.fill(".console input", text, *["Tab"] * tabs)
            tab.wait("document.activeElement.value === given[0]", line)
        tab.press("Enter")
        tab.wait_for_text(".reply", '"odd"')
        tab.type("z", "Escape", "Tab")
        same(tab.run("document.activeElement.textContent"), "Run")


def test_the_console_quotes_and_prints_like_redis_cli():
    with WebServer() as server, server.client() as r, open_tab(server.url, "console") as tab:
        same(enter(tab, r"""RPUSH l "a b\x00\xff\"\n" 'it\'s \n' "" ü"""), "(integer) 4")
        same(r("LRANGE", "l", 0, -1), [b'a b\x00\xff"\n', b"it's \\n", b"", "ü".encode()])
        for line, reply in (
                ("LRANGE l 0 1", '1) "a b\\x00\\xff\\"\\n"\n2) "it\'s \\\\n"'),
                ("GET missing", "(nil)"), ("KEYS none", "(empty array)"),
                ("HSET h f v", "(integer) 1"), ("HGETALL h", '1# "f" => "v"'),
                ("ZINCRBY z 1.5 m", "(double) 1.5"),
                ("INCRBY n 9223372036854775807", "(integer) 9223372036854775807"),
                ("EVAL 'return {1,{2,3}}' 0",
                 "1) (integer) 1\n2) 1) (integer) 2\n   2) (integer) 3"),
                ('GET "a"b', "(error) A quote is not closed, or no space follows it.")):
            same(enter(tab, line), reply)
        for line in ("SUBSCRIBE news", "WATCH l", "AUTH hidden"):
            assert enter(tab, line).startswith("(error)"), line
        assert "hidden" not in tab.texts(".log")[0]
        tab.press("ArrowUp", "ArrowUp", "ArrowDown")
        same(tab.run("document.activeElement.value"), "WATCH l")


def test_the_console_keeps_the_database_and_the_transaction_and_cancels():
    with WebServer() as server, server.client() as r, open_tab(server.url, "console") as tab:
        execute(r, ("SELECT", 3))
        same([enter(tab, line) for line in ("SELECT 3", "MULTI", "INCR n", "SELECT 4")],
             ["OK", "OK", "QUEUED", "QUEUED"])
        same([tab.texts("form .prompt"), r("GET", "n")], [["[3](TX)>"], None])
        same(enter(tab, "EXEC"), "1) (integer) 1\n2) OK")
        same([tab.texts("form .prompt"), r("GET", "n")], [["[4]>"], b"1"])
        replies = [enter(tab, line) for line in ("SELECT 3", "MULTI", "INCR n", "GET", "EXEC")]
        assert replies[-1].startswith("(error) EXECABORT"), replies
        same([enter(tab, line) for line in ("MULTI", "INCR n", "DISCARD", "GET n")][-1], '"1"')
        same([enter(tab, line) for line in ("MULTI", "INCR n", "ONCE token EXEC")][-1],
             "1) (integer) 2")
        tab.type("BLPOP jobs 0", "Enter")
        wait_for(lambda: count_blocked(server) == 1, SECONDS, "a blocked client")
        tab.press("Escape")
        tab.wait_for_text(".reply", "Cancelled")
        wait_for(lambda: count_blocked(server) == 0, SECONDS, "the cancellation")
        execute(r, ("ACL", "SETUSER", "default", "-select"))
        assert "Nothing was executed" in enter(tab, "SET misplaced 1")
        with server.client() as other:
            same(other("EXISTS", "misplaced"), 0)


def test_a_login_is_needed_and_a_user_with_few_rights_sees_notes():
    with WebServer(requirepass="secret") as server, server.client() as r:
        execute(r, ("AUTH", "secret"), ("SET", "app:1", "mine"), ("SET", "private", "hidden"),
                ("ACL", "SETUSER", "ann", "on", ">pä:ss", "~app:*", "+@read", "-@dangerous"))
        with open_tab(server.url) as tab:
            log_in(tab, "ann", "wrong")
            tab.wait_for_text("#login-error", "wrong")
            log_in(tab, "ann", "pä:ss")
            tab.wait_for_text("#account", "Log out ann")
            for view in VIEWS[:7]:
                go(tab, view)
                same(len(tab.texts("main .panel:has(.denied)")), len(tab.texts("main .panel")))
            go(tab, "keys")
            open_key(tab, "app:1")
            same(tab.texts(".value"), ["mine"])
            assert b"private" not in repr(r("ACL", "LOG", 128)).encode()
            open_key(tab, "private")
            tab.wait_for_text(".detail .denied", "may not see this")

            go(tab, "overview")
            tab.run("spy.speed = 20; window.rounds = new Set()")
            tab.wait("spy.timers.forEach((timer) => rounds.add(timer)); rounds.size >= 2")
            tab.run("spy.bodies.length = 0; rounds.clear()")
            tab.wait("spy.timers.forEach((timer) => rounds.add(timer)); rounds.size >= 3")
            same(tab.run("spy.bodies"), [])

            execute(r, ("ACL", "SETUSER", "ann", "off"))
            tab.click("nav a", "Clients")
            tab.wait_for_text("#login-error", "no longer accepts")
            log_in(tab, "default", "secret")
            tab.wait_for_text(f"{panel('Clients')} tr", "default")
            tab.click("#account", "Log out")
            tab.wait("find('#login') && !document.querySelector('table')")


class ForeignSite(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<!doctype html><title>Another site</title><body>")

    def log_message(self, *_):
        pass


ATTACKS = """(async () => {
  const [url] = given;
  const body = "SET harmed 1\\r\\n";
  const read = (path, options) => fetch(url + path, options)
    .then((response) => response.text(), () => "").then((text) => text !== "");
  const load = (frame) => new Promise((onload) => Object.assign(frame, { onload }));
  const results = [
    await read("/resp", { method: "POST", body,
                          headers: { "Content-Type": "application/x-resp" } }),
    await read("/resp", { method: "POST", body, mode: "no-cors" }),
    await read("/resp", { method: "POST", mode: "no-cors",
                          body: new Blob([body], { type: "application/x-resp" }) }),
    await read("/metrics"),
  ];
  document.body.innerHTML = `<form method=post enctype=text/plain action=${url}/resp target=sink>
    <input name="SET harmed " value=1></form>
    <iframe name=sink></iframe><iframe src=${url}></iframe>`;
  const loads = [...document.querySelectorAll("iframe")].map(load);
  document.forms[0].submit();
  await Promise.all(loads);
  return results;
})()"""


def test_another_site_can_neither_send_commands_nor_read_nor_frame_the_page():
    site = http.server.ThreadingHTTPServer(("127.0.0.1", 0), ForeignSite)
    threading.Thread(target=site.serve_forever, daemon=True).start()
    with site, WebServer() as server, server.client() as r:
        # Another port is another origin, but the same site. So the frames are in the same process.
        with browser().tab(f"http://127.0.0.1:{site.server_port}/") as tab:
            same(tab.run(ATTACKS, server.url), [False] * 4)
            frames = tab.call("Page.getFrameTree")["frameTree"]["childFrames"]
            same(frames[-1]["frame"].get("unreachableUrl"), server.url + "/")
            tab.run("document.body.replaceChildren()")
            tab.is_checked = False
        site.shutdown()
        # After DNS rebinding, the name of the attacker has the address of the server.
        with open_tab(f"http://attacker.test:{server.http_port}", "console") as tab:
            tab.is_checked = False
            same(tab.run("fetch('/resp', { method: 'POST', headers: { 'Content-Type': "
                         "'application/x-resp' }, body: new TextEncoder().encode('SET harmed 1') })"
                         ".then((response) => response.status)"), 403)
        same(r("DBSIZE"), 0)
