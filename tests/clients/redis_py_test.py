#!/usr/bin/python3
"""The client library redis-py: parsers, locks, threads, asyncio and clusters.

Runs under Debian's own Python, for which python3-redis and python3-hiredis are installed.
"""

import asyncio
import concurrent.futures
import os
import socket
import threading
import uuid
from unittest import mock

import pytest
import redis
import redis.asyncio
from redis.backoff import ConstantBackoff
from redis.cluster import RedisCluster
from redis.retry import Retry

from cluster import Cluster
from programs import balanced_cluster
from quoin import same, wait_for
from storm import Worker, Workload

pytestmark = pytest.mark.first


def test_both_parsers_read_all_kinds_of_replies(server, r):
    """The hiredis of Debian 13 is too old for its redis-py, which then has only its own parser."""
    names = ["_RESP2Parser", "_HiredisParser"] if redis.VERSION >= (5,) else \
        ["PythonParser", "HiredisParser"]
    assert redis.utils.HIREDIS_AVAILABLE or redis.VERSION >= (6,)
    for name in names if redis.utils.HIREDIS_AVAILABLE else names[:1]:
        parser = getattr(redis.connection, name)
        pool = redis.ConnectionPool(port=server.port, parser_class=parser)
        with redis.Redis(connection_pool=pool) as db:
            db.flushall()
            big = os.urandom(3_000_000)
            same((db.set("big", big), db.get("big") == big, db.get("none")), (True, True, None))
            same(db.rpush("l", *range(10_000)), 10_000)
            same(db.lrange("l", 0, -1), [b"%d" % number for number in range(10_000)])
            same(db.xadd("x", {"a": 1}, id="1-1"), b"1-1")
            same(db.xread({"x": 0}), [[b"x", [(b"1-1", {b"a": b"1"})]]])
            same(db.geoadd("g", (13.361389, 38.115556, "Palermo")), 1)
            same(len(db.command()) > 200 and db.info()["redis_version"][:3], "7.2")
            same(db.config_get("maxmemory-policy"), {"maxmemory-policy": "noeviction"})
        pool.disconnect()


def test_a_lock_has_one_owner_at_a_time(server, r):
    with redis.Redis(port=server.port) as db:
        def add():
            for _ in range(25):
                with db.lock("lock", timeout=10, sleep=0.001):
                    db.set("sum", int(db.get("sum") or 0) + 1)

        threads = [threading.Thread(target=add) for _ in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        same((db.get("sum"), db.exists("lock")), (b"100", 0))
        lock, other = db.lock("lock", timeout=60), db.lock("lock", timeout=10)
        same((lock.acquire(), other.acquire(blocking=False)), (True, False))
        same(lock.extend(0.1, replace_ttl=True), True)
        same((other.acquire(blocking_timeout=5), other.extend(10), other.locked()),
             (True, True, True))
        try:
            lock.release()
            raise AssertionError("a lock that has expired was released")
        except redis.exceptions.LockNotOwnedError:
            other.release()


def publish_when_subscribed(db, message):
    wait_for(lambda: (db.pubsub_numsub("news")[0][1], db.pubsub_numpat()) == (1, 1),
             what="the subscriptions")
    same(db.publish("news", message), 2)


def test_a_thread_receives_messages_across_a_restart(server, r):
    received, failures = [], []
    retry = Retry(ConstantBackoff(0.05), 100)
    with redis.Redis(port=server.port, retry=retry, retry_on_error=[redis.ConnectionError]) as db:
        subscription = db.pubsub()
        subscription.subscribe(news=received.append)
        subscription.psubscribe(**{"n*": received.append})
        thread = subscription.run_in_thread(
            sleep_time=0.1, exception_handler=lambda error, *_: failures.append(error))
        publish_when_subscribed(db, "first")
        wait_for(lambda: len(received) == 2, what="two messages")
        server.restart(hard=True)
        publish_when_subscribed(db, "second")
        wait_for(lambda: len(received) == 4, what="messages after the restart")
        same({message["data"] for message in received}, {b"first", b"second"})
        same({type(error) for error in failures}, {redis.ConnectionError})
        thread.stop()
        thread.join()


def retrying_client(host="localhost", port=6379):
    """As in conf/guide/once.md."""
    return redis.Redis(host, port, retry=Retry(ConstantBackoff(0.05), 1200),
                       retry_on_error=[redis.ConnectionError, OSError],
                       single_connection_client=True)


class Counter(Worker):
    def __init__(self, name, db):
        super().__init__(name)
        self.db, self.replies = db, []

    def step(self):
        self.replies.append(self.db.execute_command("ONCE", uuid.uuid4().hex, "INCR", "n"))

    def close(self):
        self.db.close()


@pytest.mark.quoin_only
def test_increments_with_tokens_are_counted_once_across_restarts(server, r):
    counters = [Counter(number, retrying_client(port=server.port)) for number in range(4)]
    with Workload(*counters) as workload:
        for _ in range(3):
            workload.wait_for_steps(50)
            server.restart(hard=True)
        workload.wait_for_steps()
    replies = sorted(reply for counter in counters for reply in counter.replies)
    same(replies, list(range(1, len(replies) + 1)))
    with redis.Redis(port=server.port) as db:
        same(int(db.get("n")), len(replies))


@pytest.mark.quoin_only
def test_a_request_waits_for_a_server_that_was_down_before_it_began(server, r):
    with retrying_client(port=server.port) as db, concurrent.futures.ThreadPoolExecutor() as pool:
        same(db.incr("n"), 1)
        server.kill()
        with mock.patch.object(ConstantBackoff, "compute", return_value=0.05) as backoff:
            reply = pool.submit(db.execute_command, "ONCE", uuid.uuid4().hex, "INCR", "n")
            wait_for(lambda: backoff.called or reply.done(), what="a refused connection")
            server.start()
            same(reply.result(), 2)


@pytest.mark.quoin_only
def test_a_request_waits_for_a_server_that_dies_while_the_client_connects(server, r):
    with retrying_client(port=server.port) as db, concurrent.futures.ThreadPoolExecutor() as pool:
        same(db.incr("n"), 1)
        server.kill()
        with socket.create_server(("127.0.0.1", server.port)) as dying:
            dying.settimeout(60)
            reply = pool.submit(db.execute_command, "ONCE", uuid.uuid4().hex, "INCR", "n")
            with dying.accept()[0] as connection:
                connection.recv(1)
        server.start()
        same(reply.result(), 2)


@pytest.mark.quoin_only
def test_a_name_with_several_addresses_leads_to_a_node_that_works():
    with Cluster(3) as nodes:
        def resolve(name, *_rest, **_more):
            same(name, "nodes")
            return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", ("127.0.0.1", nodes.port(number)))
                    for number in (1, 2, 3)]

        with mock.patch("socket.getaddrinfo", resolve), retrying_client("nodes") as db:
            same(db.incr("n"), 1)
            for victim in (1, 2):
                nodes[victim].kill()
                same(db.execute_command("ONCE", f"token{victim}", "INCR", "n"), victim + 1)
                nodes[victim].start(wait=False)
                nodes.wait_for_answers(victim)


async def work_together(port):
    async with redis.asyncio.Redis(port=port, decode_responses=True) as db:
        results = await asyncio.gather(*[db.incr("n") for _ in range(200)])
        same(sorted(results), list(range(1, 201)))
        async with db.pipeline(transaction=True) as pipe:
            same(await pipe.set("a", 1).incr("a").get("a").execute(), [True, 2, "2"])
        async with db.pubsub() as subscription:
            await subscription.subscribe("news")
            same((await subscription.get_message(timeout=5))["type"], "subscribe")
            await db.publish("news", "hello")
            same((await subscription.get_message(timeout=5))["data"], "hello")
        popped = asyncio.create_task(db.blpop("queue", timeout=5))
        await db.rpush("queue", "job")
        same(await popped, ("queue", "job"))
        async with db.lock("lock", timeout=5):
            same(await db.exists("lock"), 1)
        same(len([key async for key in db.scan_iter("*")]), 2)


def test_asyncio_clients_work(server, r):
    asyncio.run(work_together(server.port))


def test_the_cluster_client_works():
    with balanced_cluster() as nodes:
        with RedisCluster(host="127.0.0.1", port=nodes.port(1), decode_responses=True) as db:
            keys = [f"k{number}" for number in range(300)]
            same(db.mset_nonatomic(dict.fromkeys(keys, "v"))[0], True)
            same(db.mget_nonatomic(keys), ["v"] * 300)
            same(db.dbsize(target_nodes=RedisCluster.PRIMARIES), 300)
            same(sorted(db.scan_iter("k*")), sorted(keys))
            with db.pipeline() as pipe:
                for key in keys:
                    pipe.delete(key)
                same(pipe.execute(), [1] * 300)
            same((db.eval("return KEYS[1]", 1, "a"), db.ping()), ("a", True))


@pytest.mark.quoin_only
def test_json_documents(server, r):
    user = {"name": "Zoë", "id": 2**63 - 1, "age": 41, "tags": ["a"], "home": {"city": "Oslo"},
            "new": True}
    with redis.Redis(port=server.port, decode_responses=True) as db:
        json = db.json()
        same([json.set("u", "$", user), json.set("u", ".", 1, nx=True)], [True, None])
        same([json.get("u"), json.get("u", ".home.city"), json.get("none")], [user, "Oslo", None])
        same(json.get("u", "$.age", "$..city"), {"$.age": [41], "$..city": ["Oslo"]})
        same([json.numincrby("u", "$.age", 1), json.numincrby("u", ".age", 0.5)], [[42], 42.5])
        same([json.arrappend("u", "$.tags", "b", {"c": 1}), json.arrinsert("u", ".tags", 0, 7),
              json.arrindex("u", "$.tags", "b"), json.arrpop("u", ".tags"),
              json.arrtrim("u", "$.tags", 1, 2), json.arrlen("u", ".tags")],
             [[3], 4, [2], {"c": 1}, [2], 2])
        same([json.strappend("u", "!", "$.home.city"), json.strlen("u", ".home.city"),
              json.toggle("u", ".new"), json.type("u", "$.id"), json.objlen("u"),
              json.objkeys("u", ".home"), json.resp("u", ".tags")],
             [[5], 5, False, ["integer"], 6, ["city"], ["[", "a", "b"]])
        same(json.mget(["u", "none"], "$.age"), [[42.5], None])
        same([json.clear("u", "$.tags"), json.delete("u", "$.home"), db.type("u")],
             [1, 1, "ReJSON-RL"])
        same(json.pipeline().set("v", "$", [1]).get("v").execute(), [True, [1]])
        with pytest.raises(redis.ResponseError):
            json.get("u", ".home")


@pytest.mark.quoin_only
def test_bloom_filters(server, r):
    with redis.Redis(port=server.port) as db:
        bloom = db.bf()
        assert bloom.create("f", 0.001, 10, expansion=4)
        same([bloom.add("f", "a"), bloom.madd("f", "a", "b"), bloom.mexists("f", "b", "c")],
             [1, [0, 1], [1, 0]])
        same(bloom.insert("f", list(range(18)), noCreate=True), [1] * 18)
        info = bloom.info("f")
        same([info.capacity, info.filterNum, info.insertedNum, info.expansionRate], [50, 2, 20, 4])
        # The method scandump refuses to run if hiredis is installed.
        position, chunk = db.execute_command("BF.SCANDUMP", "f", 0)
        while position:
            bloom.loadchunk("copy", position, chunk)
            position, chunk = db.execute_command("BF.SCANDUMP", "f", position)
        same(bloom.mexists("copy", "a", 17, "c"), [1, 1, 0])
        same(sorted(module["name"] for module in db.info("modules")["modules"]), ["ReJSON", "bf"])
        same(sorted(module[b"name"] for module in db.module_list()), [b"ReJSON", b"bf"])
