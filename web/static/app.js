// SPDX-License-Identifier: Apache-2.0
// Starts the page: the session, the header, and the view that the URL names.
import { activityView } from "./activity.js";
import { forgetToken, hasToken, logIn, sessionEvents } from "./api.js";
import { clusterView } from "./cluster.js";
import { h, replace, update } from "./dom.js";
import { helpView, preloadHelp } from "./help.js";
import { keysView } from "./keys.js";
import { showLogin } from "./login.js";
import { monitor, onReport, startMonitor } from "./monitor.js";
import { alerts, healthView, hostsTone } from "./problems.js";
import { publicationView } from "./publication.js";
import { linkTo, parseRoute } from "./route.js";
import { serviceView } from "./service.js";
import { servicesView } from "./services.js";
import { readRevision, viewer } from "./store.js";
import { sleep, successiveSignals } from "./tasks.js";
import { empty, failure, loading, safeText } from "./widgets.js";

// A view fills its container, and returns the function that applies the route's parameters. Its work ends with the signal.
const VIEWS = new Map([
  ["services", servicesView],
  ["service", serviceView],
  ["publication", publicationView],
  ["cluster", clusterView],
  ["keys", keysView],
  ["activity", activityView],
  ["help", helpView],
]);
const SERVICE_VIEWS = ["service", "publication"]; // under the tab Services
const REPORT_VIEWS = ["cluster", "help"]; // they need no login
const THEME_ITEM = "raftfs-theme";
const RETRY_MILLISECONDS = 2000;

const byId = (id) => document.getElementById(id);
const nextSession = successiveSignals();

function messageView(title, advice) {
  return (container) => {
    replace(container, h("section", { class: "card" }, empty(title, advice)));
    return () => (document.title = `${title} – raftfs`);
  };
}

function startRouter(isReportOnly, sessionSignal) {
  const nextSignal = successiveSignals(sessionSignal);
  let current = null;
  const route = () => {
    const { view: named, params } = parseRoute(location.hash);
    if (!named && !monitor.report && !monitor.error) {
      replace(byId("view"), loading());
      current = null;
      return;
    }
    const view = named || (monitor.report?.directories && !isReportOnly ? "services" : "cluster");
    const tab = linkTo(SERVICE_VIEWS.includes(view) ? "services" : view);
    if (view !== current?.view) {
      let open = VIEWS.get(view) ?? messageView("No such view", "Check the URL, or choose a view above.");
      if (isReportOnly && VIEWS.has(view) && !REPORT_VIEWS.includes(view))
        open = messageView("Waiting for a quorum", "The login completes when the cluster has a leader.");
      const container = h("div");
      replace(byId("view"), container);
      scrollTo(0, 0);
      current = { view, apply: open(container, nextSignal()) };
    }
    for (const link of byId("tabs").children) link.ariaCurrent = link.hash === tab ? "page" : null;
    current.apply(params);
  };
  addEventListener("hashchange", route, { signal: sessionSignal });
  onReport(() => current || route(), sessionSignal); // the first report decides on which view the page opens
}

function askForLogin(reason) {
  forgetToken();
  document.body.classList.add("anonymous");
  for (const id of ["problems", "health", "user"]) replace(byId(id));
  showLogin(byId("view"), reason, startSession, nextSession());
}

// `credentials` are given if the login has to wait for a quorum.
async function startSession(credentials) {
  const signal = nextSession();
  const reason = hasToken() ? "Your session has ended." : "Use your user account of this cluster.";
  sessionEvents.addEventListener("unauthenticated", () => askForLogin(reason), { signal });
  try {
    if (!credentials) await readRevision(signal);
  } catch (error) {
    if (error.kind === "denied") askForLogin("The name in your certificate is not a user of this cluster.");
    if (signal.aborted) return;
    replace(byId("view"), h("section", { class: "card" }, failure(error)));
    await sleep(RETRY_MILLISECONDS, signal);
    startSession(null);
    return;
  }
  const onChange = () => {
    update(byId("problems"), alerts());
    update(byId("health"), healthView());
    byId("health").href = linkTo(!monitor.error && monitor.report && hostsTone(monitor.report) ? "services" : "cluster");
    if (credentials && monitor.report?.leader)
      logIn(credentials, signal).then(
        () => startSession(null),
        () => {},
      ); // the next report retries
  };
  document.body.classList.remove("anonymous");
  byId("logout").hidden = !hasToken() && !credentials;
  replace(byId("user"), safeText(credentials?.name ?? viewer.user));
  startMonitor(credentials, signal);
  onReport(onChange, signal);
  startRouter(Boolean(credentials), signal);
  preloadHelp(signal);
}

function toggleTheme() {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  localStorage.setItem(THEME_ITEM, (dataset.theme = isDark ? "light" : "dark"));
}

function onKey(event) {
  if (event.key !== "/" || event.target.matches("input") || !byId("search")) return;
  event.preventDefault();
  byId("search").select();
  byId("search").focus();
}

document.documentElement.dataset.theme = localStorage.getItem(THEME_ITEM) ?? "";
byId("theme").addEventListener("click", toggleTheme);
byId("logout").addEventListener("click", () => askForLogin("You have logged out."));
byId("skip").addEventListener("click", () => byId("view").focus());
addEventListener("keydown", onKey);
startSession(null);
