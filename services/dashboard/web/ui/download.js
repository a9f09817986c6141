// Saves what the server sends as a file.

import { request } from "../api.js";
import { moment } from "../route.js";
import { redraw, server } from "../store.js";
import { html } from "../vendor/lit-html.min.js";
import { report } from "./actions.js";

let isRunning = false;

/**
 * Saves a response, or shows its error.
 * @param {Reply<Row>} reply
 * @param {string} name
 * @returns {void}
 */
export function save(reply, name) {
  report(reply.error ? reply : null);
  if (reply.error) return;
  const href = URL.createObjectURL(reply.value.file);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/**
 * @param {object} source The request's body.
 * @param {string} name
 * @returns {View}
 */
export function downloadButton(source, name) {
  const click = async () => {
    if (isRunning) return;
    isRunning = true;
    redraw();
    const reply = await request("download", { ...source, at: moment() });
    isRunning = false;
    save(reply, name);
  };
  return html`<button ?disabled=${!server.has_token} aria-busy=${isRunning} @click=${click}>
    Download
  </button>`;
}
