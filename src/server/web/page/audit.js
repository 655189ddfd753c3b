// The audit logs of all nodes in one list.
import { showProse } from "./bytes.js";
import { queryNodes } from "./cluster.js";
import { capital, dateTime } from "./format.js";
import { Listing, muted, NODE_COLUMN, status } from "./parts.js";

// A line is parsed with one character for each byte, like all texts of replies.
async function fetchLines() {
  const { replies, gaps } = await queryNodes(() => ["OBSERVE", "AUDIT"]);
  const rows = replies.flatMap(({ value }) => value.lines.map((line) => JSON.parse(line)).reverse());
  return { rows: rows.map((row) => ({ ...row, time: Date.parse(row.time) })), gaps };
}

const describe = (row) => showProse([row.action.replace("|", " ").toUpperCase(), ...row.arguments ?? []].join(" "));
const isRefused = ({ result }) => result === "denied" || result === "failed";

export function auditPart() {
  const listing = new Listing("Audit", {
    hint: "Failed logins, changes of users, settings and members, flushes and backups",
    columns: [
      { title: "Time", cell: ({ time }) => muted(dateTime(time)), order: ({ time }) => time },
      NODE_COLUMN,
      { title: "User", cell: ({ user }) => showProse(user), order: ({ user }) => user },
      { title: "Address", cell: ({ address }) => muted(showProse(address)) },
      { title: "Result", cell: (row) => status(isRefused(row) ? "warning" : "note", capital(row.result)),
        order: ({ result }) => result },
      { title: "Action", kind: "wide", cell: describe },
    ],
    sortedBy: "Time",
    textOf: (row) => `${showProse(row.user)} ${row.address} ${row.result} ${describe(row)}`,
    empty: "Nothing was recorded since the nodes have started.",
  });
  return { element: listing.element, refresh: () => listing.load(fetchLines) };
}
