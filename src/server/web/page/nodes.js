// Nodes, shards, snapshots, the import and the backup from OBSERVE HEALTH, and the resources of the
// nodes from OBSERVE HISTORY.
import { showProse } from "./bytes.js";
import { health, STATE_TEXTS } from "./cluster.js";
import { h, patch } from "./dom.js";
import { capital, count, counted, dateTime, duration, percent, rate, size } from "./format.js";
import { bar, facts, muted, note, Panel, status, table } from "./parts.js";
import { history } from "./samples.js";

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

const gauge = (ratio) => [percent(ratio), Number.isFinite(ratio) && bar(ratio)];
const traffic = (title, name) =>
  ({ title, kind: "number", cell: (row) => [size(row[name]), Number.isFinite(row[name]) && "/s"] });

// The last sample of a node that does not answer would look current, so it is left out.
const resourceTable = ({ nodes }) => table("Resources", [
  { title: "Node", cell: ({ node }) => h("strong", node) },
  { title: "Processor", kind: "number", cell: ({ cpu }) => percent(cpu) },
  { title: "Event loop", kind: "number", cell: ({ loop_cpu }) => gauge(loop_cpu) },
  { title: "Free disk", kind: "number", cell: ({ disk_free, disk_size }) =>
    disk_size > 0 ? [size(disk_free), muted(` of ${size(disk_size)}`)] : "–" },
  traffic("Disk reads", "disk_read_bytes_per_s"), traffic("Disk writes", "disk_written_bytes_per_s"),
  traffic("From clients", "input_bytes_per_s"), traffic("To clients", "output_bytes_per_s"),
  traffic("From nodes", "peer_input_bytes_per_s"), traffic("To nodes", "peer_output_bytes_per_s"),
], nodes.map(({ node, state }) => ({ node, ...(state === "up" && history.at(history.end, node)[0]) })));

async function fillResources(body) {
  await history.update();
  patch(body, resourceTable(health()));
  return history.gaps;
}

function replica(shard, { node, state }) {
  if (shard.leader === node) return h("span.leader", "Leader");
  const follower = shard.followers.find((candidate) => candidate.node === node);
  if (!follower && shard.followers.length > 0) return muted("–"); // The node is no member of this shard.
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
      [bar(bytes / (expected_bytes || 1)), size(bytes),
        muted(` of about ${size(Math.max(bytes, expected_bytes))}`)] },
    { title: "Running for", kind: "number", cell: ({ elapsed_ms }) => duration(elapsed_ms) },
  ], snapshots);
}

function importState({ state, link, error }) {
  if (state === "abandoned") return status("critical", "Abandoned");
  if (error) return status("warning", "Interrupted");
  if (state === "loading") return status("warning", "Copying");
  return link === "up" ? status("ok", "Following") : status("warning", "Connecting");
}

// The offset of the master is not known here. So the panel shows no lag, which would be 0 while
// the link is down or slow, and could make an operator end the import too early.
function importFacts({ import: running }) {
  if (running === null) return note("The cluster does not import from Redis.");
  const isComplete = running.state === "following";
  return facts([
    running.source && ["Source", showProse(running.source)],
    ["State", importState(running)],
    ["Link", running.link],
    [isComplete ? "Keys" : "Keys so far", count(running.keys)],
    isComplete && ["Applied up to offset", count(running.offset)],
    running.error && ["Error", h("span.error", showProse(running.error))],
  ]);
}

function backupFacts({ backup: { time, age_s, in_progress } }) {
  if (time === null)
    return note(in_progress > 0 ? "The first backup is running." : "The cluster has no backup.");
  return facts([
    ["Age", duration(age_s * 1000)],
    ["Has the writes up to", dateTime(time)],
    in_progress > 0 && ["Running now", counted(in_progress, "backup")],
  ]);
}

export function nodesView() {
  const parts = [["Nodes", nodeTable], ["Shards", shardTable], ["Snapshots", snapshotTable],
    ["Import", importFacts], ["Last backup", backupFacts]]
    .map(([title, draw]) => ({ panel: new Panel(title), draw }));
  const [nodes, shards, snapshots, ...small] = parts.map(({ panel }) => panel.element);
  const resources = new Panel("Resources", { hint: "The last 5 seconds; 100 % of the processor is one core" });
  return {
    element: h("div.stack", nodes, resources.element, shards, snapshots, h("div.grid", small)),
    refresh: () => Promise.all([resources.load(fillResources),
      ...parts.map(({ panel, draw }) => panel.load((body) => patch(body, draw(health()))))]),
  };
}
