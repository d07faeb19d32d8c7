// SPDX-License-Identifier: Apache-2.0
// Compares two lists of lines by their longest common subsequence. Pure.

const TABLE_CELLS_MAX = 16_000_000; // 32 MB. A larger difference is shown as one replaced block.
const CONTEXT_LINES = 3;

// Returns the edit script as a string with one of " ", "-" and "+" per line.
function editsOf(before, after) {
  const width = after.length + 1;
  if ((before.length + 1) * width > TABLE_CELLS_MAX) return "-".repeat(before.length) + "+".repeat(after.length);
  const common = new Uint16Array((before.length + 1) * width); // the subsequence's length for each pair of suffixes
  for (let i = before.length - 1; i >= 0; i--) {
    for (let k = after.length - 1; k >= 0; k--) {
      const cell = i * width + k;
      common[cell] = before[i] === after[k] ? common[cell + width + 1] + 1 : Math.max(common[cell + width], common[cell + 1]);
    }
  }
  let edits = "";
  for (let i = 0, k = 0; i < before.length || k < after.length;) {
    let edit = "+";
    if (before[i] === after[k]) edit = " ";
    else if (k === after.length || (i < before.length && common[(i + 1) * width + k] >= common[i * width + k + 1])) edit = "-";
    i += edit !== "+";
    k += edit !== "-";
    edits += edit;
  }
  return edits;
}

// Returns [{edit, line, oldNumber, newNumber}] for all lines. A number is null on the side that lacks the line.
export function diffLines(before, after) {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const middle = editsOf(before.slice(head, before.length - tail), after.slice(head, after.length - tail));
  let i = 0;
  let k = 0;
  return Array.from(" ".repeat(head) + middle + " ".repeat(tail), (edit) => ({
    edit,
    line: edit === "+" ? after[k] : before[i],
    oldNumber: edit === "+" ? null : ++i,
    newNumber: edit === "-" ? null : ++k,
  }));
}

// Replaces the unchanged rows that are far from any change with {skipped: count}.
export function foldUnchanged(rows) {
  const folded = [];
  rows.forEach((row, i) => {
    if (rows.slice(Math.max(0, i - CONTEXT_LINES), i + CONTEXT_LINES + 1).some((near) => near.edit !== " ")) folded.push(row);
    else if (folded.at(-1)?.skipped) folded.at(-1).skipped++;
    else folded.push({ skipped: 1 });
  });
  return folded;
}
