// SPDX-License-Identifier: Apache-2.0
// The state of a view is in the URL's fragment, as #/VIEW?NAME=VALUE&... Values are percent-encoded byte strings. Pure.
import { fromText, hexOf } from "./bytes.js";

const encode = (bytes) => bytes.replace(/[^\w./:@~-]/g, (byte) => `%${hexOf(byte).toUpperCase()}`);
const decode = (text) => fromText(text).replace(/%([0-9a-f]{2})/gi, (_, digits) => String.fromCharCode(parseInt(digits, 16)));

// Leaves out the parameters that are undefined or null.
export function linkTo(view, params = {}) {
  const query = Object.entries(params).flatMap(([name, value]) => (value == null ? [] : `${name}=${encode(String(value))}`));
  return `#/${view}${query.length ? "?" : ""}${query.join("&")}`;
}

export function parseRoute(fragment) {
  const [, view, query = ""] = fragment.match(/^#?\/?([^?]*)(?:\?([^]*))?$/);
  const pairs = Array.from(query.matchAll(/([^&=]+)=([^&]*)/g), ([, name, value]) => [name, decode(value)]);
  return { view, params: Object.fromEntries(pairs) };
}

export const parseRevision = (text) => (/^[1-9]\d{0,17}$/.test(text ?? "") ? BigInt(text) : null);
export const parseDirectory = (text = "") => text.replace(/^\/?/, "/").replace(/\/?$/, "/");
export const keyLink = (key, params) => linkTo("keys", { key, ...params });
export const directoryLink = (dir, params) => linkTo("keys", { dir, ...params });
export const serviceLink = (dir) => linkTo("service", { dir });
export const publicationLink = (dir, id) => linkTo("publication", { dir, id });
export const helpLink = (page, section) => linkTo("help", { page, section });
