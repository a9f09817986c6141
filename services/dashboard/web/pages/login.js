// Logging in to a secure cluster with a role's password, and logging out.

import { logOut, request, switchUser, token } from "../api.js";
import { printable } from "../format.js";
import { identity, redraw, server } from "../store.js";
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

/**
 * For the header: whose rights the page has.
 * @returns {View}
 */
export function account() {
  const role = server.role ?? identity().rows?.[0].role;
  return html`<div class="account" role="group" aria-label="Account">
    ${role ? html`<strong title="The pages have the rights of this role.">${printable(role)}</strong>` : nothing}
    ${token() ? html`<button class="quiet" @click=${logOut}>Log out</button>` : nothing}
  </div>`;
}
