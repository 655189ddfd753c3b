// Keys and values are arbitrary bytes. The page stores them in "byte strings", which have one
// character from U+0000 to U+00FF for each byte, and converts them only for input and display.

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const ESCAPES = { "\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t" };
export const UNESCAPES = { n: "\n", r: "\r", t: "\t", a: "\x07", b: "\b" };

// A sequence of UTF-8, or one byte that is a backslash or not printable ASCII.
const SPECIAL =
  /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -[\]-~]/g;
// Characters that would make two names look equal, or reverse the text around them.
const INVISIBLE = /[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/u;

export function fromArray(array) {
  const parts = [];
  for (let at = 0; at < array.length; at += 8192)
    parts.push(String.fromCharCode.apply(null, array.subarray(at, at + 8192)));
  return parts.join("");
}

export function toArray(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return array;
}

export const fromText = (text) => fromArray(new TextEncoder().encode(text));
export const fromHex = (digits) => String.fromCharCode(parseInt(digits, 16));
export const toHex = (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0");

function showSpecial(bytes) {
  if (bytes.length > 1) {
    try {
      const character = UTF8.decode(toArray(bytes));
      if (!INVISIBLE.test(character)) return character;
    } catch {
      // The sequence is overlong or a surrogate, so its bytes are shown.
    }
  }
  return ESCAPES[bytes] ?? [...bytes].map((byte) => `\\x${toHex(byte)}`).join("");
}

// Returns text that parseShown converts back to the same bytes.
export const show = (bytes) => bytes.replace(SPECIAL, showSpecial);

// Like show, for sentences and documents: backslashes, tabs and line ends remain as they are.
export const showProse = (bytes) =>
  bytes.replaceAll("\r\n", "\n")
    .replace(SPECIAL, (found) => ("\\\n\t".includes(found) ? found : showSpecial(found)));

export const showStart = (bytes, size) =>
  bytes.length > size ? `${show(bytes.slice(0, size))}…` : show(bytes);

export const parseShown = (text) =>
  fromText(text).replace(/\\(?:x([0-9a-fA-F]{2})|([\\nrt]))/g, (_, digits, letter) =>
    digits ? fromHex(digits) : (UNESCAPES[letter] ?? letter));

// Like parseShown, for a pattern of SCAN: an escaped byte is never a wildcard.
export const parsePattern = (text) =>
  fromText(text).replace(/\\(?:x([0-9a-fA-F]{2})|([\\nrt]))/g, (_, digits, letter) =>
    `\\${digits ? fromHex(digits) : (UNESCAPES[letter] ?? letter)}`);
