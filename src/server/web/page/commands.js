// The commands of all nodes by their execution time, and the slow ones. A forwarded command counts
// only on the node of its client, so the figures of the nodes can be added.
import { slowView } from "./activity.js";
import { show } from "./bytes.js";
import { nodeName, queryNodes } from "./cluster.js";
import { h } from "./dom.js";
import { clock, micros, percent } from "./format.js";
import { bar, choice, Listing, numberColumn } from "./parts.js";

const COUNTERS = ["calls", "usec", "failed_calls", "rejected_calls"];

// Returns { run, commands: Map(name -> the numbers of its lines) }.
function parseInfo(text) {
  const commands = new Map();
  for (const [, name, fields] of text.matchAll(/^(?:cmdstat|latency_percentiles_usec)_(.+):(.*)/gm)) {
    const numbers = fields.split(",").map((field) => field.split("=")).map(([key, number]) => [key, Number(number)]);
    commands.set(name, { ...commands.get(name), ...Object.fromEntries(numbers) });
  }
  return { run: text.match(/^run_id:(.*)/m)?.[1], commands };
}

// A restart and CONFIG RESETSTAT set the counters back.
const continues = (base, now) => base.run === now.run &&
  [...base.commands].every(([name, { calls }]) => now.commands.get(name)?.calls >= calls);

// Each reading is { commands, base }. A percentile cannot be subtracted, so it is left out with a base.
function rowsOf(readings) {
  const sums = new Map();
  for (const { commands, base } of readings) {
    for (const [name, numbers] of commands) {
      const row = sums.get(name) ?? { name: show(name).replace("|", " ").toUpperCase(), p99: -Infinity };
      for (const counter of COUNTERS)
        row[counter] = (row[counter] ?? 0) + Math.max(numbers[counter] - (base?.get(name)?.[counter] ?? 0), 0);
      if (!base && numbers.p99 > row.p99) row.p99 = numbers.p99;
      sums.set(name, row);
    }
  }
  const rows = [...sums.values()].filter((row) => row.calls + row.rejected_calls > 0);
  const total = rows.reduce((sum, { usec }) => sum + usec, 0);
  return rows.map((row) => ({ ...row, share: row.usec / (total || 1), mean: row.usec / (row.calls || 1) }));
}

export function commandsView() {
  let bases = null; // node -> its first reading of the period; null: since the start
  const slow = slowView();
  const scope = choice("Show", [["cluster", "Cluster"]], load);
  const period = choice("Period", [["start", "Since the start or reset"], ["now", "From now on"]], () => {
    bases = period.control.value === "now" ? new Map() : null;
    period.control.options[1].text = bases ? `Since ${clock(Date.now())}` : "From now on";
    load();
  });
  const listing = new Listing("Commands by time", {
    hint: "Execution only, without the wait for commit",
    columns: [
      { title: "Command", kind: "wide", cell: ({ name }) => h("span.data", name), order: ({ name }) => name },
      numberColumn("Total time", "usec", micros), numberColumn("Share", "share", (share) => [percent(share), bar(share)]),
      numberColumn("Calls", "calls"), numberColumn("Mean", "mean", micros), numberColumn("p99, slowest node", "p99", micros),
      numberColumn("Failed", "failed_calls"), numberColumn("Refused", "rejected_calls"),
    ],
    sortedBy: "Total time",
    textOf: ({ name }) => name,
    empty: "No command was executed in this period.",
  });
  listing.element.classList.add("short");
  listing.panel.state.before(h("div.toolbar", scope, period));

  function readingOf({ node, value }) {
    const now = parseInfo(value);
    if (bases && !bases.has(node)) bases.set(node, now);
    else if (bases && !continues(bases.get(node), now)) bases.set(node, { run: now.run, commands: new Map() });
    return { node, commands: now.commands, base: bases?.get(node).commands };
  }

  async function fetchRows() {
    const { replies, gaps } = await queryNodes(() => ["INFO", "server", "commandstats", "latencystats"]);
    for (const { node } of replies)
      if (![...scope.control.options].some(({ value }) => value === `${node}`))
        scope.control.append(h("option", { value: node }, nodeName(node)));
    const isShown = ({ node }) => ["cluster", `${node}`].includes(scope.control.value);
    return { rows: rowsOf(replies.map(readingOf).filter(isShown)), gaps };
  }

  // The loads take turns: an older reading that arrives late would look like a reset.
  let loaded = Promise.resolve();
  function load() {
    return (loaded = loaded.then(() => listing.load(fetchRows)));
  }

  return {
    element: h("div.stack", listing.element, slow.element),
    refresh: () => Promise.all([load(), slow.refresh()]),
  };
}
