// The console. Each request is a new session at the server, so the console itself stores the
// selected database and the open transaction, and sends them again with each line.
import { showProse } from "./bytes.js";
import { formatReply, splitLine } from "./cli.js";
import { Completion } from "./completion.js";
import { h } from "./dom.js";
import { selection, sendAfter } from "./server.js";

const ENTRIES_MAX = 200;
const OK = { kind: "+", value: "OK" };
const error = (value) => ({ kind: "-", value });
const nameOf = (words) => words[0].toUpperCase();

// These commands would appear to work, but their effect would end with the request.
function findRefusal(words) {
  const name = nameOf(words);
  if (name === "AUTH" || (name === "HELLO" && words.length > 2))
    return "To change the user, use the button at the top of the page.";
  const isSetting = name === "CLIENT" && /^(reply|tracking|caching|setname|setinfo|no-touch|no-evict)$/i.test(words[1]);
  if (isSetting || ["WATCH", "READONLY", "ASKING"].includes(name))
    return "This command needs a connection that lasts, but each line here has its own. Use redis-cli.";
  return null;
}

class Session {
  database = "0";
  queue = null; // the commands after MULTI

  get prompt() {
    return `${this.database === "0" ? "" : `[${this.database}]`}${this.queue ? "(TX)" : ""}>`;
  }

  async execute(words, signal) {
    const name = nameOf(words);
    const refusal = findRefusal(words);
    if (refusal) return error(refusal);
    if (name === "RESET" || name === "QUIT") {
      Object.assign(this, { database: "0", queue: null });
      return OK;
    }
    if (this.queue) return this.#continueTransaction(words, signal);
    const reply = await this.#send(name === "SELECT" ? [] : selection(this.database), [words], signal);
    if (name === "MULTI" && reply.kind === "+") this.queue = [];
    this.#noteSelect(words, reply);
    return reply;
  }

  // A command is checked in a transaction that ends without EXEC. A refused command is queued too,
  // so that EXEC fails as it does on a connection.
  async #continueTransaction(words, signal) {
    const name = nameOf(words) === "ONCE" && /^exec$/i.test(words[2]) ? "EXEC" : nameOf(words);
    const { queue } = this;
    const setup = [...selection(this.database), ["MULTI"]];
    if (name !== "EXEC" && name !== "DISCARD") {
      const reply = await this.#send(setup, [words], signal);
      queue.push({ words, isQueued: reply.kind === "+" });
      return reply;
    }
    this.queue = null;
    if (name === "DISCARD") return OK;
    const reply = await this.#send(setup, [...queue.map((entry) => entry.words), words], signal);
    if (reply.kind === "*")
      queue.filter(({ isQueued }) => isQueued).forEach((entry, index) => this.#noteSelect(entry.words, reply.value[index]));
    return reply;
  }

  #noteSelect(words, reply) {
    if (nameOf(words) === "SELECT" && reply?.kind === "+") this.database = words[1];
  }

  async #send(setup, commands, signal) {
    return (await sendAfter(setup, commands, signal)).at(-1) ?? error("The server has sent no reply.");
  }
}

export function consoleView() {
  const session = new Session();
  const lines = []; // the history; it is not stored, because commands may contain secrets
  let position = 0;
  let draft = "";
  let running = null; // the AbortController of the current command

  const log = h("div.log", { role: "log", tabindex: 0, "aria-label": "Commands and replies" },
    h("p.muted", "Type commands as in redis-cli; Tab completes. They run with the permissions of your user, and they change real data."));
  const prompt = h("span.prompt", session.prompt);
  const input = h("input", { "aria-label": "Command", autocomplete: "off", autocapitalize: "off",
    spellcheck: "false", onkeydown: handleKey });
  const completion = new Completion(input, () => Number(session.database));
  const cancel = h("button", { type: "button", hidden: true, onclick: () => running?.abort() }, "Cancel");
  // The completion takes room from the log, and would cover the last reply.
  new ResizeObserver(() => (log.scrollTop = log.scrollHeight)).observe(completion.element);

  async function replyTo(line) {
    const words = splitLine(line);
    if (words === null) return error("A quote is not closed, or no space follows it.");
    try {
      return await session.execute(words, running.signal);
    } catch (failure) {
      if (running.signal.aborted) return error("Cancelled. The command may have been executed.");
      return error(showProse(failure.message) + (failure.status === 0 ? " The command may have been executed." : ""));
    }
  }

  async function submit(event) {
    event.preventDefault();
    const line = input.value.trim();
    if (running || line === "") return;
    completion.close();
    const isSecret = /^(auth|hello\s.*\sauth)\s/i.test(line);
    if (!isSecret && line !== lines.at(-1)) lines.push(line);
    [position, input.value] = [lines.length, ""];
    if (line.toLowerCase() === "clear") return log.replaceChildren();
    const output = h("pre.muted", "Waiting… Esc cancels.");
    log.append(h("div.entry", h("pre.line", h("span.prompt", session.prompt), " ", isSecret ? "AUTH …" : line), output));
    if (log.children.length > ENTRIES_MAX) log.firstChild.remove();
    log.scrollTop = log.scrollHeight;
    running = new AbortController();
    cancel.hidden = false;
    const reply = await replyTo(line);
    running = null;
    if (document.activeElement === cancel) input.focus();
    cancel.hidden = true;
    output.replaceWith(h(`pre.reply.${reply.kind === "-" ? "error" : ""}`, formatReply(reply)));
    prompt.textContent = session.prompt;
    log.scrollTop = log.scrollHeight;
  }

  function handleKey(event) {
    if (completion.handleKey(event)) return event.preventDefault();
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (event.key === "Escape" && running) {
      running.abort();
    } else if (step) {
      if (position === lines.length) draft = input.value;
      position = Math.min(Math.max(position + step, 0), lines.length);
      input.value = lines[position] ?? draft;
    } else {
      return;
    }
    event.preventDefault();
  }

  return {
    element: h("section.panel.console", { "aria-label": "Console" }, log, completion.element,
      h("form", { onsubmit: submit }, prompt, input, cancel, h("button.primary", "Run"))),
    open() {
      input.focus();
      completion.load();
    },
  };
}
