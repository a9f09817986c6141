// Logging in to a secure cluster with a role's password, and logging out.

import { request, switchUser } from "../api.js";
import { printable } from "../format.js";
import { redraw, server } from "../store.js";
import { failure } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";

/** @type {Failure | undefined} */
let refusal;
let isChecking = false;

/**
 * @param {SubmitEvent} event
 * @returns {Promise<void>}
 */
async function logIn(event) {
  event.preventDefault();
  if (isChecking) return;
  const fields = new FormData(/** @type {HTMLFormElement} */ (event.target));
  isChecking = true;
  redraw();
  const reply = await request("login", {
    role: fields.get("role"),
    password: fields.get("password"),
  });
  [isChecking, refusal] = [false, reply.error];
  if (reply.value) switchUser(reply.value.token);
  redraw();
}

/** @returns {View} */
export function loginView() {
  const form = html`<form class="padded" @submit=${logIn}>
    <label>Role <input name="role" autocomplete="username" required autofocus /></label>
    <label>
      Password <input name="password" type="password" autocomplete="current-password" required />
    </label>
    <button class="primary" aria-busy=${isChecking}>Log in</button>
  </form>`;
  const toHttps = html`<p class="padded">
    A login needs <a href=${location.href.replace(/^http:/, "https:")}>HTTPS</a>.
  </p>`;
  return html`<section class="panel login" aria-label="Log in">
    <header><h1>Log in to DBOS</h1></header>
    ${server.needsHttps ? toHttps : form} ${refusal ? failure(refusal) : nothing}
    <p class="note">An administrator can also open the address that <code>dbos up</code> printed.</p>
  </section>`;
}

/** @returns {View} */
export function logoutButton() {
  if (server.role === null) return nothing;
  const logOut = async () => {
    await request("logout", {});
    sessionStorage.clear();
    switchUser("");
  };
  return html`<button class="quiet" @click=${logOut}>Log out ${printable(server.role)}</button>`;
}
