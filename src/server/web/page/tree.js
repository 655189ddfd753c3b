// The keys of a search as a tree of prefixes, with their memory.
//
// SCAN goes through the slots in order, and a hash tag or a key group puts a whole prefix into one
// slot. So the first keys are no fair sample, and the tree extrapolates nothing from them.
import { parseShown, show } from "./bytes.js";
import { h, patch } from "./dom.js";
import { count, counted, percent, size } from "./format.js";
import { bar, errorNote, keyAddress, keyName, muted, note, status, table } from "./parts.js";
import { Prefixes } from "./prefixes.js";
import { isError } from "./resp.js";
import { probeKey, scanOnce } from "./scan.js";
import { orThrow, queryAll, readAll } from "./server.js";

const SCAN_COUNT = 500;
const FIRST_SCANS = 20; // More work for the server needs a click.
const ROWS_MAX = 50; // for each prefix
const DRAW_EVERY_MS = 500;

// Returns the visible rows below `parent`. On each level, they add up to their parent.
function rowsOf(parent, opened, depth = 0) {
  const shown = [...parent.children.values(), ...parent.keys.map((key) => ({ ...key, count: 1 }))]
    .sort((a, b) => b.weight - a.weight || (a.name < b.name ? -1 : 1)).slice(0, ROWS_MAX);
  const left = (field) => shown.reduce((rest, entry) => rest - entry[field], parent[field]);
  const rest = { isRest: true, count: left("count"), weight: left("weight"), missed: parent.missed };
  return [...shown, ...(rest.count > 0 ? [rest] : [])].flatMap((entry) => [{ ...entry, parent, depth },
    ...(entry.children && opened.has(entry.name) ? rowsOf(entry, opened, depth + 1) : [])]);
}

export class Tree {
  #opened = new Set(); // names of prefixes
  #cursor = "0";
  #scansLeft = 0;
  #isRunning = false;
  #isComplete = false;
  #hasSizes; // false: each key has the weight 1
  #total = null; // the keys of the database, if the user may count them
  #failure = null;

  // `search` is { database, pattern, type }. `listPrefix(name)` shows all keys with a prefix.
  constructor(search, separator, listPrefix) {
    Object.assign(this, { search, listPrefix, prefixes: new Prefixes(separator) });
    this.progress = muted();
    this.button = h("button", { onclick: () => (this.#isRunning ? this.stop() : this.#run(Infinity)) });
    this.notes = h("div", { role: "status" });
    this.body = h("div", { onclick: (event) => this.#handleClick(event) });
    this.element = h("section.panel.tree", { "aria-label": "Prefixes" },
      h("div.head", h("h2", "Prefixes"), this.progress, h("span.tools", this.button)), this.notes, this.body);
    this.#run(FIRST_SCANS);
  }

  stop() {
    this.#scansLeft = 0;
  }

  async #run(scans) {
    [this.#scansLeft, this.#isRunning, this.#failure] = [scans, true, null];
    this.#draw();
    try {
      if (this.#hasSizes === undefined) await this.#prepare();
      for (let drawnAt = 0; !this.#isComplete && this.#scansLeft-- > 0;) {
        await this.#readMore();
        if (performance.now() - drawnAt < DRAW_EVERY_MS) continue;
        this.#draw();
        drawnAt = performance.now();
      }
    } catch (error) {
      this.#failure = error;
    }
    this.#isRunning = false;
    this.#draw();
  }

  async #prepare() {
    const [usage, total] = await queryAll([["MEMORY", "USAGE", probeKey(this.search)], ["DBSIZE"]]);
    if (!isError(total)) [this.#total] = await readAll(this.search.database, [["DBSIZE"]]);
    this.#hasSizes = !usage?.isDenial;
  }

  // A step that fails counts nothing, so that it can be repeated.
  async #readMore() {
    const [cursor, keys] = await scanOnce(this.search, this.#cursor, SCAN_COUNT);
    const weights = !this.#hasSizes ? keys.map(() => 1)
      : (await readAll(this.search.database, keys.map((key) => ["MEMORY", "USAGE", key]))).map(orThrow);
    keys.forEach((key, index) => weights[index] !== null && this.prefixes.add(key, weights[index]));
    [this.#cursor, this.#isComplete] = [cursor, cursor === "0"];
  }

  #handleClick({ target }) {
    const { toggle, list } = target.closest("button")?.dataset ?? {};
    if (list !== undefined) this.listPrefix(parseShown(list));
    if (toggle === undefined) return;
    if (!this.#opened.delete(parseShown(toggle))) this.#opened.add(parseShown(toggle));
    this.#draw();
  }

  #draw() {
    const { root } = this.prefixes;
    const hasTotal = !this.search.pattern && !this.search.type && this.#total >= root.count && this.#total > 0;
    const keys = counted(root.count, "key");
    patch(this.progress, this.#isComplete ? `All ${keys}`
      : hasTotal ? `${count(root.count)} of ${counted(this.#total, "key")}` : `${keys} so far`,
    this.#hasSizes && `, ${size(root.weight)}`);
    patch(this.button, this.#isRunning ? "Stop" : "Read all");
    this.button.hidden = this.#isComplete;
    patch(this.notes, this.#failure && errorNote(this.#failure),
      !this.#isComplete && h("p.gaps", status("warning", "Incomplete. "), "Even a big prefix may still be missing.",
        this.#hasSizes && " Reading loads the values that are only on disk."),
      this.#hasSizes === false && h("p.gaps.muted", "Only counts: your user may not run MEMORY USAGE on all " +
        "these keys. Search for a prefix that it may read."));
    patch(this.body, root.count > 0 ? this.#table() : this.#isComplete && note("No key matches."));
  }

  #table() {
    const { root } = this.prefixes;
    const bound = (row) => (row.children || row.isRest) && (!this.#isComplete || row.missed > 0) && "≥ ";
    return table("Tree of prefixes", [
      { title: "Name", kind: "wide", cell: (row) =>
        h("div.branch", Array.from({ length: row.depth }, () => h("i")), this.#nameOf(row)) },
      { title: "Keys", kind: "number", cell: (row) => [bound(row), count(row.count)] },
      this.#hasSizes && { title: "Memory", kind: "number", cell: (row) => [bound(row), size(row.weight)] },
      { title: this.#isComplete ? "Share" : "Share so far", kind: "number",
        cell: ({ weight }) => [percent(weight / root.weight), bar(weight / root.weight)] },
    ].filter(Boolean), rowsOf(root, this.#opened));
  }

  #nameOf({ name, parent, children, isRest }) {
    if (isRest) return h("button.link", { "data-list": show(parent.name), title: "List the keys of this prefix" }, "Others");
    if (!children) return h("a.data", { href: keyAddress(this.search.database, name) }, keyName(name));
    return h("button.data", { "data-toggle": show(name), "aria-expanded": `${this.#opened.has(name)}` },
      keyName(name.slice(parent.name.length)));
  }
}
