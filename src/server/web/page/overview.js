// The first view: is all well, and if not, what to do?
import { showProse } from "./bytes.js";
import { Chart, COMMITS, EXECUTION, THROUGHPUT } from "./charts.js";
import { health, healthIfKnown } from "./cluster.js";
import { h, patch, svg } from "./dom.js";
import { EVENT_COLUMNS, fetchEvents } from "./events.js";
import * as format from "./format.js";
import { nodeTable } from "./nodes.js";
import { muted, note, Panel, status, table } from "./parts.js";
import { highest, history, hitRatio, lowest, sum } from "./samples.js";

export const VERDICTS = {
  ok: { word: "Healthy", sentence: "All is well" },
  warning: { word: "Warning", sentence: "The cluster needs attention" },
  critical: { word: "Critical", sentence: "Clients are affected" },
};

const SPAN_MS = 10 * 60 * 1000;
const EVENTS_SHOWN = 6;
const FIGURES = [
  { title: "Commands per second", scope: "all nodes", measure: sum("commands_per_s"), format: format.rate },
  { title: "Wait for commit, mean", scope: "writes, slowest leader", measure: highest("commit_mean_us"), format: format.micros },
  { title: "Execution time, p99", scope: "slowest node", measure: highest("latency_p99_us"), format: format.micros },
  { title: "Hit ratio", scope: "all nodes", measure: hitRatio, format: format.percent },
  { title: "Memory", scope: "fullest node", measure: highest("memory"), format: format.size },
  { title: "Free disk", scope: "fullest node", measure: lowest("disk_free"), format: format.size },
];

function summary({ nodes, shards, backup, import: running }) {
  const up = nodes.filter(({ state }) => state === "up").length;
  const led = shards.filter(({ leader }) => leader !== null).length;
  return [
    `${up} of ${format.counted(nodes.length, "node")} up`,
    `${led} of ${format.counted(shards.length, "shard")} with a leader`,
    backup.time === null ? "no backup" : `last backup ${format.duration(backup.age_s * 1000)} ago`,
    running?.source && `read-only: imports from ${showProse(running.source)}`,
  ].filter(Boolean).map((part, index) => [index > 0 && " · ", h("span", part)]);
}

const finding = ({ severity, problem, advice, guide }) =>
  h("li", status(severity, format.capital(severity)),
    h("div", h("strong", format.capital(showProse(problem))),
      h("p", showProse(advice), guide && muted(` See\u00a0conf/guide/${guide}.`))));

function verdict(report) {
  return [
    h(`div.verdict.${report.verdict}`,
      h("strong", status(report.verdict, VERDICTS[report.verdict].sentence)), muted(summary(report))),
    report.findings.length > 0 && h("ul.findings", report.findings.map(finding)),
  ];
}

function sparkline(values) {
  const top = Math.max(...values) || 1;
  const step = 100 / Math.max(values.length - 1, 1);
  const d = values.map((value, index) => value === null ? ""
    : `${(values[index - 1] ?? null) === null ? "M" : "L"}${(index * step).toFixed(1)} ${(22 - 20 * value / top).toFixed(1)}`);
  return svg("svg", { viewBox: "0 0 100 24", preserveAspectRatio: "none", "aria-hidden": "true" },
    svg("path", { d: d.join("") }));
}

function figure({ title, scope, measure, format }) {
  const values = history.times(SPAN_MS).map((time) => measure(history.at(time)));
  return h("div", h("dt", title),
    h("dd", h("strong", format(values.at(-1))), muted(healthIfKnown() ? scope : "this node"), sparkline(values)));
}

export function overviewView() {
  const state = new Panel("Health");
  const figures = new Panel("Key figures");
  const nodes = new Panel("Nodes", { tools: h("a", { href: "#/nodes" }, "Shards and lag") });
  const events = new Panel("Recent events", { tools: h("a", { href: "#/events" }, "All events") });
  const charts = [THROUGHPUT, COMMITS, EXECUTION].map((definition) => new Chart(definition));
  for (const panel of [state, figures]) panel.element.classList.add("untitled");

  function refresh() {
    const updated = history.update();
    return Promise.all([
      state.load((body) => patch(body, verdict(health()))),
      nodes.load((body) => patch(body, nodeTable(health()))),
      figures.load(async (body) => {
        await updated;
        patch(body, h("dl.figures", FIGURES.map(figure)));
        return history.gaps;
      }),
      ...charts.map((chart) => chart.load(updated, { spanMs: SPAN_MS, scope: "cluster" })),
      events.load(async (body) => {
        const { rows } = await fetchEvents();
        patch(body, rows.length === 0 ? note("Nothing has happened yet.")
          : table("Recent events", EVENT_COLUMNS, rows.slice(0, EVENTS_SHOWN)));
      }),
    ]);
  }

  return {
    element: h("div.stack", state.element, figures.element,
      h("div.grid", charts.map((chart) => chart.element)), nodes.element, events.element),
    refresh,
    redraw: () => charts.forEach((chart) => chart.redraw()),
  };
}
