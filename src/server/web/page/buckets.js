// The buckets of S3, and the objects of one, in folders. The commands change nothing.
import { parseShown, show, showStart } from "./bytes.js";
import { h, replace } from "./dom.js";
import { dateTime, size } from "./format.js";
import { Listing, note, numberColumn, Panel, table } from "./parts.js";
import { query, read } from "./server.js";

const PAGE_ENTRIES = 50;
const NAME_MAX = 200;

const folderLink = (name, prefix, text) =>
  h("a.data", { href: `#/buckets?${new URLSearchParams({ name, prefix: show(prefix) })}` }, showStart(text, NAME_MAX));

async function fetchBuckets() {
  return { rows: (await query("S3", "LISTBUCKETS")).map(([name, created]) => ({ name, created })), gaps: [] };
}

// A common prefix has only its key.
const entryColumns = (bucket, prefix) => [
  { title: "Key", kind: "wide", cell: ([key, time]) => {
    const rest = key.slice(prefix.length);
    return time === undefined ? folderLink(bucket, key, rest) : h("span.data", showStart(rest || key, NAME_MAX));
  } },
  { title: "Size", kind: "number", cell: (entry) => size(entry[4]) },
  { title: "Modified", cell: ([, time]) => dateTime(time) },
  { title: "ETag", cell: (entry) => h("span.data", entry[5]?.slice(1, -1) ?? "") }];

function pathOf(bucket, prefix) {
  const folders = prefix.split("/").slice(0, -1);
  return h("p", folderLink(bucket, "", `${bucket}/`),
    folders.map((folder, at) => folderLink(bucket, `${folders.slice(0, at + 1).join("/")}/`, `${folder}/`)));
}

// The objects are read only on request, so that they do not move while somebody reads them.
function objectsPanel(bucket, prefix) {
  const markers = [""]; // of the pages up to the shown one, and of the next one if there is one
  let shown = 0;
  const step = (text, by) => h("button", { onclick: ({ target }) => target.ariaDisabled !== "true" && load(shown + by) }, text);
  const [previous, next] = [step("Previous", -1), step("Next", 1)];
  const panel = new Panel("Objects", { tools: step("Reload", 0), hint: "A slash in a key makes a folder." });
  const rows = h("div");
  panel.body.append(pathOf(bucket, prefix), rows, h("div.pager", previous, next));

  const load = (page) => panel.load(async () => {
    const [isTruncated, entries] = await read(0, "S3", "LISTOBJECTS", bucket, prefix, "/", markers[page], PAGE_ENTRIES);
    shown = page;
    markers.length = page + 1;
    if (isTruncated) markers.push(entries.at(-1)[0]);
    replace(rows, entries.length > 0 ? table("Objects", entryColumns(bucket, prefix), entries) : note("There are no objects here."));
    previous.ariaDisabled = page === 0;
    next.ariaDisabled = !isTruncated;
  });
  load(0);
  return panel.element;
}

export function bucketsView() {
  const buckets = new Listing("Buckets", {
    sortedBy: "Created",
    textOf: ({ name }) => name,
    empty: "There is no bucket that your user may use.",
    columns: [
      { title: "Bucket", kind: "wide", order: ({ name }) => name, cell: ({ name }) => folderLink(name, "", name) },
      numberColumn("Created", "created", dateTime)],
  });
  const detail = h("div", { hidden: true });

  function open(parameters) {
    const name = parameters.get("name") ?? "";
    detail.hidden = !/^[a-z0-9.-]{3,63}$/.test(name);
    replace(detail, !detail.hidden && objectsPanel(name, parseShown(parameters.get("prefix") ?? "")));
    detail.scrollIntoView({ block: "nearest" });
  }

  return { element: h("div.stack", buckets.element, detail), refresh: () => buckets.load(fetchBuckets), open };
}
