// The slow commands and the clients of all nodes.
import { show, showProse } from "./bytes.js";
import { quoteIfNeeded } from "./cli.js";
import { nodeName, queryNodes } from "./cluster.js";
import { h } from "./dom.js";
import { dateTime, duration, micros, size } from "./format.js";
import { Listing, muted, NODE_COLUMN, numberColumn } from "./parts.js";

const SLOW_COMMANDS_MAX = 128; // for each node
const CLIENT_FLAGS = { b: "blocked", x: "in MULTI", P: "subscriber", O: "monitor", S: "replica", t: "tracking", r: "read-only" };

const textColumn = (title, field, kind) => ({ title, kind, cell: (row) => row[field], order: (row) => row[field] });
const seconds = (value) => duration(value * 1000);

function listingView(label, settings, words, rowsOf) {
  const listing = new Listing(label, settings);
  const refresh = () => listing.load(async () => {
    const { replies, gaps } = await queryNodes(() => words);
    return { rows: replies.flatMap(({ node, value }) => rowsOf(value).map((row) => ({ ...row, node }))), gaps };
  });
  return { element: listing.element, refresh };
}

const slowRows = (entries) => entries.map(([, time, us, words, address, name]) =>
  ({ time: time * 1000, us, command: words.map(quoteIfNeeded).join(" "), client: show(`${address} ${name}`.trim()) }));

export const slowView = () => listingView("Slow commands", {
  hint: "The entries of SLOWLOG from all nodes",
  columns: [
    { title: "Time", cell: ({ time }) => muted(dateTime(time)), order: ({ time }) => time },
    NODE_COLUMN,
    numberColumn("Execution time", "us", micros),
    { title: "Command", kind: "wide", cell: ({ command }) => h("span.data", command), order: ({ command }) => command },
    textColumn("Client", "client"),
  ],
  sortedBy: "Time",
  textOf: ({ node, command, client }) => `${nodeName(node)} ${command} ${client}`,
  empty: "No command has taken longer than slowlog-log-slower-than.",
}, ["SLOWLOG", "GET", SLOW_COMMANDS_MAX], slowRows);

function clientRow(line) {
  const fields = Object.fromEntries(line.split(" ").map((field) => field.split(/=(.*)/s, 2)));
  return {
    id: Number(fields.id),
    address: fields.addr,
    name: fields.name,
    user: fields.user,
    library: `${fields["lib-name"] ?? ""} ${fields["lib-ver"] ?? ""}`.trim(),
    db: Number(fields.db),
    state: [...fields.flags].map((flag) => CLIENT_FLAGS[flag]).filter(Boolean).join(", "),
    command: fields.cmd === "NULL" ? "" : fields.cmd.replace("|", " "),
    age: Number(fields.age),
    idle: Number(fields.idle),
    memory: Number(fields["tot-mem"]),
  };
}

export const clientsView = () => listingView("Clients", {
  hint: "The connections of all nodes, including that of this page",
  columns: [
    NODE_COLUMN, numberColumn("Id", "id", String), textColumn("Address", "address"),
    textColumn("Name", "name", "wide"), textColumn("User", "user"), textColumn("Library", "library"),
    numberColumn("DB", "db"), textColumn("Last command", "command"), textColumn("State", "state"),
    numberColumn("Age", "age", seconds), numberColumn("Idle", "idle", seconds), numberColumn("Memory", "memory", size),
  ],
  sortedBy: "Age",
  textOf: (row) => [nodeName(row.node), row.address, row.name, row.user, row.library, row.command, row.state].join(" "),
  empty: "No client is connected.",
}, ["CLIENT", "LIST"], (text) => showProse(text).split("\n").filter(Boolean).map(clientRow));
