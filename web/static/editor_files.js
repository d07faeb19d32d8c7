// SPDX-License-Identifier: Apache-2.0
// Recognizes the swap and lock files of editors, by the patterns of ctl/tree/editor_files.h. Pure.
import { parentOf } from "./ranges.js";

const SWAP = /^(\.([^]+))\.sw(?:[k-px]|px)$/;
const EMACS = /^(?:\.#([^]+)|#([^]+)#)$/;

// `tree` is a map by key, which must have the file that the editor has opened.
export function isEditorFile(tree, key) {
  const name = key.slice(key.lastIndexOf("/") + 1);
  const [, ...owners] = name.match(SWAP) ?? name.match(EMACS) ?? [];
  return owners.some((owner) => owner && tree.has(parentOf(key) + owner));
}
