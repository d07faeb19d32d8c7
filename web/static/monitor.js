// SPDX-License-Identifier: Apache-2.0
// Polls the cluster report and the member's load for all views, and keeps the samples of the plots.
import { call } from "./api.js";
import { repeat } from "./tasks.js";

const POLL_MILLISECONDS = 2000;
const PASSWORD_POLL_MILLISECONDS = 5000; // each call costs the member a password hash
const CLOCK_SLACK_MILLISECONDS = 5000;
export const PLOT_MILLISECONDS = 300_000;

// Dispatches "change" after each poll. After a failure, `report` is the last one that arrived, at `reportTime`.
export const monitor = Object.assign(new EventTarget(), { report: null, reportTime: 0, error: null, samples: [] });

let previous = null;
let clockOffset = 0;

// Returns the member's time, because the browser's clock may be wrong.
export const clusterTime = () => performance.now() + clockOffset;

// A report's time is rounded down and arrives late. Ignoring small steps back keeps a countdown steady.
function setClock(report) {
  const step = 1000 * report.time - clusterTime();
  if (step > 0 || step < -CLOCK_SLACK_MILLISECONDS) clockOffset += step;
}

function addSample(load, report) {
  const current = {
    time: Date.now(),
    member: load.header.member_id,
    requests: BigInt(load.requests ?? 0),
    us: BigInt(load.duration_us ?? 0),
  };
  if (previous?.member !== current.member) {
    monitor.samples = [];
  } else if (current.requests >= previous.requests && current.time > previous.time) {
    const requests = Number(current.requests - previous.requests);
    monitor.samples = monitor.samples.filter((sample) => sample.time >= current.time - PLOT_MILLISECONDS);
    monitor.samples.push({
      time: current.time,
      rate: (1000 * requests) / (current.time - previous.time),
      latency: requests && Number(current.us - previous.us) / 1000 / requests,
      size: Number(report.members?.find((member) => member.id === report.reporter)?.summary?.store_bytes ?? 0),
    });
  }
  previous = current;
}

// A login needs a quorum. With `credentials`, the member checks the password itself, and only the report is available.
export function startMonitor(credentials, signal) {
  const publish = (state) => Object.assign(monitor, state).dispatchEvent(new Event("change"));
  const poll = async () => {
    const report = await call("report", credentials ?? {}, signal);
    setClock(report);
    publish({ report, reportTime: clusterTime(), error: null });
    if (credentials) return;
    addSample(await call("load", {}, signal), report);
    publish({});
  };
  previous = null;
  Object.assign(monitor, { report: null, error: null, samples: [] });
  repeat(signal, credentials ? PASSWORD_POLL_MILLISECONDS : POLL_MILLISECONDS, poll, (error) => publish({ error }));
}

// Calls `render` now, and after each poll.
export function onReport(render, signal) {
  monitor.addEventListener("change", render, { signal });
  render();
}
