// SPDX-License-Identifier: Apache-2.0
// One key: its metadata, its value or a diff, and its history.
import { looksLikeText, printable, toArray } from "./bytes.js";
import { h, rebuild, replace, update } from "./dom.js";
import { formatDuration, formatLease, formatNumber, formatSize } from "./format.js";
import { History } from "./history.js";
import { parentOf } from "./ranges.js";
import { attributesKeyOf, attributesOf } from "./records.js";
import { keyLink, parseRevision } from "./route.js";
import { readKey, readLease } from "./store.js";
import { repeat, retry, successiveSignals } from "./tasks.js";
import { diffView, valueView } from "./value.js";
import { author, bytesText, card, empty, facts, failure, loading, muted, name, time } from "./widgets.js";

const LEASE_POLL_MILLISECONDS = 5000;
const ATTRIBUTE_BYTES_SHOWN = 200;

async function readAttributeFacts(record, revision, signal) {
  if (record.key.endsWith("/") || record.key.startsWith("\0")) return [];
  try {
    const stored = (await readKey(attributesKeyOf(record.key), signal, { revision })).record;
    const attributes = stored && attributesOf(stored, record);
    if (!attributes) return [];
    const { mode, isLink, uid, gid, extended } = attributes;
    return [
      mode && ["Mode", mode, isLink && muted(" symbolic link")],
      (uid || gid) && ["Owner and group", `${uid ?? "default"}:${gid ?? "default"}`],
      ...extended.map((pair) => [
        bytesText(pair.name),
        name(pair.value.slice(0, ATTRIBUTE_BYTES_SHOWN)),
        pair.value.length > ATTRIBUTE_BYTES_SHOWN && "…",
      ]),
    ];
  } catch (error) {
    if (error.isTransient) throw error;
    return [["Attributes", muted(error.kind ? error.message : "unreadable")]];
  }
}

function leaseView(id, signal) {
  const state = h("small");
  const poll = async () => {
    const lease = await readLease(id, signal);
    update(state, lease ? `${formatDuration(lease.seconds)} left of ${formatDuration(lease.grantedSeconds)}` : "expired");
  };
  repeat(signal, LEASE_POLL_MILLISECONDS, poll, (error) => update(state, `time unknown: ${error.message}`));
  return [name(formatLease(id)), state];
}

function factsView(record, attributeFacts, signal) {
  return h(
    "section",
    { class: "card" },
    facts([
      ["Modified", time(record.time), h("small", {}, `revision ${record.revision}`)],
      [
        "Author",
        author(record.author),
        record.author?.command && h("small", {}, bytesText(record.author.command), `, PID ${record.author.pid}`),
      ],
      ["Created", time(record.createTime), h("small", {}, `revision ${record.createRevision}`)],
      ["Size", formatSize(record.size), h("small", {}, `version ${formatNumber(record.version)}`)],
      ["Lease", record.lease ? leaseView(record.lease, signal) : muted("none")],
      ...attributeFacts,
    ]),
  );
}

function download({ key, value }) {
  const url = URL.createObjectURL(new Blob([toArray(value)], { type: "application/octet-stream" }));
  h("a", { href: url, download: printable(key.slice(parentOf(key).length)) }).click();
  URL.revokeObjectURL(url);
}

function valueCard(key, params, record, baseRecord) {
  const [base, rev] = [params.base, params.rev].map(parseRevision);
  const [before, after] = [baseRecord?.value ?? "", record?.value ?? ""];
  const isHex = params.as ? params.as === "hex" : !looksLikeText(after) || !looksLikeText(before);
  const format = (as, label) =>
    h("a", { href: keyLink(key, { base, rev, as }), "aria-current": isHex === (as === "hex") && "true" }, label);
  const tools = [
    (base || rev) && h("a", { href: keyLink(key) }, "Show current value"),
    h("div", { class: "segmented", role: "group", "aria-label": "Format" }, format("text", "Text"), format("hex", "Hex")),
    record && h("button", { type: "button", click: () => download(record) }, "Download"),
  ];
  if (base) {
    const side = (revision, found) => `${revision ?? "current"}${found ? "" : " (no key)"}`;
    return card(`Changes from revision ${side(base, baseRecord)} to ${side(rev, record)}`, tools, diffView(before, after, isHex));
  }
  const missing = empty(
    rev ? `The key does not exist at revision ${rev}` : "The key does not exist",
    "If it was deleted, its history has the old values.",
  );
  return card(rev ? `Value at revision ${rev}` : "Value", record ? tools : tools[0], record ? valueView(after, isHex) : missing);
}

// Returns the function that shows the key for a route's parameters.
export function keyPane(container, key, paneSignal) {
  const nextSignal = successiveSignals(paneSignal);
  const main = h("div", { id: "value", class: "stack" }, loading());
  let params = {};
  let history = null;

  async function show(signal) {
    const [base, revision] = [params.base, params.rev].map(parseRevision);
    if (!history) {
      history = new History(key, await readKey(key, signal, { keysOnly: true }), () => params.rev || render(), paneSignal);
      history.select(base, revision);
      container.append(history.element);
    }
    const { record } = await readKey(key, signal, { revision });
    const baseRecord = base && (await readKey(key, signal, { revision: base })).record;
    const attributeFacts = record && (await readAttributeFacts(record, revision, signal));
    if (!signal.aborted) rebuild(main, record && factsView(record, attributeFacts, signal), valueCard(key, params, record, baseRecord));
  }

  function render() {
    const signal = nextSignal();
    const onError = (error) => signal.aborted || replace(main, h("section", { class: "card" }, failure(error)));
    return retry(signal, () => show(signal), onError).catch(onError);
  }

  replace(container, main);
  return async (newParams) => {
    const hadFocus = container.contains(document.activeElement);
    const focusHasMoved = () => document.activeElement !== document.body && !container.contains(document.activeElement);
    params = newParams;
    history?.select(parseRevision(params.base), parseRevision(params.rev));
    await render();
    if (hadFocus && !focusHasMoved()) main.querySelector(".code")?.focus();
  };
}
