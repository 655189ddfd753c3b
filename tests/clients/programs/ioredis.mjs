// The client library ioredis. The tests receive the port of an empty server, or all ports of a
// cluster.
import { randomUUID } from "node:crypto";

import { load, rejects, run, same, until } from "./tests.mjs";

const { Cluster, Redis } = load("ioredis");

const range = (count) => Array.from({ length: count }, (_, number) => number);
const connectCluster = (ports) =>
  new Cluster(ports.map((port) => ({ host: "127.0.0.1", port: Number(port) })));

async function scan(client, options) {
  const found = [];
  for await (const keys of client.scanStream(options)) found.push(...keys);
  return [...new Set(found)].sort();
}

const tests = {
  async pipelines_transactions_and_scripts(port) {
    const redis = new Redis(Number(port), { keyPrefix: "app:", enableAutoPipelining: true });
    same(await Promise.all(range(1000).map((number) => redis.set(`n${number}`, number))),
      range(1000).map(() => "OK"));
    const piped = await redis.pipeline().incr("n5").lpush("n5", "x").get("n5").exec();
    same([piped[0], piped[1][0].message.split(" ")[0], piped[2]],
      [[null, 6], "WRONGTYPE", [null, "6"]]);
    const [first, second] = [redis.duplicate(), redis.duplicate()];
    await first.watch("n1");
    await second.set("n1", "changed");
    same(await first.multi().set("n1", "lost").exec(), null);
    same(await first.multi().get("n1").hset("h", { a: 1, b: 2 }).exec(),
      [[null, "changed"], [null, 2]]);
    redis.defineCommand("addAll", {
      numberOfKeys: 1,
      lua: `for _, value in ipairs(ARGV) do redis.call("INCRBY", KEYS[1], value) end
        return redis.call("GET", KEYS[1])`,
    });
    same(await redis.addAll("sum", 1, 2, 3), "6");
    await redis.script("FLUSH");
    same(await redis.addAll("sum", 4), "10"); // NOSCRIPT makes ioredis send the script again
    same((await scan(redis, { match: "app:n99*", count: 50 })).length, 11);
    same((await redis.getBuffer("n1")).toString("hex"), "6368616e676564");
  },

  async a_consumer_group_shares_a_stream(port) {
    const redis = new Redis(Number(port));
    await redis.xgroup("CREATE", "orders", "workers", "$", "MKSTREAM");
    const seen = [];
    const consume = async (name) => {
      const own = redis.duplicate();
      while (seen.length < 500) {
        const reply = await own.xreadgroup("GROUP", "workers", name, "COUNT", 7, "BLOCK", 200,
          "STREAMS", "orders", ">");
        for (const [id, [, number]] of reply?.[0][1] ?? []) {
          seen.push(Number(number));
          await own.xack("orders", "workers", id);
        }
      }
    };
    const consumers = ["a", "b", "c"].map(consume);
    for (const number of range(500)) await redis.xadd("orders", "*", "number", number);
    await Promise.all(consumers);
    same(seen.sort((a, b) => a - b), range(500));
    same(await redis.xpending("orders", "workers"), [0, null, null, null]);
  },

  async subscriptions_and_blocking_requests(port) {
    const [redis, subscriber, waiter] = range(3).map(() => new Redis(Number(port)));
    const received = [];
    subscriber.on("message", (channel, text) => received.push([channel, text]));
    subscriber.on("pmessage", (pattern, channel, text) => received.push([pattern, channel, text]));
    same([await subscriber.subscribe("news"), await subscriber.psubscribe("n*")], [1, 2]);
    same(await redis.publish("news", "hello"), 2);
    await until(() => received.length === 2, "two messages");
    same(received, [["news", "hello"], ["n*", "news", "hello"]]);
    const popped = waiter.blmove("from", "to", "LEFT", "RIGHT", 10);
    await redis.rpush("from", "item");
    same([await popped, await redis.lrange("to", 0, -1)], ["item", ["item"]]);
    subscriber.disconnect(true); // it connects again and repeats its subscriptions
    await until(async () => await redis.publish("news", "again") === 2, "the subscriptions");
    await until(() => received.length >= 4, "messages after the new connection");
  },

  // The caller kills each node of a cluster in plain mode and starts it again. As in the guide, the
  // client selects another node after each lost connection.
  async a_list_of_addresses(count, ...ports) {
    const redis = new Redis({
      port: Number(ports[0]),
      maxRetriesPerRequest: null,
      retryStrategy(times) {
        redis.options.port = Number(ports[times % ports.length]);
        return 50;
      },
    });
    redis.on("error", () => {});
    for (const number of range(Number(count)))
      same(await redis.call("ONCE", randomUUID(), "INCR", "n"), number + 1);
  },

  // The caller kills the server several times. ioredis repeats the requests that have no reply.
  async increments_with_tokens_are_counted_once(port_of_server, count) {
    const redis = new Redis(Number(port_of_server),
      { maxRetriesPerRequest: null, retryStrategy: () => 50 });
    redis.on("error", () => {});
    const replies = [];
    const increment = async () => {
      while (replies.length < Number(count))
        replies.push(await redis.call("ONCE", randomUUID(), "INCR", "n"));
    };
    await Promise.all(range(8).map(increment));
    same(replies.sort((a, b) => a - b), range(replies.length).map((number) => number + 1));
    same(await redis.get("n"), String(replies.length));
  },

  async keys_of_all_slots_in_a_cluster(...ports) {
    const cluster = connectCluster(ports);
    await Promise.all(range(500).map((number) => cluster.set(`k${number}`, number)));
    same(await Promise.all(range(500).map((number) => cluster.get(`k${number}`))),
      range(500).map(String));
    const masters = cluster.nodes("master");
    const found = await Promise.all(masters.map((node) => scan(node, { count: 99 })));
    same(found.flat().length, 500);
    same(await cluster.pipeline().set("{a}1", 1).incr("{a}1").exec(), [[null, "OK"], [null, 2]]);
    same(await cluster.multi().set("{b}1", 1).get("{b}1").exec(), [[null, "OK"], [null, "1"]]);
    await rejects(cluster.mset("k1", 1, "k2", 2), "CROSSSLOT");
    const received = [];
    const subscriber = connectCluster(ports);
    subscriber.on("message", (_, text) => received.push(text));
    await subscriber.subscribe("news");
    await cluster.publish("news", "hello");
    await until(() => received.length === 1, "a message in the cluster");
  },

  // The caller kills a node meanwhile. A write may fail, but if it succeeds, its value must remain.
  async no_acknowledged_write_is_lost_in_a_cluster(...ports) {
    const cluster = connectCluster(ports);
    const acknowledged = [];
    let errors = 0;
    const end = Date.now() + 4000;
    const write = async (client) => {
      for (let number = 0; Date.now() < end; number++) {
        const key = `${client}:${number}`;
        await cluster.set(key, key).then(() => acknowledged.push(key), () => errors++);
      }
    };
    await Promise.all(range(8).map(write));
    const values = await Promise.all(acknowledged.map((key) => cluster.get(key)));
    same(values.filter((value, place) => value !== acknowledged[place]), [], "lost values:");
    same(acknowledged.length > 100, true, `${acknowledged.length} writes, ${errors} errors;`);
  },
};

await run(tests);
