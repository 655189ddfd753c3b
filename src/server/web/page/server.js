// The only path to the server: pipelines of commands in POST /resp. Each request is a session of
// its own. The password is stored only in this module, so it ends with the page.
import { fromArray, fromText, toArray } from "./bytes.js";
import { decode, encode, isError, plain } from "./resp.js";

// This is longer than the default of forward-timeout, after which the server reports the cause.
const TIMEOUT_MS = 20000;

// The request has no replies. `status` is that of HTTP, or 0 if no response has arrived.
export class RequestError extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

let authorization = null;
const denials = new Map(); // the name of a query -> its NOPERM error

// Dispatches "unauthorized" when the server rejects the login.
export const serverEvents = new EventTarget();

export function setLogin(user, password) {
  authorization = `Basic ${btoa(fromText(`${user}:${password}`))}`;
  forgetDenials();
}

export const forgetDenials = () => denials.clear();

// Returns the replies as resp.js decodes them. Aborting `signal` cancels a blocked command.
export async function send(commands, signal = AbortSignal.timeout(TIMEOUT_MS)) {
  let response, body;
  try {
    response = await fetch("resp", {
      method: "POST",
      headers: { "Content-Type": "application/x-resp", ...(authorization && { authorization }) },
      body: toArray(commands.map(encode).join("")),
      signal,
    });
    body = fromArray(new Uint8Array(await response.arrayBuffer()));
  } catch {
    throw new RequestError(0, "The node does not answer.");
  }
  if (response.ok) return decode(body);
  if (response.status === 401)
    serverEvents.dispatchEvent(new CustomEvent("unauthorized", { detail: body.trim() }));
  const isLoginStale = response.status === 503 && body.startsWith("CLUSTERDOWN");
  throw new RequestError(response.status,
    isLoginStale ? await explainStaleLogin(signal) : body.trim().slice(0, 500));
}

// A node that is cut off refuses most logins, just when the operator needs the page. /ready needs
// no login, and has the reasons.
async function explainStaleLogin(signal) {
  const text = await fetch("ready", { signal }).then((response) => response.text()).catch(() => "");
  const reasons = text.split("\n").slice(0, -2).join("; "); // The last line is the result.
  return `This node cannot check your login${reasons && `: ${reasons}`}. Use the page of another ` +
    "node, or log in as a user of the configuration file.";
}

export function orThrow(value) {
  if (isError(value)) throw value;
  return value;
}

// Executes reading commands in a database. Errors are values of the result.
export async function readAll(database, commands) {
  if (database === 0) return (await send(commands)).map(plain);
  const [selected, ...values] = (await send([["SELECT", database], ...commands])).map(plain);
  orThrow(selected);
  return values;
}

export const read = async (database, ...words) => orThrow((await readAll(database, [words]))[0]);

const nameOf = (words) => words.join(" ").replace(/ SINCE .*/, "");

// For commands that the page sends by itself. The server writes each denied command to ACL LOG, so
// a denied command is not sent again. Errors are values of the result.
export async function queryAll(commands) {
  const known = commands.map((words) => denials.get(nameOf(words)));
  const allowed = commands.filter((_, index) => !known[index]);
  const values = allowed.length > 0 ? await readAll(0, allowed) : [];
  return commands.map((words, index) => {
    const value = known[index] ?? values.shift();
    if (isError(value) && value.isDenial) denials.set(nameOf(words), value);
    return value;
  });
}

export const query = async (...words) => orThrow((await queryAll([words]))[0]);
