// Command lines and replies in the notation of redis-cli.
import { fromHex, fromText, show, showProse, UNESCAPES } from "./bytes.js";
import { pairs } from "./resp.js";

// A word may end with a quoted part. A space or the end of the line must follow.
const WORD = /([^ \t"']*)(?:"((?:\\[^]|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')?(?:[ \t]+|$)/y;
const STRING_SHOWN_MAX = 64 * 1024;
const ELEMENTS_SHOWN_MAX = 1000;

const unescape = (quoted) => quoted.replace(/\\(?:x([0-9a-fA-F]{2})|([^]))/g, (_, digits, letter) =>
  digits ? fromHex(digits) : (UNESCAPES[letter] ?? letter));

// Returns the words as byte strings, or null if a quote is not closed properly.
export function splitLine(text) {
  const line = fromText(text.trim());
  const words = [];
  for (WORD.lastIndex = 0; WORD.lastIndex < line.length;) {
    const [found, bare, double = "", single = ""] = WORD.exec(line) ?? [];
    if (found === undefined) return null;
    words.push(bare + unescape(double) + single.replaceAll("\\'", "'"));
  }
  return words;
}

const quote = (bytes) => `"${show(bytes).replaceAll('"', '\\"')}"`;
export const quoteIfNeeded = (bytes) => (/^[!#-&(-[\]-~]+$/.test(bytes) ? bytes : quote(bytes));

const shortened = (bytes, format) => format(bytes.slice(0, STRING_SHOWN_MAX)) +
  (bytes.length > STRING_SHOWN_MAX ? ` (and ${bytes.length - STRING_SHOWN_MAX} more bytes)` : "");

// Puts `prefix` before the first line, and aligns the other lines with it.
const indent = (prefix, text) => prefix + text.replaceAll("\n", `\n${" ".repeat(prefix.length)}`);

function formatItems(items, mark, name, format) {
  if (items.length === 0) return `(empty ${name})`;
  const shown = items.slice(0, ELEMENTS_SHOWN_MAX);
  const width = `${shown.length}`.length;
  const lines = shown.map((item, index) => indent(`${`${index + 1}`.padStart(width)}${mark} `, format(item)));
  if (items.length > shown.length) lines.push(`(and ${items.length - shown.length} more elements)`);
  return lines.join("\n");
}

function formatPair([name, value]) {
  const text = formatReply(value);
  return `${formatReply(name)} =>${text.includes("\n") ? `\n${text}` : ` ${text}`}`;
}

// `reply` is as resp.js decodes it.
export function formatReply({ kind, value }) {
  switch (kind) {
    case "$": return shortened(value, quote);
    case "-": return `(error) ${showProse(value)}`;
    case ":": return `(integer) ${value}`;
    case ",": return `(double) ${value}`;
    case "(": return `(big number) ${value}`;
    case "#": return value === "t" ? "(true)" : "(false)";
    case "_": return "(nil)";
    case "*": return formatItems(value, ")", "array", formatReply);
    case "~": return formatItems(value, "~", "set", formatReply);
    case "%": return formatItems(pairs(value), "#", "hash", formatPair);
    default: return shortened(value, showProse).trimEnd();
  }
}
