// SPDX-License-Identifier: Apache-2.0
// Shows the edits of a service (edits.js): the command that takes them back, and each file with its author and its diff.
import { h } from "./dom.js";
import { readEdit } from "./edits.js";
import { fileDiffsCard } from "./file_diffs.js";
import { formatCount } from "./format.js";
import { shellPath } from "./shell.js";
import { author, card, failure, muted, note, time } from "./widgets.js";

function adviceView(directory, { unrecorded }) {
  const content = unrecorded
    ? h("p", {}, `Revision ${unrecorded} was published without a record, so these may not be edits. Publish the files that you want.`)
    : [
        h("p", {}, "The next publication erases these edits. To keep them, add them to its source. To take them back now, run:"),
        h("pre", { class: "command" }, `raftctl undo ${shellPath(directory)} --edits`),
      ];
  return h("div", { class: "section" }, content);
}

function partCard(directory, part, intro, signal) {
  const describe = async (file) => {
    const edit = await readEdit(file, part, signal);
    const lost = file.isLost && muted(" The published content was compacted, and cannot be compared.");
    return h("span", { class: "byline" }, edit && [muted("by "), author(edit.author), muted(", ", time(edit.time))], lost);
  };
  return fileDiffsCard(directory, part, signal, { title: `Edited since its publication in revision ${part.source.live}`, intro, describe });
}

export function editsView(directory, edits, signal) {
  if (edits?.error) return card("Edits", null, failure(edits.error));
  if (!edits) return null;
  const rest = `The page has not compared ${formatCount(edits.uncompared, "rewritten file")}. Run raftctl rollout ${shellPath(directory)}.`;
  return [
    edits.parts.map((part, i) => partCard(directory, part, i === 0 && adviceView(directory, edits), signal)),
    edits.uncompared > 0 && card("Edits", null, note(rest)),
  ];
}
