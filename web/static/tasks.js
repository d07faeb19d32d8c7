// SPDX-License-Identifier: Apache-2.0
// Background work that ends with an AbortSignal. A hidden tab sends no requests.

const RETRY_MILLISECONDS = 2000;

export function sleep(milliseconds, signal) {
  return new Promise((resolve) => {
    const wake = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", wake);
      resolve();
    };
    const timer = setTimeout(wake, milliseconds);
    signal.addEventListener("abort", wake);
  });
}

const untilVisible = (signal) => new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true, signal }));

// Calls `work` until the signal aborts, with a pause after each call. Its failures go to `onError`.
export async function repeat(signal, pauseMilliseconds, work, onError) {
  while (!signal.aborted) {
    if (document.hidden) {
      await untilVisible(signal);
      continue;
    }
    try {
      await work();
    } catch (error) {
      if (!signal.aborted) onError(error);
    }
    await sleep(pauseMilliseconds, signal);
  }
}

// Returns the result of `work`. After a transient failure (see ApiError), it calls `onError`, pauses, and tries again.
export async function retry(signal, work, onError = () => {}) {
  for (;;) {
    try {
      return await work();
    } catch (error) {
      if (signal.aborted || !error.isTransient) throw error;
      onError(error);
    }
    await sleep(RETRY_MILLISECONDS, signal);
    if (document.hidden) await untilVisible(signal);
    signal.throwIfAborted();
  }
}

// Returns a function that aborts the signal that it returned last, and returns a new one.
export function successiveSignals(parent) {
  let controller;
  return () => {
    controller?.abort();
    controller = new AbortController();
    return parent ? AbortSignal.any([parent, controller.signal]) : controller.signal;
  };
}

// Returns a function that calls `work` soon, once for any number of calls in between.
export function coalesce(work, milliseconds = 100) {
  let timer = null;
  return () => {
    timer ??= setTimeout(() => {
      timer = null;
      work();
    }, milliseconds);
  };
}
