// Sums of keys by their prefixes, in bounded memory.
//
// Names such as user:17:cart have as many prefixes as keys. So at a limit, the lighter half of the
// prefixes is dropped; their keys still count in their parents. A dropped prefix may return, and
// then has only lower bounds. It competes with the weight that it may have missed, so a heavy prefix
// is kept however late it appears (Manku and Motwani, "Approximate Frequency Counts over Data
// Streams", 2002).
import { fromArray, toArray } from "./bytes.js";

const PREFIXES_MAX = 10000;
const TOP_LEVEL_KEPT_MAX = 1000; // A top level of up to this size loses no prefix, however light.
const DEPTH_MAX = 8;
const NAME_SIZE_MAX = 512; // Longer keys and prefixes are counted, but not stored.
const KEYS_MAX = 20; // for each prefix

// A slice of a string would keep the whole response in memory.
const copy = (bytes) => fromArray(toArray(bytes));

class Prefix {
  count = 0;
  weight = 0;
  children = new Map(); // name -> Prefix
  keys = []; // { name, weight } of the heaviest keys without a further separator, descending

  constructor(name, missed) {
    this.name = name;
    this.missed = missed; // the most weight that may be missing; 0: the sums are exact
    this.dropped = missed; // the value of `missed` for new children
  }

  get weightMax() {
    return this.weight + this.missed;
  }

  *descendants() {
    for (const child of this.children.values()) {
      yield child;
      yield* child.descendants();
    }
  }

  offerKey(name, weight) {
    if (name.length > NAME_SIZE_MAX || weight <= this.keys[KEYS_MAX - 1]?.weight) return;
    this.keys.push({ name: copy(name), weight });
    this.keys.sort((a, b) => b.weight - a.weight).splice(KEYS_MAX);
  }

  dropUpTo(weight) {
    const keepsAll = this.name === "" && this.children.size <= TOP_LEVEL_KEPT_MAX;
    for (const child of this.children.values()) {
      if (keepsAll || child.weightMax > weight) {
        child.dropUpTo(weight);
      } else {
        this.children.delete(child.name);
        this.dropped = Math.max(this.dropped, child.weightMax);
      }
    }
  }
}

export class Prefixes {
  root = new Prefix("", 0);
  #count = 0;

  constructor(separator) {
    this.separator = separator;
  }

  // `weight` is positive.
  add(key, weight) {
    let prefix = this.root;
    for (let depth = 0; ; depth++) {
      prefix.count++;
      prefix.weight += weight;
      const end = key.indexOf(this.separator, prefix.name.length) + 1;
      if (end === 0 || end > NAME_SIZE_MAX || depth === DEPTH_MAX) break;
      const name = key.slice(0, end);
      prefix = prefix.children.get(name) ?? this.#addChild(prefix, copy(name));
    }
    prefix.offerKey(key, weight);
    if (this.#count > PREFIXES_MAX) this.#dropLighterHalf();
  }

  #addChild(parent, name) {
    this.#count++;
    return parent.children.set(name, new Prefix(name, parent.dropped)).get(name);
  }

  #dropLighterHalf() {
    const weights = Float64Array.from(this.root.descendants(), (prefix) => prefix.weightMax).sort();
    this.root.dropUpTo(weights[weights.length >> 1]);
    this.#count = [...this.root.descendants()].length;
  }
}
