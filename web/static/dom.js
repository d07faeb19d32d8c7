// SPDX-License-Identifier: Apache-2.0
// Builds DOM nodes. A string always becomes a text node.

const SVG = "http://www.w3.org/2000/svg";

// Children may be nested in lists; false, null and undefined are left out.
const nodesOf = (children) => children.flat(Infinity).filter((child) => child !== false && child != null);

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value !== false && value != null) element.setAttribute(name, value === true ? "" : value);
  }
  for (const child of nodesOf(children)) element.append(child);
  return element;
}

// An attribute whose value is a function is a listener for the event of that name.
export const h = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes = {}, ...children) => fill(document.createElementNS(SVG, tag), attributes, children);

export function replace(parent, ...children) {
  parent.replaceChildren();
  fill(parent, {}, children);
}

function copyAttributes(to, from) {
  for (const name of to.getAttributeNames()) if (!from.hasAttribute(name)) to.removeAttribute(name);
  for (const { name, value } of from.attributes) if (to.getAttribute(name) !== value) to.setAttribute(name, value);
}

// Identifies a node among its siblings. An element whose place can change needs a `data-key`, unless it has an ID or is a link.
function identityOf(node) {
  if (node.nodeType !== Node.ELEMENT_NODE) return node.nodeName;
  return `${node.nodeName} ${node.getAttribute("data-key") ?? node.getAttribute("id") ?? node.getAttribute("href") ?? ""}`;
}

function copyNode(to, from) {
  if (to.nodeType === Node.ELEMENT_NODE) {
    copyAttributes(to, from);
    copyChildren(to, from);
  } else if (to.data !== from.data) {
    to.data = from.data;
  }
  return to;
}

// Children with the same identity are paired in their order.
function copyChildren(to, from) {
  const unused = Map.groupBy(to.childNodes, identityOf);
  const wanted = [...from.childNodes].map((node) => {
    const present = unused.get(identityOf(node))?.shift();
    return present ? copyNode(present, node) : node;
  });
  for (const nodes of unused.values()) for (const node of nodes) node.remove();
  let next = to.firstChild;
  for (const node of wanted) {
    // A moved node loses the focus, so its siblings move instead.
    if (node === next || node.contains(document.activeElement)) next = node.nextSibling;
    else to.insertBefore(node, next);
  }
}

// Works like replace, but reuses the present nodes, which keeps the focus, selection and scroll position. It does not copy listeners.
export function update(parent, ...children) {
  copyChildren(parent, h("div", {}, children));
}

// Works like replace, for content that update cannot copy. The focus returns to its element as soon as the new content has that.
export function rebuild(parent, ...children) {
  const pathOf = (element) => `${element.parentElement.closest("[data-key]")?.dataset.key} ${identityOf(element)}`;
  const focused = parent.contains(document.activeElement) && pathOf(document.activeElement);
  replace(parent, children);
  if (!focused) return;
  const refocus = () => {
    const twin = [...parent.querySelectorAll("a, button, [tabindex]")].find((element) => pathOf(element) === focused);
    if (document.activeElement === document.body) twin?.focus({ preventScroll: true });
    if (document.activeElement !== document.body) observer.disconnect();
  };
  const observer = new MutationObserver(refocus);
  observer.observe(parent, { childList: true, subtree: true });
  refocus();
}
