"""A stream whose entries and pending entries are many times larger than maxmemory."""

import os

from options import OPTIONS
from quoin import E, Server, ask, parse_info, same, wait_for
from resp import Error

COUNT = int(os.environ.get("QUOIN_BIG", 1000000 if OPTIONS.soak else 40000))
BATCH = 1000
# A command uses up to three orders, each at a few places. The stream has COUNT / 16 pages or more.
PAGES_MAX = 60
FIELDS = [b"field", b"v" * 100]
ADD = "for i = ARGV[1], ARGV[2] do redis.call('XADD', KEYS[1], i .. '-0', 'field', ARGV[3]) end"


def counter(client, name):
    return int(parse_info(client("INFO", "everything"))[name])


def entry_id(number):
    return b"%d-0" % number


def entries(*numbers):
    return [[entry_id(number), FIELDS] for number in numbers]


def fill(client):
    """The consumers 0 and 1 have received batches in turn. The last batch is not delivered."""
    ask(client, "XGROUP CREATE s g 0 MKSTREAM", "OK")
    for first in range(1, COUNT + BATCH + 1, BATCH):
        same(client("EVAL", ADD, 1, "s", first, first + BATCH - 1, FIELDS[1]), None)
        if first <= COUNT:
            client.raw("XREADGROUP", "GROUP", "g", first // BATCH % 2, "COUNT", BATCH,
                       "STREAMS", "s", ">")
    wait_for(lambda: counter(client, "paged_values") == 1, 120, "the page index")


def cases():
    """Each request, a function that selects a part of its reply, and this part."""
    def whole(reply):
        return reply

    def ids(reply):
        return [row[0] for row in reply]

    middle, half = COUNT // 2 + 1, b"%d" % (COUNT // 2)
    group = "XREADGROUP GROUP g 0 COUNT 1"
    return [
        ("XPENDING s g", whole, [COUNT, b"1-0", entry_id(COUNT), [[b"0", half], [b"1", half]]]),
        ("XINFO GROUPS s", lambda reply: (reply[0][5], reply[0][11]), (COUNT, BATCH)),
        ("XINFO CONSUMERS s g", lambda reply: reply[1][3], COUNT // 2),
        ("XINFO STREAM s", lambda reply: reply[-1], entries(COUNT + BATCH)[0]),
        (f"XRANGE s {middle} + COUNT 2", whole, entries(middle, middle + 1)),
        (f"XREVRANGE s {middle} - COUNT 2", whole, entries(middle, middle - 1)),
        (f"XREAD COUNT 1 STREAMS s {middle}", whole, [[b"s", entries(middle + 1)]]),
        (f"XPENDING s g {middle} + 1 1", ids, [entry_id(middle + BATCH)]),
        (f"{group} STREAMS s >", whole, [[b"s", entries(COUNT + 1)]]),
        (f"{group} STREAMS s {middle}", whole, [[b"s", entries(middle + 1)]]),
        (f"{group} CLAIM 0 STREAMS s >", lambda reply: ids(reply[0][1]), [b"1-0"]),
        (f"XCLAIM s g 1 0 {middle}", whole, entries(middle)),
        (f"XAUTOCLAIM s g 1 0 {middle} COUNT 1", whole,
         [entry_id(middle + 1), entries(middle), []]),
        (f"XACK s g {middle}", whole, 1),
        (f"XDEL s {middle}", whole, 1),
        (f"XACKDEL s g IDS 1 {middle + 9}", whole, [1]),
        ("XTRIM s MINID 3 DELREF", whole, 2),
        (f"XADD s MAXLEN {COUNT + BATCH - 4} {2 * COUNT}-0 f v", whole, entry_id(2 * COUNT)),
        ("XLEN s", whole, COUNT + BATCH - 4),
    ]


def test_commands_on_a_large_stream_read_only_the_pages_that_they_need():
    with Server(maxmemory="1mb", appendfsync="no") as server:
        with server.client(timeout=120) as client:
            fill(client)
        for request, select, expected in cases():
            server.restart()
            with server.client() as client:
                reply = client(*request.split())
                assert not isinstance(reply, Error), (request, reply)
                same((request, select(reply)), (request, expected))
                assert counter(client, "page_loads") <= PAGES_MAX, request
                assert counter(client, "paged_values") == 1
        if COUNT >= 1000000:  # Fewer pending entries fit into the budget of a request.
            with server.client(timeout=120) as client:
                before = client("XPENDING", "s", "g")
                ask(client, "XGROUP DESTROY s g", E("OOM the request needs more memory…"))
                same(client("XPENDING", "s", "g"), before)


def test_a_delivery_loads_the_entry_and_the_pending_orders_at_the_same_time():
    """A fault loads one level of each path that is known. Only the group must be loaded before the
    other paths. The complete stream is converted, so its pages are the same in each run."""
    def faults_after_restart(request):
        with server.restart().client() as client:
            assert client(*request.split())
            return counter(client, "page_faults")

    with Server(page_max_elements=8, appendfsync="no") as server:
        with server.client() as client:
            ask(client, "XGROUP CREATE s g 0 MKSTREAM", "OK")
            same(client("EVAL", ADD, 1, "s", 1, 2000, FIELDS[1]), None)
            client.raw("XREADGROUP", "GROUP", "g", "c", "COUNT", 1003, "STREAMS", "s", ">")
        server.directives["paged-value-min"] = "1kb"
        with server.restart().client() as client:
            same(client("XRANGE", "s", 1, 1), entries(1))
            wait_for(lambda: counter(client, "paged_values") == 1, 120, "the page index")
        levels = faults_after_restart("XRANGE s 1 + COUNT 1")
        assert levels >= 4, levels
        delivery = faults_after_restart("XREADGROUP GROUP g c COUNT 1 STREAMS s >")
        assert delivery <= 2 * levels, (delivery, levels)


def test_an_approximate_trim_of_a_paged_stream_deletes_the_same_nodes():
    """In nodes, as in Redis, the large entry begins a second node, so the first can be deleted."""
    for paged_value_min, paged in (("1gb", 0), (1, 1)):
        with Server(paged_value_min=paged_value_min) as server, server.client() as client:
            ask(client, "XADD s 1-1 f v", b"1-1")
            ask(client, ("XADD", "s", "2-1", "f", "x" * 9000), b"2-1")
            wait_for(lambda: counter(client, "paged_values") == paged, 120, "the page index")
            ask(client, "XTRIM s MAXLEN ~ 1", 1)
