// SPDX-License-Identifier: Apache-2.0
// The tree beside the Keys view. It reads a directory when that is opened, and shows its first entries; the main pane pages through all.
import { printable } from "./bytes.js";
import { h, update } from "./dom.js";
import { parentOf, pathsTo } from "./ranges.js";
import { directoryLink, keyLink } from "./route.js";
import { listDirectory } from "./store.js";
import { retry } from "./tasks.js";
import { icon, name } from "./widgets.js";

const ENTRIES_MAX = 50;

export class Tree {
  #open = new Map(); // for each open directory, the controller that ends its read
  #listings = new Map(); // by directory: the last result of listDirectory, and the `error` of a later read
  #selected = "";

  constructor(signal) {
    this.signal = signal;
    this.element = h("nav", { class: "tree", "aria-label": "Key tree", click: (e) => this.#onClick(e), keydown: (e) => this.#onKey(e) });
  }

  // Selects a key or directory, and reads the directories that lead to it again.
  select(path) {
    this.#selected = path;
    for (const directory of ["", ...pathsTo(path).filter((each) => each.endsWith("/"))]) this.#expand(directory);
  }

  async #expand(directory) {
    const reader = new AbortController();
    const signal = AbortSignal.any([this.signal, reader.signal]);
    const show = (listing) => {
      this.#listings.set(directory, listing);
      this.#render();
    };
    const read = () => listDirectory(directory, "", ENTRIES_MAX, signal);
    this.#open.get(directory)?.abort();
    this.#open.set(directory, reader);
    this.#render();
    try {
      show(await retry(signal, read, (error) => show({ ...this.#listings.get(directory), error })));
    } catch (error) {
      if (!signal.aborted) show({ error });
    }
  }

  #toggle(button) {
    const directory = atob(button.dataset.directory);
    this.#open.get(directory)?.abort();
    if (this.#open.delete(directory)) this.#render();
    else this.#expand(directory);
  }

  #onClick(event) {
    const button = event.target.closest("button");
    if (button) this.#toggle(button);
  }

  #onKey(event) {
    const links = [...this.element.querySelectorAll("a")];
    const button = event.target.parentElement.querySelector(":scope > button");
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    const isOpen = { ArrowRight: "false", ArrowLeft: "true" }[event.key];
    if (event.altKey || !(step || isOpen)) return;
    event.preventDefault();
    if (step) links[links.indexOf(event.target) + step]?.focus();
    else if (button?.getAttribute("aria-expanded") === isOpen) this.#toggle(button);
  }

  #item({ key, isDirectory }) {
    const isOpen = isDirectory && this.#open.has(key);
    const toggle = {
      type: "button",
      tabindex: -1,
      "data-directory": btoa(key),
      "aria-expanded": String(isOpen),
      "aria-label": printable(key),
    };
    const link = { href: isDirectory ? directoryLink(key) : keyLink(key), "aria-current": key === this.#selected && "true" };
    const label = [icon(isDirectory ? "directory" : "key"), name(key.slice(parentOf(key).length))];
    const line = h("div", {}, isDirectory && h("button", toggle, icon("chevron")), h("a", link, label));
    return h("li", { "data-key": key }, line, isOpen && this.#list(key));
  }

  #list(directory) {
    const { records, next, error } = this.#listings.get(directory) ?? {};
    const remark = (content) => h("li", { class: "remark" }, content);
    if (!records) return h("ul", {}, remark(error ? "Cannot be read" : "Loading…"));
    const entries = records.filter((record) => record.key !== directory);
    const onPath = pathsTo(this.#selected).find((path) => parentOf(path) === directory);
    const beyond = next && onPath >= next && this.#item({ key: onPath, isDirectory: onPath.endsWith("/") });
    const more = next && remark(h("a", { href: directoryLink(directory, { from: next }), "data-key": "more" }, "More…"));
    return h(
      "ul",
      {},
      entries.map((entry) => this.#item(entry)),
      more,
      beyond,
      !entries.length && remark("Empty"),
    );
  }

  #render() {
    update(this.element, this.#list(""));
  }
}
