// SPDX-License-Identifier: Apache-2.0
// Parses the Markdown that the guide uses into [tag, attributes, ...children] trees. It passes no HTML through. Pure.

const INLINE = /`([^`]+)`|\*\*([^*]+)\*\*|!?\[([^\]]+)\]\(([^)]+)\)/g;
const LIST_ITEM = /^(?:-|\d+\.) +/;

export const anchorOf = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\w -]/g, "")
    .replaceAll(" ", "-");

function parseInline(text) {
  const nodes = [];
  let offset = 0;
  for (const match of text.matchAll(INLINE)) {
    const [whole, code, strong, label, target] = match;
    nodes.push(text.slice(offset, match.index));
    if (code) nodes.push(["code", {}, code]);
    else if (strong) nodes.push(["strong", {}, ...parseInline(strong)]);
    else if (!whole.startsWith("!")) nodes.push(["a", { target }, ...parseInline(label)]);
    offset = match.index + whole.length;
  }
  return [...nodes, text.slice(offset)];
}

function parseTable([head, , ...body]) {
  const row = (tag, line) => [
    "tr",
    {},
    ...line
      .split(/(?<!\\)\|/)
      .slice(1, -1)
      .map((cell) => [tag, {}, ...parseInline(cell.trim().replaceAll("\\|", "|"))]),
  ];
  return ["div", { class: "scroll" }, ["table", {}, ["thead", {}, row("th", head)], ["tbody", {}, ...body.map((line) => row("td", line))]]];
}

// Removes the first line, and the following ones for which `belongs` is true.
function take(lines, belongs) {
  const end = lines.findIndex((line, i) => i > 0 && !belongs(line));
  return lines.splice(0, end < 0 ? lines.length : end);
}

function parseList(lines) {
  const list = [lines[0].startsWith("-") ? "ul" : "ol", {}];
  while (LIST_ITEM.test(lines[0] ?? "")) {
    const indent = lines[0].match(LIST_ITEM)[0].length;
    const item = take(lines, (line) => !line || line.startsWith(" "));
    list.push(["li", {}, ...parseBlocks(item.map((line, i) => line.slice(i ? Math.min(indent, line.search(/[^ ]|$/)) : indent)))]);
  }
  return list;
}

function parseBlock(lines) {
  const [, marks, heading] = lines[0].match(/^(#{1,6}) (.*)/) ?? [];
  if (marks) {
    lines.shift();
    return [`h${marks.length}`, { "data-anchor": anchorOf(heading) }, ...parseInline(heading)];
  }
  if (lines[0].startsWith("```")) {
    const code = take(lines, (line) => !line.startsWith("```")).slice(1);
    lines.shift();
    return ["pre", {}, code.join("\n")];
  }
  if (lines[0].startsWith("|")) return parseTable(take(lines, (line) => line.startsWith("|")));
  if (LIST_ITEM.test(lines[0])) return parseList(lines);
  return ["p", {}, ...parseInline(take(lines, (line) => line && !line.startsWith("```") && !LIST_ITEM.test(line)).join(" "))];
}

function parseBlocks(lines) {
  const blocks = [];
  while (lines.length) {
    if (lines[0].trim()) blocks.push(parseBlock(lines));
    else lines.shift();
  }
  return blocks;
}

export const parseMarkdown = (text) => parseBlocks(text.split("\n"));
