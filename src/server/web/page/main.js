// The frame of the page: login, navigation, shortcuts, and the loop that updates the visible view.
//
// A view is { element, refresh(), open(parameters), redraw(), stop() }; the functions are optional.
// It is created when it is first opened, and keeps its state while it is hidden.
import { clientsView } from "./activity.js";
import { bucketsView } from "./buckets.js";
import { showProse } from "./bytes.js";
import { chartsView } from "./charts.js";
import { healthIfKnown, refreshHealth } from "./cluster.js";
import { commandsView } from "./commands.js";
import { consoleView } from "./console.js";
import { h, patch } from "./dom.js";
import { eventsView } from "./events.js";
import { capital, clock } from "./format.js";
import { hotView } from "./hot.js";
import { keysView } from "./keys.js";
import { nodesView } from "./nodes.js";
import { overviewView, VERDICTS } from "./overview.js";
import { status } from "./parts.js";
import { queuesView } from "./queues.js";
import { beginLogin, endLogin, forgetDenials, RequestError, resumeLogin, serverEvents } from "./server.js";
import { tablesView } from "./tables.js";

const FAST_MS = 2000;
const SLOW_MS = 5000;
const ROUTES = [
  { path: "overview", title: "Overview", create: overviewView, everyMs: FAST_MS, group: "Cluster" },
  { path: "nodes", title: "Nodes and shards", create: nodesView, everyMs: FAST_MS },
  { path: "charts", title: "Charts", create: chartsView, everyMs: SLOW_MS },
  { path: "events", title: "Events", create: eventsView, everyMs: SLOW_MS },
  { path: "hot", title: "Hot and big keys", create: hotView, everyMs: FAST_MS, group: "Workload" },
  { path: "commands", title: "Commands", create: commandsView, everyMs: SLOW_MS },
  { path: "clients", title: "Clients", create: clientsView, everyMs: SLOW_MS },
  { path: "keys", title: "Keys", create: keysView, everyMs: SLOW_MS, group: "Data" },
  { path: "console", title: "Console", create: consoleView, everyMs: SLOW_MS },
  { path: "queues", title: "Queues", create: queuesView, everyMs: FAST_MS, group: "AWS" },
  { path: "tables", title: "Tables", create: tablesView, everyMs: SLOW_MS },
  { path: "buckets", title: "Buckets", create: bucketsView, everyMs: SLOW_MS },
];

const $ = (selector) => document.querySelector(selector);
const views = new Map(); // route -> view
let route = null;
let user = resumeLogin(); // null: the requests have no login
let isPaused = false;
let updatedAt = null;
let timer = 0;
let round = 0; // A round of updates ends early when a newer one has begun.

// ---- updates ----

async function update() {
  clearTimeout(timer);
  const own = ++round;
  if (document.hidden || $("#shell").hidden) return;
  let failure = null;
  try {
    await refreshHealth();
    updatedAt = Date.now();
  } catch (error) {
    if (!(error instanceof RequestError)) reportError(error);
    failure = error;
  }
  if (own !== round) return;
  drawState(failure);
  if (!failure) await views.get(route).refresh?.();
  if (own === round && !isPaused) timer = setTimeout(update, failure ? FAST_MS : route.everyMs);
}

function drawState(failure) {
  const report = healthIfKnown();
  const critical = report?.findings.find(({ severity }) => severity === "critical");
  const verdict = failure ? status("critical", failure.status === 0 ? "No connection" : "Not available")
    : report && status(report.verdict, VERDICTS[report.verdict].word);
  patch($("#verdict"), verdict);
  patch($("#place"), report && `Cluster ${report.cluster.slice(0, 8)}, seen from node ${report.node}`);
  document.title = `${verdict && !verdict.matches(".ok") ? `${verdict.textContent} · ` : ""}${route.title} · Quoin`;
  $("#views").classList.toggle("stale", failure !== null);
  $("#views").hidden = failure !== null && updatedAt === null; // The panels would only show "Loading".
  if (failure)
    patch($("#banner"), h("strong", showProse(failure.message)), !isPaused && " The page keeps trying.",
      updatedAt && ` What you see is from ${clock(updatedAt)}.`);
  else if (critical && route.path !== "overview")
    patch($("#banner"), h("strong", `${capital(showProse(critical.problem))}. `),
      h("a", { href: "#/overview" }, "See what to do"));
  else patch($("#banner"));
}

function togglePause() {
  isPaused = !isPaused;
  $("#pause").textContent = isPaused ? "Paused: resume" : "Pause";
  $("#pause").classList.toggle("quiet", !isPaused);
  if (isPaused) clearTimeout(timer);
  else update();
}

// ---- navigation ----

function navigate() {
  if ($("#shell").hidden) return;
  const [, path, parameters] = location.hash.match(/^#\/(\w+)\??(.*)/) ?? [];
  const previous = route;
  route = ROUTES.find((candidate) => candidate.path === path) ?? ROUTES[0];
  if (!views.has(route)) {
    views.set(route, route.create());
    $("#views").append(views.get(route).element);
  }
  for (const [other, view] of views) view.element.hidden = other !== route;
  for (const link of document.querySelectorAll("nav a"))
    link.ariaCurrent = link.hash === `#/${route.path}` ? "page" : null;
  $("#title").textContent = route.title;
  if (previous !== null && previous !== route) {
    $("main").focus({ preventScroll: true });
    $("nav [aria-current]").scrollIntoView({ block: "nearest", inline: "nearest" });
    scrollTo(0, 0);
  }
  views.get(route).open?.(new URLSearchParams(parameters));
  if (previous !== route) update();
}

function handleShortcut(event) {
  if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey) return;
  if ($("#shell").hidden || $("dialog[open]")) return;
  if (event.target.matches("input, select")) {
    if (event.key === "Escape") $("main").focus({ preventScroll: true });
    return;
  }
  if (/^\d$/.test(event.key)) location.hash = `#/${ROUTES.at(event.key - 1).path}`;
  else if (event.key === "/") views.get(route).element.querySelector("input")?.focus();
  else if (event.key === "p") togglePause();
  else if (event.key === "?") $("#shortcuts").showModal();
  else return;
  event.preventDefault();
}

// ---- login ----

function showLogin(message, canCancel = false) {
  round++;
  $("dialog[open]")?.close();
  for (const view of views.values()) view.stop?.();
  $("#shell").hidden = true;
  $("#login").hidden = false;
  $("#login-cancel").hidden = !canCancel;
  $("#login-error").textContent = message;
  $("#login").elements[$("#login").elements.user.value ? "password" : "user"].focus();
  document.title = "Log in · Quoin";
}

function showShell() {
  $("#login").hidden = true;
  $("#shell").hidden = false;
  $("#account").textContent = user === null ? "Log in" : `Log out ${user}`;
  route = null;
  navigate();
}

// Only a new page is certain to have nothing left of a user: no password, data or history.
async function logOut() {
  document.body.hidden = true;
  await endLogin();
  location.reload();
}

async function logIn(event) {
  event.preventDefault();
  const fields = $("#login").elements;
  const name = fields.user.value || "default";
  const password = fields.password.value;
  fields.password.value = "";
  try {
    await beginLogin(name, password);
  } catch (error) {
    const isWrong = error.message.startsWith("WRONGPASS");
    return showLogin(isWrong ? "The user or the password is wrong, or the user is disabled."
      : showProse(error.message), !$("#login-cancel").hidden);
  }
  user = name;
  for (const view of views.values()) view.element.remove();
  views.clear();
  showShell();
}

function handleUnauthorized() {
  if (!$("#login").hidden) return;
  showLogin(user === null ? "" : "The server no longer accepts your login.", user !== null);
  endLogin();
}

// ---- light and dark ----

const systemDark = matchMedia("(prefers-color-scheme: dark)");
const isDark = () => (document.documentElement.dataset.theme ?? (systemDark.matches ? "dark" : "")) === "dark";

function drawTheme() {
  $("#theme").textContent = isDark() ? "Light" : "Dark";
  for (const view of views.values()) view.redraw?.();
}

// Reads the stored choice, after storing `chosen` if it is given.
function loadTheme(chosen) {
  try {
    if (chosen) localStorage.setItem("theme", chosen);
    chosen = localStorage.getItem("theme");
  } catch {
    // The browser forbids storage, so the choice ends with the page.
  }
  if (chosen) document.documentElement.dataset.theme = chosen;
  drawTheme();
}

// ---- start ----

patch($("nav"), ROUTES.map(({ path, title, group }) =>
  [group && h("span", group), h("a", { href: `#/${path}` }, title)]));
$("#skip").onclick = () => $("main").focus();
$("#pause").onclick = togglePause;
$("#theme").onclick = () => loadTheme(isDark() ? "light" : "dark");
$("#help").onclick = () => $("#shortcuts").showModal();
$("#account").onclick = () => (user === null ? showLogin("", true) : logOut());
$("#login").onsubmit = logIn;
$("#login-cancel").onclick = logOut;
$("nav").onclick = forgetDenials; // The permissions may have changed since the last look.
systemDark.onchange = drawTheme;
serverEvents.addEventListener("unauthorized", handleUnauthorized);
addEventListener("hashchange", navigate);
addEventListener("keydown", handleShortcut);
document.addEventListener("visibilitychange", () => (!isPaused || updatedAt === null) && update());
loadTheme();
showShell();
