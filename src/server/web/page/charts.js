// Charts of OBSERVE HISTORY, drawn by dygraphs.
import { nodeName } from "./cluster.js";
import { color, h, patch } from "./dom.js";
import { clock, micros, percent, rate, size } from "./format.js";
import { choice, muted, Panel } from "./parts.js";
import { highest, history, hitRatio, lowest, sum } from "./samples.js";

// The legend and the titles of dygraphs write HTML, so these plugins are left out. The labels of
// the axes are HTML too, but they are made only from numbers.
const HAS_DYGRAPHS = "Dygraph" in window; // a server can be built without this library
if (HAS_DYGRAPHS) Dygraph.PLUGINS = [Dygraph.Plugins.Axes, Dygraph.Plugins.Grid];

const COLOR_COUNT = 6;
const MINUTE_MS = 60 * 1000;

// `combined` explains the lines of the whole cluster. The first line is the one that compares nodes.
export const THROUGHPUT = { title: "Throughput", combined: "all nodes", format: rate,
  lines: { Commands: sum("commands_per_s"), Errors: sum("errors_per_s") }, unit: "/s" };
// Neither of these is the whole latency that a client sees, so the titles avoid this word.
export const COMMITS = { title: "Wait for commit", combined: "slowest leader", format: micros,
  lines: { "p99 (estimate)": highest("commit_p99_us"), Mean: highest("commit_mean_us") } };
export const EXECUTION = { title: "Execution time", combined: "slowest node", format: micros,
  lines: { p99: highest("latency_p99_us"), "p99.9": highest("latency_p999_us"), p50: highest("latency_p50_us") } };
const CHARTS = [
  THROUGHPUT,
  COMMITS,
  EXECUTION,
  { title: "Hit ratio", combined: "all nodes", format: percent, top: 1.04, lines: { Hits: hitRatio } },
  { title: "Clients", combined: "all nodes", format: rate, lines: { Connected: sum("clients") } },
  { title: "Processor", combined: "busiest node", format: percent,
    lines: { Process: highest("cpu"), "Event loop": highest("loop_cpu") } },
  { title: "Disk traffic", combined: "all nodes", format: size, unit: "/s",
    lines: { Written: sum("disk_written_bytes_per_s"), Read: sum("disk_read_bytes_per_s") } },
  { title: "Network: clients", combined: "all nodes", format: size, unit: "/s",
    lines: { Sent: sum("output_bytes_per_s"), Received: sum("input_bytes_per_s") } },
  { title: "Network: nodes", combined: "all nodes", format: size, unit: "/s",
    lines: { Sent: sum("peer_output_bytes_per_s"), Received: sum("peer_input_bytes_per_s") } },
  { title: "Memory", combined: "fullest node", format: size, lines: { Used: highest("memory") } },
  { title: "Paging", combined: "all nodes", format: rate, unit: "/s",
    lines: { "Keys loaded from disk": sum("cold_loads_per_s") } },
  { title: "Requests over several shards", combined: "all nodes", format: rate, unit: "/s",
    lines: { Writes: sum("txn_writes_per_s"), Reads: sum("txn_reads_per_s"), Conflicts: sum("txn_conflicts_per_s") } },
  { title: "Eviction", combined: "all nodes", format: rate, unit: "/s", lines: { Keys: sum("evictions_per_s") } },
  { title: "Data", combined: "fullest node", format: size, lines: { Size: highest("data_size") } },
  { title: "Log", combined: "fullest node", format: size, lines: { Size: highest("wal_size") } },
  { title: "Syncs of the log", combined: "slowest node", format: micros,
    lines: { "Mean duration": highest("log_sync_us") } },
  { title: "Free disk", combined: "fullest node", format: size, lines: { Free: lowest("disk_free") } },
];

const knownNodes = () => [...history.nodes.keys()].sort((a, b) => a - b);

export class Chart {
  #graph = null;
  #rows = []; // [time, a value for each line]
  #names = [];
  #spanMs = 0;
  #selected = null; // a time
  peers = [this]; // the charts that show the same selected time

  constructor(definition) {
    this.definition = definition;
    this.hint = muted();
    this.time = h("time.muted");
    this.panel = new Panel(definition.title, { hint: this.hint, tools: this.time });
    this.element = this.panel.element;
    this.legend = h("div.legend");
    this.plot = h("div.plot", !HAS_DYGRAPHS && muted("No chart: this server was built without dygraphs."));
    this.panel.body.append(this.legend, h("div.chart", {
      tabindex: 0, role: "img", "aria-label": `Chart: ${definition.title}. The arrow keys select a time.`,
      onkeydown: (event) => this.#handleKey(event), onblur: () => this.#selectAll(null),
    }, this.plot));
    new ResizeObserver(() => this.redraw()).observe(this.plot);
  }

  // `updated` is the promise of history.update. `scope` is "cluster", "each", or a node.
  load(updated, { spanMs, scope }) {
    return this.panel.load(async () => {
      await updated;
      const all = Object.entries(this.definition.lines);
      const lines = scope === "each"
        ? knownNodes().map((node) => [nodeName(node), all[0][1], node])
        : all.map(([name, measure]) => [name, measure, scope === "cluster" ? null : Number(scope)]);
      const isCombined = scope === "cluster" && history.nodes.size > 1;
      this.hint.textContent = scope === "each" ? all[0][0] : isCombined ? this.definition.combined : "";
      this.#names = lines.map(([name]) => name);
      this.#spanMs = spanMs;
      this.#rows = history.times(spanMs).map((time) =>
        [time, ...lines.map(([, measure, node]) => measure(history.at(time, node)))]);
      this.redraw();
    });
  }

  redraw() {
    if (HAS_DYGRAPHS && this.#rows.length > 0 && this.plot.clientWidth > 0) {
      if (this.#graph) {
        this.#graph.updateOptions({ file: this.#rows, ...this.#options() });
        this.#graph.resize();
      } else {
        this.#graph = new Dygraph(this.plot, this.#rows, this.#options());
      }
    }
    this.#select(this.#selected);
  }

  #options() {
    const { format, top } = this.definition;
    const end = this.#rows.at(-1)[0];
    // The axis of a young node begins at its start, but covers at least two minutes.
    const start = Math.max(end - this.#spanMs, Math.min(this.#rows[0][0], end - 2 * MINUTE_MS));
    const peak = Math.max(...this.#rows.map(([, ...values]) => Math.max(...values)));
    const grid = color("line");
    return {
      labels: ["time", ...this.#names],
      colors: this.#names.map((_, index) => color(`series-${index % COLOR_COUNT}`)),
      dateWindow: [start, end],
      valueRange: [0, top ?? (peak * 1.15 || 1)],
      strokeWidth: 1.5,
      drawGapEdgePoints: true,
      pointSize: 1,
      fillGraph: this.#names.length <= 2,
      fillAlpha: 0.08,
      gridLineColor: grid,
      gridLineWidth: 1,
      axisLineColor: grid,
      axisLabelFontSize: 11,
      rightGap: 8,
      interactionModel: {},
      highlightCallback: (_, time) => this.#selectAll(time),
      unhighlightCallback: () => this.#selectAll(null),
      axes: {
        x: { drawGrid: false, ticker: timeTicks },
        y: { axisLabelWidth: 56, pixelsPerLabel: 26, labelsKMG2: format === size,
          axisLabelFormatter: (value) => format(value) },
      },
    };
  }

  #selectAll(time) {
    for (const chart of this.peers) chart.#select(time);
  }

  // Shows the values of this time in the legend, or the newest values.
  #select(time) {
    const { format, unit = "" } = this.definition;
    const index = this.#rows.findIndex((row) => row[0] === time);
    this.#selected = index < 0 ? null : time;
    this.#graph?.setSelection(index < 0 ? false : index);
    const row = this.#rows.at(index);
    if (!row) return patch(this.legend, muted("The first sample follows in a few seconds."));
    patch(this.legend, this.#names.map((name, line) =>
      h(`span.series-${line % COLOR_COUNT}`, `${name} `,
        h("strong", format(row[line + 1]), row[line + 1] !== null && unit))));
    patch(this.time, clock(row[0]));
  }

  #handleKey(event) {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!step || event.altKey || this.#rows.length === 0) return;
    event.preventDefault();
    const [first, last] = [this.#rows[0][0], this.#rows.at(-1)[0]];
    const time = (this.#selected ?? last) + step * history.intervalMs * (event.shiftKey ? 12 : 1);
    this.#selectAll(Math.min(Math.max(time, first), last));
  }
}

function timeTicks(start, end, pixels) {
  const step = [0.5, 1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE_MS)
    .find((ms) => pixels * ms / (end - start) >= (ms < MINUTE_MS ? 80 : 54)) ?? 60 * MINUTE_MS;
  const ticks = [];
  for (let v = Math.ceil(start / step) * step; v <= end; v += step)
    if ((end - v) / (end - start) * pixels > 25)
      ticks.push({ v, label: clock(v).slice(0, step < MINUTE_MS ? 8 : 5) });
  return ticks;
}

export function chartsView() {
  const charts = CHARTS.map((definition) => new Chart(definition));
  for (const chart of charts) chart.peers = charts;
  const scope = choice("Show", [["cluster", "Cluster"], ["each", "Each node"]], refresh);
  const span = choice("Period", [[60, "Last hour"], [30, "Last 30 minutes"], [10, "Last 10 minutes"]], refresh);
  const gaps = muted();

  async function refresh() {
    const updated = history.update();
    const settings = { spanMs: span.control.value * MINUTE_MS, scope: scope.control.value };
    await Promise.all(charts.map((chart) => chart.load(updated, settings)));
    for (const node of knownNodes())
      if (![...scope.control.options].some(({ value }) => value === `${node}`))
        scope.control.append(h("option", { value: node }, nodeName(node)));
    patch(gaps, history.gaps.length > 0 && `Incomplete. ${history.gaps.join(" ")}`);
  }

  return {
    element: h("div.stack", h("div.toolbar", scope, span, gaps), h("div.grid", charts.map((chart) => chart.element))),
    refresh,
    redraw: () => charts.forEach((chart) => chart.redraw()),
  };
}
