// Nodes, shards, snapshots, the import and the backup: all from the reply to OBSERVE HEALTH.
import { showProse } from "./bytes.js";
import { health, STATE_TEXTS } from "./cluster.js";
import { h, patch } from "./dom.js";
import { capital, count, counted, dateTime, duration, rate, size } from "./format.js";
import { bar, facts, muted, note, Panel, status, table } from "./parts.js";

// A follower under load always lacks the newest entries for a moment.
const LAG_NOTABLE_MS = 1000;

function nodeState({ state, sick, heard_ms_ago }) {
  if (state === "up") return sick === "none" ? status("ok", "Up") : status("warning", `Sick: ${sick}`);
  return [status(state === "down" ? "critical" : "warning", capital(STATE_TEXTS[state] ?? state)),
    state === "down" && heard_ms_ago !== null && muted(` for ${duration(heard_ms_ago)}`)];
}

const memory = ({ memory, maxmemory }) =>
  maxmemory > 0 ? [size(memory), muted(` of ${size(maxmemory)}`), bar(memory / maxmemory)] : size(memory);

export const nodeTable = (report) => table("Nodes", [
  { title: "Node", cell: ({ node }) => [h("strong", node), node === report.node && muted(" this")] },
  { title: "State", cell: nodeState },
  { title: "Address", cell: ({ address }) => showProse(address ?? "–") },
  { title: "Role", cell: ({ role }) => role },
  { title: "Leads", kind: "number", cell: ({ leads }) => counted(leads, "shard") },
  { title: "Commands/s", kind: "number", cell: ({ commands_per_s }) => rate(commands_per_s) },
  { title: "Clients", kind: "number", cell: ({ clients }) => count(clients) },
  { title: "Memory", kind: "number", cell: memory },
  { title: "Data", kind: "number", cell: ({ data_size }) => size(data_size) },
  { title: "Free disk", kind: "number", cell: ({ disk_free }) => size(disk_free) },
  { title: "Uptime", kind: "number", cell: ({ uptime_s }) => duration(uptime_s && uptime_s * 1000) },
  { title: "Version", cell: ({ version }) => version ?? "–" },
], report.nodes);

function replica(shard, { node, state }) {
  if (shard.leader === node) return h("span.leader", "Leader");
  const follower = shard.followers.find((candidate) => candidate.node === node);
  const lag = follower?.lag > 0 && muted(` ${counted(follower.lag, "entry", "entries")} behind`);
  if (state === "down") return [status("critical", "Down"), lag];
  if (!follower) return muted("unknown");
  if (follower.state === "snapshot") return status("warning", "Receives a snapshot");
  if (follower.behind_ms < LAG_NOTABLE_MS) return [status("ok", "Follows"), lag];
  return [status("warning", `Lags for ${duration(follower.behind_ms)}`), lag];
}

function shardState({ leader, writes }) {
  if (leader === null) return status("critical", "No leader");
  return writes === "ok" ? status("ok", "Available") : status("critical", `Writes ${writes}`);
}

const shardTable = ({ shards, nodes }) => table("Shards", [
  { title: "Shard", cell: ({ shard }) => h("strong", shard) },
  { title: "State", cell: shardState },
  ...nodes.map((node) => ({ title: `Node ${node.node}`, kind: "replica", cell: (shard) => replica(shard, node) })),
  { title: "Term", kind: "number", cell: ({ term }) => count(term) },
  { title: "Committed", kind: "number", cell: ({ commit }) => count(commit) },
  { title: "Applied", kind: "number", cell: ({ applied }) => count(applied) },
], shards);

function snapshotTable({ snapshots }) {
  if (snapshots.length === 0) return note("No snapshot is being sent.");
  return table("Snapshots", [
    { title: "Shard", cell: ({ shard }) => shard },
    { title: "Nodes", cell: ({ from, to }) => `${from} → ${to}` },
    { title: "Sent", cell: ({ bytes, expected_bytes }) =>
      [bar(bytes / (expected_bytes || 1)), size(bytes), muted(` of about ${size(expected_bytes)}`)] },
    { title: "Time", kind: "number", cell: ({ elapsed_ms }) => duration(elapsed_ms) },
  ], snapshots);
}

function importFacts({ import: running }) {
  if (running === null) return note("The cluster does not import from Redis.");
  const level = { following: "ok", abandoned: "critical" }[running.state] ?? "warning";
  return facts([
    ["Source", showProse(running.source)],
    ["State", status(level, capital(running.state))],
    ["Link", running.link ?? "–"],
    ["Keys so far", count(running.keys)],
    ["Not applied yet", size(Math.max(running.read_offset - running.offset, 0))],
    running.error && ["Error", h("span.error", showProse(running.error))],
  ]);
}

function backupFacts({ backup }) {
  if (backup.time === null && !backup.in_progress) return note("The cluster has no backup.");
  return facts([
    ["Age", duration(backup.age_s && backup.age_s * 1000)],
    ["Reaches", dateTime(backup.time)],
    ["In progress", count(backup.in_progress)],
  ]);
}

export function nodesView() {
  const parts = [["Nodes", nodeTable], ["Shards", shardTable], ["Snapshots", snapshotTable],
    ["Import", importFacts], ["Last backup", backupFacts]]
    .map(([title, draw]) => ({ panel: new Panel(title), draw }));
  const [nodes, shards, ...small] = parts.map(({ panel }) => panel.element);
  return {
    element: h("div.stack", nodes, shards, h("div.grid", small)),
    refresh: () => Promise.all(parts.map(({ panel, draw }) => panel.load((body) => patch(body, draw(health()))))),
  };
}
