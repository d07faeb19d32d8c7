// SPDX-License-Identifier: Apache-2.0
// Numbers, sizes and times as text. Times are milliseconds since 1970. Pure.

const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const TIME_UNITS = [
  ["d", 86400],
  ["h", 3600],
  ["min", 60],
];

export const formatNumber = (number) => number.toLocaleString("en-US", { maximumFractionDigits: number < 10 ? 2 : 0 });
export const formatCount = (count, noun) => `${formatNumber(count)} ${noun}${Number(count) === 1 ? "" : "s"}`;
export const formatLease = (id) => BigInt.asUintN(64, id).toString(16).padStart(16, "0");

export function formatSize(bytes) {
  let size = Number(bytes);
  let unit = 0;
  for (; size >= 1024 && unit < SIZE_UNITS.length - 1; unit++) size /= 1024;
  return `${size.toFixed(unit && size < 100 ? 1 : 0)} ${SIZE_UNITS[unit]}`;
}

export function formatDuration(seconds) {
  const [unit, length] = TIME_UNITS.find(([, length]) => seconds >= 2 * length) ?? ["s", 1];
  return `${Math.floor(seconds / length)} ${unit}`;
}

// Returns M:SS or H:MM:SS.
export function formatCountdown(seconds) {
  const parts = [seconds / 3600, (seconds / 60) % 60, seconds % 60].slice(seconds < 3600 ? 1 : 0);
  return parts.map((part, i) => String(Math.floor(part)).padStart(i ? 2 : 1, "0")).join(":");
}

export function formatRelative(time, now) {
  return time > now ? `in ${formatDuration((time - now) / 1000)}` : `${formatDuration((now - time) / 1000)} ago`;
}

// Uses the browser's time zone.
export function formatTime(time) {
  const local = new Date(time - new Date(time).getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime()) ? "invalid time" : local.toISOString().slice(0, 19).replace("T", " ");
}
