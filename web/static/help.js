// SPDX-License-Identifier: Apache-2.0
// Shows the pages of the guide, which are built into the program.
import { readFile } from "./api.js";
import { h, replace } from "./dom.js";
import { parseMarkdown } from "./markdown.js";
import { helpLink } from "./route.js";
import { retry, successiveSignals } from "./tasks.js";
import { empty, failure, loading } from "./widgets.js";

const DEFAULT_PAGE = "web-ui";
// A problem may be that the member has become unreachable, so the page with the remedies is read in advance.
const PROBLEMS_PAGE = "status";
const MAIN_PAGES = {
  README: "Contents",
  "web-ui": "Web page",
  status: "Problems",
  troubleshooting: "Troubleshooting",
  members: "Members",
  backup: "Backup",
  distributing: "Rollouts",
  "leases-and-locks": "Locks",
  concepts: "Concepts",
};
const MANUAL_LINK = /^(?:\.\.\/(?:guide|reference|etcd)\/)?(?:([\w-]+)\.md)?(?:#([\w-]+))?$/;
const pages = new Map();

async function readPage(page) {
  if (!pages.has(page) && /^[\w-]+$/.test(page)) {
    const text = await readFile(`${page}.md`);
    if (text) pages.set(page, text);
  }
  return pages.get(page);
}

export const preloadHelp = (signal) => retry(signal, () => readPage(PROBLEMS_PAGE)).catch(() => {});

// A link to anything outside the three parts of the manual becomes plain text.
function nodeOf(tree, page) {
  if (typeof tree === "string") return tree;
  const [tag, attributes, ...rest] = tree;
  const children = rest.map((child) => nodeOf(child, page));
  if (tag !== "a") return h(tag, attributes, children);
  const [isLocal, other = page, section] = attributes.target.match(MANUAL_LINK) ?? [];
  return isLocal ? h("a", { href: helpLink(other, section) }, children) : children;
}

function navigation(current) {
  const link = ([page, title]) => h("a", { href: helpLink(page), "aria-current": page === current && "page" }, title);
  return h("nav", { "aria-label": "Guide" }, Object.entries(MAIN_PAGES).map(link));
}

export function helpView(container, viewSignal) {
  const nextSignal = successiveSignals(viewSignal);
  replace(container, loading());
  return async ({ page = DEFAULT_PAGE, section }) => {
    const signal = nextSignal();
    const show = (content) => replace(container, h("article", { class: "guide" }, navigation(page), content));
    const onError = (error) => show(failure(error));
    document.title = "Guide – raftfs";
    const text = await retry(signal, () => readPage(page), onError).catch(() => null);
    if (signal.aborted) return;
    const missing = empty("This page of the guide is not available", "Check the URL, or choose a page above.");
    show(text ? parseMarkdown(text).map((block) => nodeOf(block, page)) : missing);
    const heading = [...container.querySelectorAll("[data-anchor]")].find((each) => each.dataset.anchor === section);
    heading?.classList.add("target");
    if (heading) heading.scrollIntoView();
    else scrollTo(0, 0);
  };
}
