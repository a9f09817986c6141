// The output of a job. It follows the end until the user scrolls up or goes to an earlier part.

import * as format from "../format.js";
import { NEWEST, pool } from "../route.js";
import { query, redraw } from "../store.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { panel } from "./panel.js";
import { pager, trailOf } from "./table.js";
import { empty } from "./widgets.js";

class Follower extends HTMLElement {
  #isAtEnd = true;

  connectedCallback() {
    this.onscroll = () =>
      (this.#isAtEnd = this.scrollHeight - this.scrollTop - this.clientHeight < 24);
  }

  /**
   * The position of the last chunk. A new one scrolls it into view.
   * @param {number} _
   */
  set end(_) {
    if (this.#isAtEnd) queueMicrotask(() => (this.scrollTop = this.scrollHeight));
  }
}
customElements.define("dbos-follower", Follower);

/**
 * A character may be split between two chunks of a stream, so each stream has a decoder.
 * @param {Row[]} chunks
 * @param {boolean} withLabels
 * @returns {View[]}
 */
function lines(chunks, withLabels) {
  /** @type {Map<string, TextDecoder>} */
  const decoders = new Map();
  let previous = "";
  return chunks.map(({ task_index: task, attempt, stream, data }) => {
    const source = `task ${task}, attempt ${attempt}`;
    const decoder = decoders.get(source + stream) ?? new TextDecoder();
    decoders.set(source + stream, decoder);
    const text = format.printable(decoder.decode(format.fromBase64(data), { stream: true }));
    const label =
      source !== previous && (withLabels || attempt > 1) ? html`<b>${source}</b>` : nothing;
    previous = source;
    return html`${label}<span data-stream=${stream}>${text}</span>`;
  });
}

/**
 * @param {Param} job
 * @param {Param} task Null for all tasks.
 * @param {boolean} withLabels
 * @returns {View}
 */
export function logPanel(job, task, withLabels) {
  const trail = trailOf("jobs/log");
  const params = [pool(), job, trail.at(-1) ?? NEWEST];
  const options = { every: 1000 };
  const source =
    task === null
      ? query("jobs/log", params, options)
      : query("jobs/task_log", [...params, task], options);
  const body = (/** @type {Row[]} */ chunks) => {
    const earlier = () => {
      trail.push(chunks[0].position);
      redraw();
    };
    const later = () => {
      trail.pop();
      redraw();
    };
    const hasEarlier = chunks.length > 0 && !chunks[0].is_first;
    return html`<dbos-follower class="log" role="log" tabindex="0" .end=${chunks.at(-1)?.position}
        >${lines(chunks, withLabels)}</dbos-follower
      >
      ${pager(trail.length > 0 ? "Earlier output" : "Latest output", hasEarlier ? earlier : null, trail.length > 0 ? later : null)}`;
  };
  return panel("Output", source, body, {
    empty: trail.length > 0 ? undefined : empty("No output."),
  });
}
