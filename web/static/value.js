// SPDX-License-Identifier: Apache-2.0
// Shows a value, or the difference between two values, as numbered lines of text or hex.
import { hexLinesOf, hexOffsetOf, linesOf } from "./bytes.js";
import { diffLines, foldUnchanged } from "./diff.js";
import { h } from "./dom.js";
import { formatCount, formatNumber } from "./format.js";
import { bytesText, empty, muted, note } from "./widgets.js";

// These limits keep the browser responsive for values of several MiB.
const ROWS_MAX = 5000;
const SHOWN_BYTES_MAX = 256 << 10;
const HEX_BYTES_MAX = 16 * ROWS_MAX + 1;
const EDIT_CLASSES = { "+": "added", "-": "removed" };

const split = (bytes, isHex) => (isHex ? hexLinesOf(bytes) : linesOf(bytes));
const numberCell = (number, isHex) => h("td", { class: "number" }, number && (isHex ? hexOffsetOf(number) : number));

// `render(row, text)` returns the table row for a row and its displayed line.
function codeTable(rows, isHex, render) {
  const shown = [];
  let budget = SHOWN_BYTES_MAX;
  for (const row of rows.slice(0, ROWS_MAX)) {
    if (budget <= 0) break;
    const line = row.line ?? "";
    shown.push(render(row, bytesText(line.slice(0, budget).replace(/\n$/, ""), "\t")));
    budget -= line.length;
  }
  return [
    h("div", { class: `code ${isHex ? "hex" : "text"}`, tabindex: 0 }, h("table", {}, h("tbody", {}, shown))),
    (shown.length < rows.length || budget < 0) && note("This is only the beginning. Download the value to see all of it."),
  ];
}

export function valueView(bytes, isHex) {
  if (!bytes) return empty("The value is empty", "The key exists, and has 0 bytes.");
  const rows = split(bytes.slice(0, isHex ? HEX_BYTES_MAX : SHOWN_BYTES_MAX + 1), isHex).map((line, i) => ({ line, number: i + 1 }));
  return codeTable(rows, isHex, (row, text) => h("tr", {}, numberCell(row.number, isHex), h("td", { class: "line" }, text)));
}

export function diffView(before, after, isHex) {
  if (before === after) return empty("No difference", "The value is the same in both revisions.");
  const rows = diffLines(split(before, isHex), split(after, isHex));
  const count = (edit) => formatNumber(rows.filter((row) => row.edit === edit).length);
  const differsInNewline = !isHex && before.endsWith("\n") !== after.endsWith("\n");
  const render = (row, text) => {
    if (row.skipped) return h("tr", { class: "skipped" }, h("td", { colspan: 4 }, formatCount(row.skipped, "unchanged line")));
    const ending = differsInNewline && !row.line.endsWith("\n") && muted(" (no newline at the end)");
    const cells = [h("td", { class: "edit" }, row.edit), h("td", { class: "line" }, text, ending)];
    return h("tr", { class: EDIT_CLASSES[row.edit] }, numberCell(row.oldNumber, isHex), numberCell(row.newNumber, isHex), cells);
  };
  return [codeTable(foldUnchanged(rows), isHex, render), note(`Lines: ${count("+")} added, ${count("-")} removed.`)];
}
