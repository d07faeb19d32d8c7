// SPDX-License-Identifier: Apache-2.0
// Recognizes the swap and lock files of editors, by the patterns of proto/editor_names.h. Pure.
import { parentOf } from "./ranges.js";

const SWAP = /^(\.([^]+))\.sw(?:[k-px]|px)$/;
const NEEDS_NO_OWNER = /^\.[^]+\.sw(?:p|x|px)$/;
const EMACS = /^(?:\.#([^]+)|#([^]+)#)$/;

// `tree` is a map by key, with the files that an editor may have opened.
export function isEditorFile(tree, key) {
  const name = key.slice(key.lastIndexOf("/") + 1);
  const [, ...owners] = name.match(SWAP) ?? name.match(EMACS) ?? [];
  return NEEDS_NO_OWNER.test(name) || owners.some((owner) => owner && tree.has(parentOf(key) + owner));
}
