// The queues of SQS, and a look at the messages of one. Both commands change nothing, and each node
// forwards them to the leader.
import { showProse, showStart } from "./bytes.js";
import { h, patch, replace } from "./dom.js";
import { count, dateTime, duration, size } from "./format.js";
import { Listing, muted, note, numberColumn, Panel, table } from "./parts.js";
import { query, read } from "./server.js";

const QUEUES_PER_REPLY = 100;
const QUEUES_MAX = 500;
const PAGE_MESSAGES = 20;
const BODY_MAX = 4096;
const PREVIEW_MAX = 80;

async function fetchQueues() {
  const rows = [];
  for (let isComplete = false; !isComplete;) {
    if (rows.length >= QUEUES_MAX) return { rows, gaps: [`These are the first ${QUEUES_MAX} queues by name.`] };
    const after = rows.length > 0 ? ["After", rows.at(-1).QueueName] : [];
    const { Queues } = await query("SQS", "DescribeQueues", ...after);
    rows.push(...Queues);
    isComplete = Queues.length < QUEUES_PER_REPLY;
  }
  return { rows };
}

function messageBody({ Body, BodySize, MessageId, MessageAttributes = {} }) {
  const attributes = Object.entries(MessageAttributes).map(([name, { StringValue, BinaryValue }]) =>
    [showStart(name, BODY_MAX), showStart(StringValue ?? BinaryValue, BODY_MAX)]);
  return h("details", h("summary", h("span.data", showStart(Body, PREVIEW_MAX))),
    h("pre", showProse(Body)), Body.length < BodySize && h("p", muted(`These are the first ${size(Body.length)}.`)),
    h("dl.fields", [["Id", MessageId], ...attributes].map(([name, value]) =>
      h("div", h("dt", name), h("dd.data", value)))));
}

function messageState({ State, VisibleTimestamp }) {
  return State === "visible" ? "Visible"
    : [State === "delayed" ? "Delayed" : "In flight", muted(` until ${dateTime(VisibleTimestamp)}`)];
}

const MESSAGE_COLUMNS = [
  { title: "Sent", cell: ({ Attributes }) => dateTime(Number(Attributes.SentTimestamp)) },
  { title: "State", cell: messageState },
  { title: "Receives", kind: "number", cell: ({ Attributes }) => count(Number(Attributes.ApproximateReceiveCount ?? 0)) },
  { title: "Group", cell: ({ Attributes }) => h("span.data", showStart(Attributes.MessageGroupId ?? "", 24)) },
  { title: "Size", kind: "number", cell: ({ BodySize }) => size(BodySize) },
  { title: "Body", kind: "wide", cell: messageBody },
];

// The messages are read only on request, so that they do not move while somebody reads them.
function messagesPanel(name) {
  let offset = 0;
  const step = (text, pages) => h("button", { onclick: ({ target }) =>
    target.ariaDisabled !== "true" && load(offset + pages * PAGE_MESSAGES) }, text);
  const [previous, next, label] = [step("Previous", -1), step("Next", 1), muted()];
  const panel = new Panel("Messages", { tools: step("Reload", 0),
    hint: `of ${name}, the oldest first. Looking at them does not receive them.` });
  const rows = h("div");
  panel.body.append(rows, h("div.pager", label, previous, next));

  const load = (first) => panel.load(async () => {
    const { Messages = [] } = await read(0, "SQS", "PeekMessages", name, "Offset", first,
      "MaxNumberOfMessages", PAGE_MESSAGES + 1, "MaxBodySize", BODY_MAX);
    // A reply with very large messages may have fewer than were requested.
    const shown = Messages.slice(0, PAGE_MESSAGES);
    offset = first;
    replace(rows, shown.length > 0 ? table("Messages", MESSAGE_COLUMNS, shown)
      : note(first === 0 ? "This queue is empty." : "There are no further messages."));
    patch(label, shown.length > 0 && `Messages ${count(first + 1)} to ${count(first + shown.length)}`);
    previous.ariaDisabled = first === 0;
    next.ariaDisabled = Messages.length <= PAGE_MESSAGES;
  });
  load(0);
  return panel.element;
}

export function queuesView() {
  const queues = new Listing("Queues", {
    sortedBy: "Visible",
    textOf: ({ QueueName }) => QueueName,
    empty: "There is no queue that your user may use.",
    columns: [
      { title: "Queue", kind: "wide", order: ({ QueueName }) => QueueName,
        cell: ({ QueueName }) => h("a.data", { href: `#/queues?name=${QueueName}` }, QueueName) },
      numberColumn("Visible", "Visible"), numberColumn("In flight", "InFlight"), numberColumn("Delayed", "Delayed"),
      { ...numberColumn("Oldest message", "OldestAgeMs"),
        cell: (row) => (row.Visible + row.InFlight + row.Delayed > 0 ? duration(row.OldestAgeMs) : "–") }],
  });
  const detail = h("div", { hidden: true });

  function open(parameters) {
    const name = parameters.get("name") ?? "";
    detail.hidden = !/^[\w.-]{1,80}$/.test(name);
    replace(detail, !detail.hidden && messagesPanel(name));
    detail.scrollIntoView({ block: "nearest" });
  }

  return { element: h("div.stack", queues.element, detail), refresh: () => queues.load(fetchQueues), open };
}
