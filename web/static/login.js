// SPDX-License-Identifier: Apache-2.0
// The login form.
import { call, logIn } from "./api.js";
import { h, replace } from "./dom.js";
import { form, safeText } from "./widgets.js";

// Returns null after a login. Without a quorum there is no token, and it returns the credentials if the member accepts them for a report.
async function authenticate(credentials, signal) {
  try {
    await logIn(credentials, signal);
    return null;
  } catch (error) {
    if (error.kind !== "quorum") throw error;
    await call("report", credentials, signal);
    return credentials;
  }
}

// Blanks around a name are usually pasted by mistake, but they can also be part of it.
function authenticateTyped(name, password, signal) {
  const trim = (error) =>
    error.kind === "password" && name !== name.trim() ? authenticate({ name: name.trim(), password }, signal) : Promise.reject(error);
  return authenticate({ name, password }, signal).catch(trim);
}

// `onDone` gets the result of authenticate.
export function showLogin(container, reason, onDone, signal) {
  const user = h("input", { name: "user", autocomplete: "username", autocapitalize: "none", spellcheck: "false", required: true });
  const password = h("input", { name: "password", type: "password", autocomplete: "current-password", required: true });
  const button = h("button", { class: "primary" }, "Log in");
  const message = h("p", { class: "error", role: "alert" });
  const submit = async () => {
    button.disabled = true;
    replace(message);
    try {
      onDone(await authenticateTyped(user.value, password.value, signal));
    } catch (error) {
      replace(
        message,
        error.kind === "password" ? "The user name or the password is wrong." : ["Cannot log in: ", safeText(error.message)],
      );
      password.select();
    }
    button.disabled = false;
  };
  const isExposed = !isSecureContext && h("p", { class: "error" }, "This connection has no TLS, so the network can read your password.");
  const fields = [h("label", {}, "User", user), h("label", {}, "Password", password)];
  document.title = "Log in – raftfs";
  replace(
    container,
    form({ class: "card login" }, submit, h("h1", {}, "Log in"), h("p", { class: "muted" }, reason), isExposed, fields, message, button),
  );
  user.focus();
}
