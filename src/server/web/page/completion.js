// Completion in the console: commands, subcommands and keywords from COMMAND DOCS, and keys from SCAN.
import { showProse } from "./bytes.js";
import { quoteIfNeeded, splitLine } from "./cli.js";
import { h, replace } from "./dom.js";
import { muted } from "./parts.js";
import { scanOnce } from "./scan.js";
import { query } from "./server.js";

const CANDIDATES_MAX = 50;
const SCANS_MAX = 20;
const SCAN_COUNT = 1000;

const has = (argument, flag) => argument.flags?.includes(flag);

function syntaxOf(argument) {
  const { type, token, display_text, name } = argument;
  const value = argument.arguments?.map(syntaxOf).join(type === "oneof" ? " | " : " ") ??
    (type === "pure-token" ? "" : display_text ?? name);
  const needsBrackets = type === "oneof" && (token || !has(argument, "optional"));
  let text = [token, needsBrackets ? `<${value}>` : value].filter(Boolean).join(" ");
  if (has(argument, "multiple")) text += ` [${has(argument, "multiple_token") ? text : value} ...]`;
  return has(argument, "optional") ? `[${text}]` : text;
}

const flatten = (list) => list.flatMap((argument) => [argument, ...flatten(argument.arguments ?? [])]);

// Returns the arguments that may be at a position. Only the leading ones have a fixed position.
function argumentsAt(list, position) {
  const [first, ...rest] = list;
  if (!first || first.flags?.length > 0 || first.token || first.arguments) return flatten(list);
  return position === 0 ? [first] : argumentsAt(rest, position - 1);
}

// Returns { names, takesKey, syntax, summary } for the word that follows `words`. `docs` has the
// commands whose names begin with `parent`.
function describeNext(docs, [word, ...rest], parent = "") {
  if (word === undefined)
    return { names: Object.keys(docs).map((name) => name.slice(parent.length).toUpperCase()).sort() };
  const name = parent + word.toLowerCase();
  if (!Object.hasOwn(docs, name)) return { names: [] };
  const { subcommands, summary, arguments: list = [] } = docs[name];
  if (subcommands) return describeNext(subcommands, rest, `${name}|`);
  const possible = argumentsAt(list, rest.length);
  return { names: [...new Set(possible.map(({ token }) => token).filter(Boolean))],
    takesKey: possible.some(({ type }) => type === "key"), summary,
    syntax: [name.replace("|", " ").toUpperCase(), ...list.map(syntaxOf)].join(" ") };
}

async function findKeys(database, prefix) {
  const search = { database, pattern: `${prefix.replace(/[\\*?[]/g, "\\$&")}*` };
  const keys = new Set();
  let [cursor, found, scans] = ["0", [], 0];
  do {
    [cursor, found] = await scanOnce(search, cursor, SCAN_COUNT);
    for (const key of found) keys.add(key);
  } while (cursor !== "0" && keys.size < CANDIDATES_MAX && ++scans < SCANS_MAX);
  return { names: [...keys].sort().map(quoteIfNeeded),
    remark: cursor !== "0" ? "Only a part of the keys was searched." : keys.size === 0 && "No key matches." };
}

export class Completion {
  #docs = null;
  #problem = null; // why there are no docs
  #offer = null; // describeNext, and the line as { before, word, after }; null: closed

  // `database()` returns the selected database.
  constructor(input, database) {
    Object.assign(this, { input, database, element: h("div.completion", { id: "completion" }) });
    input.setAttribute("aria-describedby", "completion");
    input.addEventListener("input", () => this.#update());
    input.addEventListener("click", () => this.close());
  }

  async load() {
    try {
      this.#docs ??= await query("COMMAND", "DOCS");
      this.#problem = null;
    } catch (error) {
      this.#problem = `Completion needs COMMAND DOCS: ${showProse(error.message)}`;
    }
    this.#update();
  }

  close() {
    this.#offer = null;
    replace(this.element);
  }

  // Returns whether it has used the key. Without anything to complete, Tab moves the focus.
  handleKey({ key, shiftKey }) {
    const offer = this.#offer;
    if (!offer) return false;
    if (/^(Escape|Arrow|Home|End)/.test(key)) this.close();
    if (key !== "Tab" || shiftKey) return key === "Escape";
    if (offer.takesKey && (offer.word === "" || offer.names.length === 0)) this.#offerKeys(offer);
    else if (offer.names.length > 0) this.#chooseNext();
    else return false;
    return true;
  }

  #update() {
    const { value, selectionStart } = this.input;
    const start = value.slice(0, selectionStart).lastIndexOf(" ") + 1;
    const [before, word, after] = [value.slice(0, start), value.slice(start, selectionStart), value.slice(selectionStart)];
    const words = splitLine(before);
    if (value.trim() === "" || words === null || /["']/.test(word) || /^\S/.test(after)) return this.close();
    const next = describeNext(this.#docs ?? {}, words);
    this.#offer = { ...next, before, word, after, chosen: -1, remark: this.#problem,
      names: next.names.filter((name) => name.startsWith(word.toUpperCase())) };
    this.#draw();
  }

  // A search is work for the server, so only Tab starts it.
  async #offerKeys(offer) {
    Object.assign(offer, { takesKey: false, remark: "Searching…" });
    this.#draw();
    const { names = [], remark } = await findKeys(this.database(), splitLine(offer.word)[0] ?? "")
      .catch((error) => ({ remark: showProse(error.message) }));
    if (offer !== this.#offer) return;
    Object.assign(offer, { names: [...names, ...offer.names], remark });
    if (offer.names.length > 0) this.#chooseNext();
    else this.#draw();
  }

  #chooseNext() {
    const { names, chosen, remark } = this.#offer;
    this.#choose((chosen + 1) % Math.min(names.length, CANDIDATES_MAX), names.length === 1 && !remark);
  }

  #choose(index, isFinal) {
    const { before, after, names } = this.#offer;
    const head = before + names[index] + (isFinal && after === "" ? " " : "");
    this.#offer.chosen = index;
    this.input.value = head + after;
    this.input.setSelectionRange(head.length, head.length);
    this.input.focus();
    if (isFinal) this.#update();
    else this.#draw();
  }

  #draw() {
    const { names, chosen, syntax, summary, remark } = this.#offer;
    const candidate = (name, index) => h("button.data",
      { tabindex: -1, "aria-current": index === chosen && "true", onclick: () => this.#choose(index, true) }, name);
    replace(this.element, syntax && [h("p.data", syntax), h("p.muted", showProse(summary ?? ""))],
      names.length > 0 && h("div.candidates", names.slice(0, CANDIDATES_MAX).map(candidate),
        names.length > CANDIDATES_MAX && muted(`and ${names.length - CANDIDATES_MAX} more`)),
      remark && h("p.muted", remark));
    this.element.querySelector("[aria-current]")?.scrollIntoView({ block: "nearest" });
  }
}
