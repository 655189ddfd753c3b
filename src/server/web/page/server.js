// The only path to the server: pipelines of commands in POST /resp. Each request is a session of
// its own.
//
// The password is stored only in this module, so it ends with the page. Until then it is used,
// because it also works after a restart of the node. After a reload, the page has only the token of
// /login, from sessionStorage. Unlike a cookie, that is neither sent by itself nor to other ports.
import { fromArray, fromText, toArray } from "./bytes.js";
import { decode, encode, isError, plain } from "./resp.js";

// This is longer than the default of forward-timeout, after which the server reports the cause.
const TIMEOUT_MS = 20000;
const LOGOUT_TIMEOUT_MS = 3000;
const BODY_SIZE = 512 * 1024; // The server accepts twice as much.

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

export const forgetDenials = () => denials.clear();

// ---- the login ----

let login = null; // { user, token }

function withStorage(use) {
  try {
    use(sessionStorage);
  } catch {
    // The browser forbids storage, so the login ends with the page.
  }
}

// Returns the user who was logged in before the reload, or null.
export function resumeLogin() {
  withStorage((storage) => (login = JSON.parse(storage.getItem("login"))));
  authorization = login && `Bearer ${login.token}`;
  return login?.user ?? null;
}

export async function beginLogin(user, password) {
  const basic = `Basic ${btoa(fromText(`${user}:${password}`))}`;
  login = { user, token: (await post("login", basic)).trim() };
  authorization = basic;
  withStorage((storage) => storage.setItem("login", JSON.stringify(login)));
  forgetDenials();
}

// Further requests fail with the revoked token, and do not run as the user "default". If the node
// does not answer, the token is only deleted here.
export async function endLogin() {
  if (login === null) return;
  [authorization, login] = [`Bearer ${login.token}`, null];
  withStorage((storage) => storage.removeItem("login"));
  await post("logout", authorization, "", AbortSignal.timeout(LOGOUT_TIMEOUT_MS)).catch(() => {});
}

// ---- requests ----

async function post(path, credentials, bytes = "", signal = AbortSignal.timeout(TIMEOUT_MS)) {
  let response, body;
  try {
    response = await fetch(path, {
      method: "POST",
      headers: { "Content-Type": "application/x-resp", ...(credentials && { authorization: credentials }) },
      body: toArray(bytes),
      signal,
    });
    body = fromArray(new Uint8Array(await response.arrayBuffer()));
  } catch {
    throw new RequestError(0, "The node does not answer.");
  }
  if (response.ok) return body;
  if (response.status === 401 && credentials === authorization) serverEvents.dispatchEvent(new Event("unauthorized"));
  const isLoginStale = response.status === 503 && body.startsWith("CLUSTERDOWN");
  throw new RequestError(response.status,
    isLoginStale ? await explainStaleLogin(signal) : body.trim().slice(0, 500));
}

// Returns the replies as resp.js decodes them. Aborting `signal` cancels a blocked command.
const send = async (commands, signal) => decode(await post("resp", authorization, commands.map(encode).join(""), signal));

export const selection = (database) => (Number(database) === 0 ? [] : [["SELECT", database]]);

// Like send, for commands that may write. If the server refused `setup`, it would execute them in
// database 0 or outside of their transaction. So `setup` is tried alone first.
export async function sendAfter(setup, commands, signal) {
  const refused = (replies) => replies.slice(0, setup.length).find(({ kind }) => kind === "-");
  const refusal = setup.length > 0 && refused(await send(setup, signal));
  if (refusal) throw new Error(`Nothing was executed: ${refusal.value}`);
  const replies = await send([...setup, ...commands], signal);
  if (refused(replies))
    throw new Error(`The command was sent, but without its SELECT or MULTI: ${refused(replies).value}`);
  return replies.slice(setup.length);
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

// Executes reading commands in a database, in several requests if they are large. Errors are values of the result.
export async function readAll(database, commands) {
  if (commands.length === 0) return [];
  if (commands.length > 1 && commands.reduce((sum, words) => sum + encode(words).length, 0) > BODY_SIZE) {
    const half = commands.length >> 1;
    return [...await readAll(database, commands.slice(0, half)), ...await readAll(database, commands.slice(half))];
  }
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
  const values = await readAll(0, allowed);
  return commands.map((words, index) => {
    const value = known[index] ?? values.shift();
    if (isError(value) && value.isDenial) denials.set(nameOf(words), value);
    return value;
  });
}

export const query = async (...words) => orThrow((await queryAll([words]))[0]);
