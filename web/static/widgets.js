// SPDX-License-Identifier: Apache-2.0
// The parts that several views use.
import { fromText, segmentsOf } from "./bytes.js";
import { h, svg } from "./dom.js";
import { formatTime } from "./format.js";
import { directoryLink, helpLink, keyLink } from "./route.js";

const ICONS = {
  chevron: "M6 4l4 4-4 4",
  directory: "M1.8 3.2h4.4l1.5 1.8h6.5v7.8H1.8z",
  key: "M3.5 1.8h5.5l3.5 3.5v8.9h-9zM9 1.8v3.5h3.5",
};
// For each kind of ApiError: the title, the advice, and the section of the troubleshooting guide.
const ERRORS = {
  denied: ["Permission denied", "Ask an administrator for read permission.", "permission-denied"],
  compacted: ["This revision was compacted", "The store no longer has it. Choose a newer one."],
  future: ["This revision does not exist yet", "Choose an older one."],
  large: ["Too large for this page", "Use raftctl diff."],
  limited: ["Too many requests", "The member limits this client's request rate.", "writes-are-rejected"],
  quorum: ["The cluster does not respond", "This request needs a quorum.", "requests-time-out"],
  unreachable: ["No connection", "Check that the member is running, or open the page on another member."],
};

export const icon = (name) =>
  svg("svg", { class: `icon ${name}`, viewBox: "0 0 16 16", "aria-hidden": "true" }, svg("path", { d: ICONS[name] }));

// Shows a byte string. Escapes are highlighted, so that they differ from the same characters in the data.
export const bytesText = (bytes, kept) =>
  segmentsOf(bytes, kept).map(({ text, isEscape }) => (isEscape ? h("span", { class: "escape" }, text) : text));
// Shows text that comes from the cluster or its users.
export const safeText = (text) => bytesText(fromText(String(text ?? "")));

export const name = (bytes) => h("bdi", { class: "name" }, bytesText(bytes));
export const keyName = (key, params) => h("a", { href: keyLink(key, params) }, name(key));
export const directoryName = (directory) => h("a", { href: directoryLink(directory) }, name(directory));
export const muted = (...children) => h("span", { class: "muted" }, children);
export const none = () => h("span", { class: "muted none" }, "–");
// `tone` is ok, warning, critical, notice or plain.
export const badge = (tone, ...children) => h("span", { class: `badge ${tone}` }, children);
export const time = (milliseconds) =>
  milliseconds ? h("time", { title: new Date(milliseconds).toUTCString() }, formatTime(milliseconds)) : none();

export function changeBadge(record) {
  if (record.isDeleted) return badge("critical", "deleted");
  return record.version === 1n ? badge("ok", "created") : badge("notice", "changed");
}

export function author(who) {
  if (!who) return muted("not recorded");
  const claim = who.account && [" for ", bytesText(who.account), who.host ? ["@", bytesText(who.host)] : null];
  return h(
    "span",
    { class: "author" },
    who.kind !== "user" && muted(who.kind ?? "unknown", " "),
    h("bdi", {}, bytesText(who.name)),
    muted(claim),
  );
}

// Shows the author of a change. A rollback names the revision that it undoes (`rollbackOf`), and whether the cluster ran it
// (`isByRollback`). The label goes to the revision that was undone, whose rollback is `undoneBy`.
export function origin(who, { isByRollback, rollbackOf }, undoneBy) {
  const kind = `${isByRollback ? "automatic " : ""}rollback${rollbackOf ? ` of revision ${rollbackOf}` : ""}`;
  if (isByRollback || rollbackOf) return [who && author(who), h("small", { class: "rollback" }, kind)];
  return [author(who), undoneBy && h("small", { class: "rollback" }, badge("warning", "rolled back"), ` by revision ${undoneBy}`)];
}

export const loading = () => h("div", { class: "state loading", role: "status" }, h("span", { class: "spinner" }), "Loading…");
export const empty = (title, ...advice) => h("div", { class: "state" }, h("strong", {}, title), h("p", {}, advice));
export const note = (...children) => h("p", { class: "note" }, children);

export function failure(error) {
  const [title, advice, section] = ERRORS[error.kind] ?? ["The request failed", ""];
  const help = section && [" ", h("a", { href: helpLink("troubleshooting", section) }, "What to do")];
  return h(
    "div",
    { class: "state failure", role: "alert" },
    h("strong", {}, title),
    h("p", {}, advice, help),
    h("small", {}, safeText(error.message)),
  );
}

export function card(title, extra, ...children) {
  return h("section", { class: "card" }, h("header", {}, h("h2", {}, title), h("div", { class: "tools" }, extra)), children);
}

// A column is its title, with a leading ">" to align it right. A narrow screen shows each row as a block of labelled cells.
// `keys` identifies each row, so that the focus and the selection stay with it when other rows come and go.
export function table(columns, rows, keys, isCurrent = () => false) {
  const titles = columns.map((column) => column.replace(/^>/, ""));
  const alignment = (i) => columns[i] !== titles[i] && "right";
  const row = (cells, n) =>
    h(
      "tr",
      { class: isCurrent(n) && "current", "data-key": keys[n] },
      cells.map((cell, i) => h("td", { class: alignment(i), "data-label": titles[i] }, h("div", {}, cell))),
    );
  const head = h(
    "tr",
    {},
    titles.map((title, i) => h("th", { scope: "col", class: alignment(i) }, title)),
  );
  return h("div", { class: "scroll" }, h("table", { class: "list" }, h("thead", {}, head), h("tbody", {}, rows.map(row))));
}

// Shows [label, ...value] lists, and leaves out the entries that are false.
export function facts(entries) {
  return h(
    "dl",
    { class: "facts" },
    entries.filter(Boolean).map(([label, ...value]) => h("div", { "data-key": label }, h("dt", {}, label), h("dd", {}, value))),
  );
}

// Returns a form that calls `onSubmit` instead of loading another page.
export function form(attributes, onSubmit, ...children) {
  const submit = (event) => {
    event.preventDefault();
    onSubmit();
  };
  return h("form", { ...attributes, submit }, children);
}
