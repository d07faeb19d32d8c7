// SPDX-License-Identifier: Apache-2.0
// Shows a change set (change_set.js) file by file. It reads the values in batches, so that a huge publication does not block the browser.
import { looksLikeText } from "./bytes.js";
import { h, replace, update } from "./dom.js";
import { formatCount, formatSize } from "./format.js";
import { isMarker } from "./records.js";
import { keyLink } from "./route.js";
import { readKey } from "./store.js";
import { retry } from "./tasks.js";
import { diffView } from "./value.js";
import { badge, card, empty, failure, loading, muted, name, note } from "./widgets.js";

const BATCH_FILES = 50;
const BATCH_BYTES = 256 << 10;
const FILE_BYTES_MAX = 1 << 20;
const SIGNATURE = "/.raftfs-signature";

const sidesOf = (file) => [file.before, file.after].filter(Boolean);
const sizeOf = (file) => Math.max(...sidesOf(file).map((side) => side.size));

async function readValue(side, revision, signal) {
  return side && revision ? (await readKey(side.key, signal, { revision })).record.value : (side?.value ?? "");
}

async function readContentView(file, { base, revision }, signal) {
  const sizes = sidesOf(file).map((side) => formatSize(side.size));
  const link = revision && h("a", { href: keyLink(file.key, { base, rev: revision }) }, "Compare the bytes");
  const summary = (kind) => note(`${kind} file, ${sizes.join(" → ")}. `, link);
  if (!file.isWritten || !sizeOf(file)) return null;
  if (sizeOf(file) > FILE_BYTES_MAX) return summary("Large");
  const values = await Promise.all([readValue(file.before, base, signal), readValue(file.after, revision, signal)]);
  if (values[0] === values[1]) return null;
  return values.every(looksLikeText) ? diffView(...values, false) : summary("Binary");
}

function heading(file, directory, { base, revision }, details) {
  const { key, before, after } = file;
  const [tone, change] = before && after ? ["notice", "changed"] : after ? ["ok", "created"] : ["critical", "deleted"];
  const modes = [...new Set(sidesOf(file).map((side) => side.mode))];
  const label = name(key.slice(directory.length) || key);
  const hasLink = revision && !sidesOf(file).every(isMarker);
  return h(
    "h3",
    { class: "change" },
    badge(tone, change),
    hasLink ? h("a", { href: keyLink(key, { base, rev: revision }), "data-key": "name" }, label) : label,
    (modes.length > 1 || modes[0] !== "0644") && muted(modes.join(" → ")),
    details,
  );
}

// `intro` precedes the files, and `describe` reads more details for the heading of one.
export function fileDiffsCard(directory, changes, signal, { title = "Changes", intro, describe } = {}) {
  const files = changes.files.filter((file) => !file.key.endsWith(SIGNATURE));
  const list = h("div");
  const end = h("div");

  async function readFileView(file) {
    const head = heading(file, directory, changes, await describe?.(file));
    return h("div", { class: "file", "data-key": file.key }, head, await readContentView(file, changes, signal));
  }

  async function showMore() {
    const onError = (error) => replace(end, failure(error));
    let problem = null;
    replace(end, loading());
    try {
      let bytes = 0;
      for (const file of files.slice(list.childElementCount, list.childElementCount + BATCH_FILES)) {
        list.append(await retry(signal, () => readFileView(file), onError));
        update(end, loading());
        if (sizeOf(file) <= FILE_BYTES_MAX && (bytes += sizeOf(file)) > BATCH_BYTES) break;
      }
    } catch (error) {
      problem = failure(error);
    }
    const left = files.length - list.childElementCount;
    const more = note(h("button", { type: "button", click: showMore }, "Show more"), ` ${formatCount(left, "file")} left`);
    replace(end, problem, left > 0 && more, !files.length && empty("No file has changed"));
  }

  showMore();
  const signature = files.length < changes.files.length && " and the signature";
  return card(title, muted(formatCount(files.length, "file"), signature), intro, list, end);
}
