// Buttons that change something, their confirmation, and the report of their outcome.

import { request } from "../api.js";
import { moment } from "../route.js";
import { redraw, refresh, server } from "../store.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { failure } from "./widgets.js";

const MESSAGE_MS = 6000;

/**
 * The bodies of the requests that are in progress.
 * @type {Set<string>}
 */
const running = new Set();
/** @type {{question: string, label: string, proceed: () => void} | null} */
let pending = null;
/** @type {Reply<Row> | null} */
let outcome = null;

/**
 * Makes a click handler ignore the later clicks of a double click.
 * @param {() => unknown} handler
 * @returns {(event: MouseEvent) => void}
 */
export function single(handler) {
  return (event) => void (event.detail > 1 || handler());
}

/** @returns {void} */
function closeDialog() {
  document.querySelector("dialog")?.close();
  pending = null;
}
addEventListener("hashchange", closeDialog);

/**
 * @param {string} label
 * @param {object} action The request's body. It names the state that the page shows, and an open
 *   dialog keeps that. A state that the action itself changes belongs in the field `seen`. The button
 *   ignores that field when it looks for its request, so it stays busy until the reply arrives.
 * @param {{question?: string, danger?: boolean, done?: (reply: Row) => void}} options
 * @returns {View}
 */
export function actionButton(label, action, { question, danger, done } = {}) {
  const key = JSON.stringify({ ...action, seen: undefined });
  const reason = moment()
    ? "The page shows the past."
    : server.has_token
      ? ""
      : "This needs the token.";
  const proceed = async () => {
    running.add(key);
    redraw();
    const reply = await request("actions", action);
    running.delete(key);
    report(reply);
    if (reply.value) done?.(reply.value);
    refresh();
  };
  const click = () => {
    if (running.has(key)) return;
    if (!question) return void proceed();
    pending = { question, label, proceed };
    redraw();
    document.querySelector("dialog")?.showModal();
  };
  return html`<button
    class=${danger ? "danger" : ""}
    title=${reason || nothing}
    ?disabled=${reason !== ""}
    aria-busy=${running.has(key)}
    @click=${single(click)}
  >
    ${label}
  </button>`;
}

/**
 * Shows an outcome. An error stays until it is dismissed.
 * @param {Reply<Row> | null} reply
 * @returns {void}
 */
export function report(reply) {
  outcome = reply;
  if (reply?.value) setTimeout(() => outcome === reply && report(null), MESSAGE_MS);
  redraw();
}

/** @returns {View} */
export function overlays() {
  const confirm = () => {
    const confirmed = pending;
    closeDialog();
    confirmed?.proceed();
  };
  const message = outcome?.error
    ? failure(outcome.error)
    : html`<span>${outcome?.value.message}</span>`;
  return html`<dialog aria-labelledby="question">
      <p id="question">${pending?.question}</p>
      <div class="buttons">
        <button @click=${single(closeDialog)}>Back</button>
        <button class="primary" @click=${single(confirm)}>${pending?.label}</button>
      </div>
    </dialog>
    <div role="status">
      ${outcome ? html`<div class="toast">${message}<button class="quiet" aria-label="Dismiss" @click=${() => report(null)}>✕</button></div>` : nothing}
    </div>`;
}
