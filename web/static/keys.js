// SPDX-License-Identifier: Apache-2.0
// The Keys view: the search field, the tree, and a pane with a directory, a key or search results.
import { fromText, printable, toText } from "./bytes.js";
import { directoryPane } from "./directory.js";
import { h, replace } from "./dom.js";
import { keyPane } from "./key.js";
import { commonDirectory, pathsTo } from "./ranges.js";
import { directoryLink, linkTo } from "./route.js";
import { searchPane } from "./search.js";
import { readableRanges, viewer } from "./store.js";
import { successiveSignals } from "./tasks.js";
import { Tree } from "./tree.js";
import { form, name } from "./widgets.js";

// A user with limited rights starts where its keys are.
function startDirectory() {
  const files = readableRanges("/");
  if (viewer.readsAll) return "/";
  return commonDirectory(files.length ? files : readableRanges(""));
}

function breadcrumbs(path) {
  const parts = pathsTo(path).map((each, i, all) => {
    const part = name(each.slice(all[i - 1]?.length ?? 0));
    return each === path ? part : h("a", { href: directoryLink(each) }, part);
  });
  return path ? [h("a", { href: directoryLink(""), class: "top" }, "All keys"), h("span", { class: "path" }, parts)] : "All keys";
}

export function keysView(container, viewSignal) {
  const nextSignal = successiveSignals(viewSignal);
  const tree = new Tree(viewSignal);
  const query = h("input", {
    type: "search",
    id: "search",
    placeholder: "Search key names",
    "aria-label": "Search key names",
    spellcheck: "false",
  });
  const search = () => (location.hash = linkTo("keys", { q: fromText(query.value.trim()) || null }));
  const title = h("h1", { class: "crumbs" });
  const pane = h("div", { id: "pane", class: "stack" });
  const side = h("aside", {}, form({ role: "search" }, search, query, h("kbd", { "aria-hidden": "true" }, "/")), tree.element);
  let shownKey = null;
  let showKey = null;

  replace(container, h("div", { class: "keys" }, side, h("div", { class: "stack" }, title, pane)));
  return (params) => {
    const path = params.key || (params.dir ?? startDirectory());
    document.title = `${printable(params.q || path) || "Keys"} – raftfs`;
    query.value = toText(params.q ?? "");
    replace(title, params.q ? ["Search for ", name(params.q)] : breadcrumbs(path));
    if (params.key && params.key === shownKey) return showKey(params);
    shownKey = params.key;
    tree.select(path);
    scrollTo(0, 0);
    if (params.key) return (showKey = keyPane(pane, params.key, nextSignal()))(params);
    return (params.q ? searchPane : directoryPane)(pane, params.q || path, params.from ?? "", nextSignal());
  };
}
