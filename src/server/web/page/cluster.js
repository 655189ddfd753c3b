// The state of the cluster, and queries of all its nodes. src/ops/observe/FORMAT.md has the replies.
import { showProse } from "./bytes.js";
import { isError } from "./resp.js";
import { orThrow, query, queryAll } from "./server.js";

let report = null; // the reply to OBSERVE HEALTH, which may be an error

export async function refreshHealth() {
  [report] = await queryAll([["OBSERVE", "HEALTH"]]);
}

export const health = () => orThrow(report);
export const healthIfKnown = () => (isError(report) ? null : report);

// The clocks of the browser and the server may differ, so ages refer to the time of the report.
export const now = () => healthIfKnown()?.time ?? Date.now();

// The node 0 is the node that serves the page, for a user who may not see its number.
export const nodeName = (node) => (node === 0 ? "This node" : `Node ${node}`);

export const STATE_TEXTS = { down: "not reachable", silent: "not answering", unknown: "not reporting" };

// Executes a reporting command on each node; `wordsFor(node)` returns the command.
// Returns { replies: [{ node, value }], gaps: [a sentence for each missing node] }.
export async function queryNodes(wordsFor) {
  const { node: own = 0, nodes = [] } = healthIfKnown() ?? {};
  // If this node denies the command, the other nodes do not get to log the same denial.
  const replies = [{ node: own, value: await query(...wordsFor(own)) }];
  const others = nodes.filter(({ node, state }) => node !== own && state === "up");
  const gaps = nodes.filter(({ state }) => state !== "up")
    .map(({ node, state }) => `Node ${node} is ${STATE_TEXTS[state] ?? state}.`);
  const values =
    await queryAll(others.map(({ node }) => ["OBSERVE", "NODE", node, ...wordsFor(node)]));
  others.forEach(({ node }, index) => {
    if (isError(values[index])) gaps.push(`Node ${node}: ${showProse(values[index].message)}.`);
    else replies.push({ node, value: values[index] });
  });
  if (own === 0) gaps.push("Other nodes can be found only with OBSERVE HEALTH.");
  return { replies: replies.sort((a, b) => a.node - b.node), gaps };
}
