// RESP3, on byte strings (bytes.js). A decoded reply is { kind, value }: `kind` is the first byte of
// its encoding, and `value` is a byte string or an array of replies.

// An error reply. The message is a byte string.
export class ReplyError extends Error {
  get isDenial() {
    return this.message.startsWith("NOPERM");
  }
}

export const isError = (value) => value instanceof ReplyError;

export const encode = (words) =>
  `*${words.length}\r\n${words.map((word) => `$${`${word}`.length}\r\n${word}\r\n`).join("")}`;

// Returns the replies without push messages, which belong to no command.
export function decode(bytes) {
  let at = 0;
  function next() {
    const end = bytes.indexOf("\r\n", at);
    if (end < 0) throw new Error("The reply of the server is incomplete.");
    const kind = bytes[at];
    const line = bytes.slice(at + 1, end);
    at = end + 2;
    if ("$*".includes(kind) && line === "-1") return { kind: "_", value: "" };
    if ("$=!".includes(kind)) {
      const value = bytes.slice(kind === "=" ? at + "txt:".length : at, at + Number(line));
      at += Number(line) + 2;
      return { kind: kind === "!" ? "-" : kind, value };
    }
    if (!"*~>%|".includes(kind)) return { kind, value: line };
    const value = Array.from({ length: Number(line) * ("%|".includes(kind) ? 2 : 1) }, next);
    return kind === "|" ? next() : { kind, value };
  }
  const replies = [];
  while (at < bytes.length) replies.push(next());
  return replies.filter((reply) => reply.kind !== ">");
}

// Converts [a, b, c, d] to [[a, b], [c, d]].
export const pairs = (items) =>
  Array.from({ length: items.length / 2 }, (_, index) => items.slice(2 * index, 2 * index + 2));

// Converts a reply to numbers, byte strings, arrays, objects and ReplyErrors.
export function plain({ kind, value }) {
  switch (kind) {
    case "_":
      return null;
    case "#":
      return value === "t";
    case "-":
      return new ReplyError(value);
    case ":":
    case ",":
      return Number(value.replace("inf", "Infinity"));
    case "%":
      return Object.fromEntries(pairs(value.map(plain)));
    default:
      return Array.isArray(value) ? value.map(plain) : value;
  }
}
