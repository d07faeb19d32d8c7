// SPDX-License-Identifier: Apache-2.0
// The calls of web/page_routes.c, and the login token. The token is in sessionStorage and not in a cookie, so no other site can use it.

const TOKEN_ITEM = "raftfs-token";
const TIMEOUT_MILLISECONDS = 15_000;
// etcd's error texts are part of its API, and more specific than the gRPC codes.
const KINDS = [
  ["unauthenticated", /invalid auth token|user name is empty|revision of auth store is old/],
  ["password", /authentication failed/],
  ["denied", /permission denied/],
  ["compacted", /has been compacted/],
  ["future", /future revision/],
  ["limited", /too many requests/],
  ["quorum", /no leader|timed out|deadline exceeded|leader changed/],
];

// Dispatches "unauthenticated" when a call needs a new login.
export const sessionEvents = new EventTarget();

const PERMANENT_KINDS = ["denied", "compacted", "future", "large"];

export class ApiError extends Error {
  constructor(message, kind = KINDS.find(([, pattern]) => pattern.test(message))?.[0]) {
    super(message.replace(/^(.* desc = )?(etcdserver: )?(mvcc: )?/, ""));
    this.kind = kind;
    this.isTransient = !PERMANENT_KINDS.includes(kind);
  }
}

export const hasToken = () => sessionStorage.getItem(TOKEN_ITEM) !== null;
export const forgetToken = () => sessionStorage.removeItem(TOKEN_ITEM);

async function errorOf(response) {
  const text = await response.text();
  if (response.headers.get("Content-Type") !== "application/json") return new ApiError(text.trim());
  const body = JSON.parse(text);
  return new ApiError(body.message ?? body.error.message);
}

async function post(name, body, signal, headers = {}) {
  const authorization = hasToken() ? { Authorization: sessionStorage.getItem(TOKEN_ITEM) } : {};
  const response = await fetch(`api/${name}`, { method: "POST", body, signal, headers: { ...headers, ...authorization } });
  if (response.ok) return response;
  const error = await errorOf(response);
  if (error.kind === "unauthenticated") sessionEvents.dispatchEvent(new Event("unauthenticated"));
  throw error;
}

const explain = (error) => (error instanceof ApiError ? error : new ApiError(`${location.host} does not respond`, "unreachable"));

// Returns the text of a built-in file, or null if there is none.
export async function readFile(name) {
  try {
    const response = await fetch(name, { signal: AbortSignal.timeout(TIMEOUT_MILLISECONDS) });
    if (response.status === 404) return null;
    if (!response.ok) throw await errorOf(response);
    return await response.text();
  } catch (error) {
    throw explain(error);
  }
}

// With `needsLeader`, a member without a leader fails the call at once.
export async function call(name, request, signal, { needsLeader = false } = {}) {
  const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MILLISECONDS)]);
  try {
    const response = await post(name, JSON.stringify(request), limited, needsLeader ? { "Grpc-Metadata-Hasleader": "true" } : {});
    const result = await response.json();
    signal.throwIfAborted();
    return result;
  } catch (error) {
    throw explain(error);
  }
}

// Sends all requests, and yields [response, length of its JSON] until the stream ends.
export async function* stream(name, requests, signal) {
  try {
    const response = await post(name, requests.map((request) => JSON.stringify(request)).join("\n"), signal);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let partial = "";
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      const lines = chunk.value.split("\n");
      lines[0] = partial + lines[0];
      partial = lines.pop();
      for (const line of lines) {
        const { result, error } = JSON.parse(line);
        if (error) throw new ApiError(error.message);
        yield [result, line.length];
      }
    }
  } catch (error) {
    throw explain(error);
  }
}

export async function logIn(credentials, signal) {
  forgetToken();
  const { token } = await call("login", credentials, signal, { needsLeader: true });
  sessionStorage.setItem(TOKEN_ITEM, token);
}
