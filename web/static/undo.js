// SPDX-License-Identifier: Apache-2.0
// Chooses the commands that undo an entry of a ledger, by the rules of undo and revert in raftctl-publish(8). Pure.
import { isInWaves } from "./ledger.js";
import { shellPath } from "./shell.js";

const hasWaves = (ledger) => ledger.waves?.isCheckOnly === false || ledger.entries.some((entry) => isInWaves(ledger, entry));

// A revert of one revision of a save would leave an empty or a temporary file.
function saveAdvice(path, { before, key }) {
  if (!before) {
    return { text: "Find the last revision before this save with raftctl log, and run raftctl revert --to REVISION FILE." };
  }
  const text = key
    ? "Return the file to its state before this save. This also undoes its later changes."
    : "Return to the files before this save. This also undoes all later changes.";
  return { text, command: `raftctl revert --to ${before} ${key ? shellPath(`${key}/`) : path}` };
}

// Returns [{text, command}], without a command if none applies. `isFirst`: no files preceded it. `isCompacted`: those files are gone.
// `overlapping` has the ledgers at, above and below the directory. `isFirst` is undefined if the files could not be read.
// `save` is the result of readSave for a revision without a record.
export function undoAdvice(ledger, entry, overlapping, { isFirst, isCompacted, save }) {
  const path = shellPath(ledger.directory);
  const newest = ledger.entries.at(-1);
  const only = (text, command) => [{ text, command }];

  if (isInWaves(ledger, entry)) return only("Stop the waves. Their hosts return to the proven version.", `raftctl rollout ${path} --abort`);
  if (!entry.revision) return only("There is nothing to undo: these files were never published.");
  if (entry.undone) return only(`There is nothing to undo: revision ${entry.undone} has undone it already.`);
  if (isCompacted) return only("The previous files were compacted. Publish them again from their source.");
  if (isFirst) return only("This is the first version, so there is none to return to. Publish a correction instead.");
  if (overlapping.some(hasWaves)) return only("A later rollout is in its waves. Stop that one first, or wait for its end.");
  if (entry.acceptsEdits && !entry.before) return only("This publication has changed no file. Find the edits with raftctl log.");
  if (entry.acceptsEdits) {
    return only("Discard the edits that it has accepted, and all later changes.", `raftctl revert --to ${entry.before} ${path}`);
  }
  if (entry.revision === ledger.live && !overlapping.some((other) => other.live > entry.revision)) {
    const force = newest !== entry && (!newest.revision || newest.outcome === "rolled-back") ? " --force" : "";
    return only("Bring back the previous version. This also discards any edits since.", `raftctl undo ${path}${force}`);
  }
  if (isFirst === undefined) return only("The page could not read the previous files. Check them with raftctl diff before you revert.");
  if (save) return [saveAdvice(path, save)];
  return [
    {
      text: "Return to the files before it. This also undoes all later changes.",
      command: `raftctl revert --to ${entry.revision - 1n} ${path}`,
    },
    { text: "Or undo only this change. That fails if its files have changed again.", command: `raftctl revert ${entry.revision} ${path}` },
  ];
}

export const editsAdvice = (ledger) => ({
  text: "Files were edited since this publication. To keep the publication, and take back only those edits:",
  command: `raftctl undo ${shellPath(ledger.directory)} --edits`,
});
