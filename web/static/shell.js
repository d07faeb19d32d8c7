// SPDX-License-Identifier: Apache-2.0
// Turns a directory into the PATH of a raftctl command that can be pasted into a shell. Pure.
import { segmentsOf, toText } from "./bytes.js";

const VIEWS = "linearizable|leases|revisions|watch|status"; // fskeys/view.c
const ESCAPE = /^%(25)*(empty|value|2E|2E%2E|long-[0-9a-f]{32})$/;
const VIEW = new RegExp(`^\\.(${VIEWS})$`);
const VIEW_ESCAPE = new RegExp(`^%(25)*2E(${VIEWS})$`);

// Returns the name that a mount gives to a component of a key (fskeys/ns.h).
function nameOf(component, isTop) {
  if (component === "." || component === ".." || (isTop && VIEW.test(component))) return component.replaceAll(".", "%2E");
  if (ESCAPE.test(component) || (isTop && VIEW_ESCAPE.test(component))) return `%25${component.slice(1)}`;
  return component.replace(/%(?=(25)*00)/g, "%25").replaceAll("\0", "%00") || "%empty";
}

// Within $'...', a quote is written in octal: in a shell without that syntax, \' would end the quoting.
export function shellWord(bytes) {
  if (/^[\w%+,./:@-]+$/.test(bytes)) return bytes;
  if (!segmentsOf(bytes).some((segment) => segment.isEscape)) return `'${toText(bytes).replaceAll("'", "'\\''")}'`;
  return `$'${bytes.replace(/[^ -~]|['\\]/g, (byte) => `\\${byte.charCodeAt(0).toString(8).padStart(3, "0")}`)}'`;
}

export function shellPath(directory) {
  const components = directory.split("/").slice(1, -1);
  return shellWord(`/${components.map((component, i) => nameOf(component, i === 0)).join("/")}`);
}
