// Jobs of BullMQ for shards.py, which counts the completed ones.
//
//     node bullmq_load.mjs work PORT           executes jobs until it is stopped
//     node bullmq_load.mjs add PORT COUNT      adds jobs, ten at a time
import { load, run } from "../../tests/clients/programs/tests.mjs";

const { Queue, Worker } = load("bullmq");
const AT_ONCE = 10;

const connect = (port) => ({ connection: { host: "127.0.0.1", port: Number(port) } });

await run({
  async work(port) {
    const options = { ...connect(port), concurrency: AT_ONCE, autorun: false };
    await new Worker("bench", async () => "done", options).run();
  },

  async add(port, count) {
    const queue = new Queue("bench", connect(port));
    let added = 0;
    const addJobs = async () => {
      while (added < Number(count)) await queue.add("job", { number: added++ });
    };
    await Promise.all(Array.from({ length: AT_ONCE }, addJobs));
  },
});
