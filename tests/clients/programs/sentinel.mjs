// The Sentinel modes of ioredis and node-redis, for sentinel_test.py. The arguments are sentinel ports.
import { load, run, same, sleep, until } from "./tests.mjs";

const name = "mymaster";
const addresses = (ports) => ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));

function ioredis(ports, options = {}) {
  const Redis = load("ioredis");
  return new Redis({ name, sentinels: addresses(ports), ...options }).on("error", () => {});
}

function nodeRedis(ports, options = {}) {
  const { createSentinel } = load("redis");
  return createSentinel({ name, sentinelRootNodes: addresses(ports), ...options })
    .on("error", () => {})
    .connect();
}

async function count(client, key) {
  for (;;) {
    await client.incr(key).catch((error) => console.error(key, error.message));
    await sleep(20);
  }
}

await run({
  async count_with_ioredis(...ports) {
    // ioredis gives up if its optional detector receives the event while it connects anew.
    const detecting = ioredis(ports, { failoverDetector: true });
    detecting.on("end", () => detecting.connect().catch(() => {}));
    await Promise.all([
      count(ioredis(ports), "ioredis"),
      count(detecting, "ioredis, failoverDetector"),
    ]);
  },

  async count_with_node_redis(...ports) {
    await Promise.all([
      count(await nodeRedis(ports), "node-redis"),
      count(await nodeRedis(ports, { RESP: 3 }), "node-redis, RESP3"),
    ]);
  },

  async read_from_replicas(...ports) {
    const replica = ioredis(ports, { role: "slave" });
    await until(async () => (await replica.role())[0] === "slave", "a replica");
    same(await replica.get("key"), "value");
    same(await (await nodeRedis(ports, { replicaPoolSize: 1 })).get("key"), "value");
  },
});
