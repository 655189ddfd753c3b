// The events of all nodes in one list. Each update fetches only the new ones.
import { auditPart } from "./audit.js";
import { showProse } from "./bytes.js";
import { nodeName, queryNodes } from "./cluster.js";
import { h } from "./dom.js";
import { capital, dateTime } from "./format.js";
import { Listing, muted, NODE_COLUMN, status } from "./parts.js";

const EVENTS_MAX = 512; // for each node, as in the server
const logs = new Map(); // node -> { started, last, events }

// Returns false if the node has restarted, so that its ids begin anew and the reply lacks events.
function store(node, { started, last, events }) {
  const log = logs.get(node) ?? { started, last: 0, events: [] };
  if (log.started !== started) {
    logs.set(node, { ...log, started, last: 0 });
    return false;
  }
  const added = events.filter(({ id }) => id > log.last).map((event) => ({ ...event, node }));
  logs.set(node, { started, last: Math.max(last, log.last), events: [...log.events, ...added].slice(-EVENTS_MAX) });
  return true;
}

// Returns { rows, gaps }, the newest event first.
export async function fetchEvents() {
  const { replies, gaps } = await queryNodes((node) => ["OBSERVE", "EVENTS", "SINCE", logs.get(node)?.last ?? 0]);
  if (replies.map(({ node, value }) => store(node, value)).includes(false)) return fetchEvents();
  const rows = [...logs.values()].flatMap(({ events }) => events);
  return { rows: rows.sort((a, b) => b.time - a.time || b.id - a.id), gaps };
}

export const EVENT_COLUMNS = [
  { title: "Time", cell: ({ time }) => muted(dateTime(time)), order: ({ time }) => time },
  NODE_COLUMN,
  { title: "Level", cell: ({ level }) => status(level === "warning" ? "warning" : "note", capital(level)),
    order: ({ level }) => level },
  { title: "Event", kind: "wide", cell: ({ text }) => showProse(text) },
];

export function eventsView() {
  const listing = new Listing("Events", {
    hint: "Elections, members, snapshots and warnings, from the logs of all nodes",
    columns: EVENT_COLUMNS,
    sortedBy: "Time",
    textOf: ({ node, level, text }) => `${nodeName(node)} ${level} ${showProse(text)}`,
    empty: "Nothing has happened yet.",
  });
  const audit = auditPart();
  return {
    element: h("div.stack", listing.element, audit.element),
    refresh: () => Promise.all([listing.load(fetchEvents), audit.refresh()]),
  };
}
