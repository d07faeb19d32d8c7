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

function copyChildren(to, from) {
  const wanted = [...from.childNodes];
  while (to.childNodes.length > wanted.length) to.lastChild.remove();
  wanted.forEach((node, i) => {
    const present = to.childNodes[i];
    if (!present) {
      to.append(node);
    } else if (present.nodeName !== node.nodeName || node.nodeType === Node.TEXT_NODE) {
      if (!present.isEqualNode(node)) present.replaceWith(node);
    } else {
      copyAttributes(present, node);
      copyChildren(present, node);
    }
  });
}

// Works like replace, but reuses the present nodes, which keeps the focus, selection and scroll position. It does not copy listeners.
export function update(parent, ...children) {
  copyChildren(parent, h("div", {}, children));
}
