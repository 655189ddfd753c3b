// The samples of the last hour from all nodes. Each update fetches only the new ones.
import { now, queryNodes } from "./cluster.js";

const HOUR_MS = 3600 * 1000;

export class Samples {
  nodes = new Map(); // node -> Map(time -> sample), in the order of time
  gaps = [];
  intervalMs = 5000;
  end = 0; // the newest time that all answering nodes have sampled
  #fetchedAt = -Infinity;

  // `sampleAt(reply, index)` returns the sample for reply.times[index].
  constructor(subcommand, sampleAt) {
    this.subcommand = subcommand;
    this.sampleAt = sampleAt;
  }

  async update() {
    if (performance.now() - this.#fetchedAt < this.intervalMs / 2) return;
    const { replies, gaps } =
      await queryNodes((node) => ["OBSERVE", this.subcommand, "SINCE", this.#lastTime(node)]);
    this.#fetchedAt = performance.now();
    this.gaps = gaps;
    for (const { node, value } of replies) {
      const samples = this.nodes.get(node) ?? new Map();
      value.times.forEach((time, index) => samples.set(time, this.sampleAt(value, index)));
      this.nodes.set(node, samples);
      this.intervalMs = value.interval_ms;
    }
    // A sum would drop at a time that only some nodes have reached yet.
    const ends = replies.map(({ node }) => this.#lastTime(node));
    const newest = Math.max(...ends);
    this.end = Math.min(...ends.filter((end) => end >= newest - this.intervalMs));
    for (const samples of this.nodes.values())
      for (const time of samples.keys()) if (time < now() - HOUR_MS) samples.delete(time);
  }

  #lastTime(node) {
    return Math.max(0, ...(this.nodes.get(node)?.keys() ?? []));
  }

  // Returns the times of the last `spanMs`, from the first sample on, including missing ones.
  times(spanMs = HOUR_MS) {
    const first = Math.min(...[...this.nodes.values()].map((samples) => Math.min(...samples.keys())));
    const times = [];
    for (let time = this.end; time >= Math.max(first, this.end - spanMs); time -= this.intervalMs)
      times.push(time);
    return times.reverse();
  }

  // Returns the samples of all nodes for this time, or only that of `node`.
  at(time, node = null) {
    const maps = node === null ? [...this.nodes.values()] : [this.nodes.get(node)];
    return maps.map((samples) => samples?.get(time)).filter(Boolean);
  }
}

export const history = new Samples("HISTORY", ({ series }, index) =>
  Object.fromEntries(Object.entries(series).map(([name, values]) => [name, values[index]])));

// The functions below return a measure: a function from the samples of one time to a number or null.
const combine = (reduce) => (name) => (samples) => {
  const values = samples.map((sample) => sample[name]).filter(Number.isFinite);
  return values.length > 0 ? values.reduce(reduce) : null;
};
export const sum = combine((a, b) => a + b);
export const highest = combine((a, b) => Math.max(a, b));
export const lowest = combine((a, b) => Math.min(a, b));

export function hitRatio(samples) {
  const hits = sum("hits_per_s")(samples);
  const reads = hits + sum("misses_per_s")(samples);
  return reads > 0 ? hits / reads : null;
}
