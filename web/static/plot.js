// SPDX-License-Identifier: Apache-2.0
// A small line plot of the samples since the page was opened.
import { h, svg } from "./dom.js";
import { formatDuration } from "./format.js";

const WIDTH = 300;
const HEIGHT = 64;
const HEADROOM = 1.15;

// Plots `field` of the samples from zero. `format` turns a value into text.
export function plot(title, samples, field, format) {
  const last = samples.at(-1);
  const peak = Math.max(0, ...samples.map((sample) => sample[field]));
  const span = last ? last.time - samples[0].time : 0;
  const point = (sample) => [WIDTH * (1 - (last.time - sample.time) / span), HEIGHT * (1 - sample[field] / (HEADROOM * peak || 1))];
  const points = span ? samples.map((sample) => point(sample).map((number) => number.toFixed(1))).join(" ") : "";
  const shapes = points && [svg("polygon", { points: `0,${HEIGHT} ${points} ${WIDTH},${HEIGHT}` }), svg("polyline", { points })];
  const caption = span
    ? [h("span", {}, `last ${formatDuration(span / 1000)}`), h("span", {}, `peak ${format(peak)}`)]
    : "Collecting samples…";
  return h(
    "figure",
    { class: "plot" },
    h("figcaption", {}, h("span", {}, title), h("strong", {}, last ? format(last[field]) : "–")),
    svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" }, shapes),
    h("small", {}, caption),
  );
}
