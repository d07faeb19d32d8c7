// SPDX-License-Identifier: Apache-2.0
// Keys and values are byte strings: JavaScript strings with one character from 0 to 255 per byte. They compare as the store sorts. Pure.

const UTF8_CHARACTER = [
  /[\x00-\x7f]/,
  /[\xc2-\xdf][\x80-\xbf]/,
  /(?:\xe0[\xa0-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]|\xed[\x80-\x9f])[\x80-\xbf]/,
  /(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf]{2}/,
]
  .map((pattern) => pattern.source)
  .join("|");
const UTF8_RUN_OR_BYTE = new RegExp(`((?:${UTF8_CHARACTER}){1,4096})|[^]`, "g");
// These characters are invisible, or reorder the text around them.
const HIDDEN = /([\p{Cc}\p{Cf}\p{Zl}\p{Zp}])/u;
const NAMED_ESCAPES = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };
const HEX_COLUMNS = 16;
const SAMPLE_BYTES = 4096;
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

export const fromBase64 = (text) => atob(text ?? "");
export const toBase64 = (bytes) => btoa(bytes);
export const toArray = (bytes) => Uint8Array.from(bytes, (byte) => byte.charCodeAt(0));
export const fromText = (text) => Array.from(new TextEncoder().encode(text), (code) => String.fromCharCode(code)).join("");
export const toText = (bytes) => decoder.decode(toArray(bytes));
export const hexOf = (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0");

// Removes these characters from the end. A pattern such as /x+$/ would take quadratic time on a long run that is not at the end.
export function trimEnd(bytes, characters) {
  let end = bytes.length;
  while (end && characters.includes(bytes[end - 1])) end--;
  return bytes.slice(0, end);
}

function escapeOf(character) {
  const code = character.codePointAt(0);
  return NAMED_ESCAPES[character] ?? (code < 0x80 ? `\\x${hexOf(character)}` : `\\u{${code.toString(16)}}`);
}

// Splits bytes into printable text and escapes, as [{text, isEscape}]. `kept` lists the control characters that stay as they are.
export function segmentsOf(bytes, kept = "") {
  const segments = [];
  const append = (text, isEscape) => {
    if (segments.at(-1)?.isEscape === isEscape) segments.at(-1).text += text;
    else if (text) segments.push({ text, isEscape });
  };
  for (const [byte, run] of bytes.matchAll(UTF8_RUN_OR_BYTE)) {
    if (run === undefined) append(`\\x${hexOf(byte)}`, true);
    else
      toText(run)
        .split(HIDDEN)
        .forEach((part, i) => (i % 2 && !kept.includes(part) ? append(escapeOf(part), true) : append(part, false)));
  }
  return segments;
}

export const printable = (bytes) =>
  segmentsOf(bytes)
    .map((segment) => segment.text)
    .join("");

// Returns whether at most a third of the displayed text would be escapes.
export function looksLikeText(bytes) {
  const segments = segmentsOf(bytes.slice(0, SAMPLE_BYTES), "\t\r\n");
  const length = (isEscape) => segments.reduce((sum, segment) => sum + (segment.isEscape === isEscape ? segment.text.length : 0), 0);
  return 2 * length(true) <= length(false);
}

// Each line keeps its newline, so that a missing final one makes a difference.
export const linesOf = (bytes) => bytes.match(/[^\n]*\n|[^\n]+/g) ?? [];

export function hexLinesOf(bytes) {
  const lines = [];
  for (let offset = 0; offset < bytes.length; offset += HEX_COLUMNS) {
    const row = bytes.slice(offset, offset + HEX_COLUMNS);
    lines.push(
      `${Array.from(row, hexOf)
        .join(" ")
        .padEnd(3 * HEX_COLUMNS)} ${row.replace(/[^ -~]/g, ".")}\n`,
    );
  }
  return lines;
}

export const hexOffsetOf = (lineNumber) => ((lineNumber - 1) * HEX_COLUMNS).toString(16).padStart(6, "0");
