// The output of a job. It follows the end until the user scrolls up or goes to an earlier part.

import * as format from "../format.js";
import { NEWEST, pool } from "../route.js";
import { query } from "../store.js";
import { Terminal } from "../terminal.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { downloadButton } from "./download.js";
import { searchField } from "./log-search.js";
import { panel, plainPanel } from "./panel.js";
import { keyedPosition, pager } from "./table.js";
import { empty, notPermitted } from "./widgets.js";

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
 * A character or a control sequence may be split between two chunks of a stream, so each stream has
 * a decoder and a terminal.
 * @param {Row[]} chunks
 * @param {boolean} withLabels
 * @param {Row[]} tasks The named tasks of a graph.
 * @returns {View[]}
 */
function lines(chunks, withLabels, tasks) {
  /** @type {Map<string, [TextDecoder, Terminal]>} */
  const streams = new Map();
  const names = new Map(tasks.map(({ task_index: index, name }) => [index, name]));
  const keyOf = (/** @type {Row | undefined} */ chunk) =>
    `${chunk?.task_index} ${chunk?.attempt} ${chunk?.stream}`;
  let previous = "";
  return chunks.map((chunk, index) => {
    const { task_index: task, attempt, stream, data } = chunk;
    const [decoder, terminal] = streams.get(keyOf(chunk)) ?? [new TextDecoder(), new Terminal()];
    streams.set(keyOf(chunk), [decoder, terminal]);
    terminal.write(decoder.decode(format.fromBase64(data), { stream: true }));
    if (keyOf(chunks[index + 1]) === keyOf(chunk)) return nothing;
    const source = `${format.printable(names.get(task) ?? `task ${task}`)}, attempt ${attempt}`;
    const label =
      source !== previous && (withLabels || attempt > 1) ? html`<b>${source}</b>` : nothing;
    previous = source;
    const pieces = terminal.take().map(({ text, style }) => html`<i class=${style}>${text}</i>`);
    return html`${label}<span data-stream=${stream}>${pieces}</span>`;
  });
}

/** @returns {View} */
export function notShared() {
  return notPermitted("The job belongs to another role, which can share it with `dbos job share`.");
}

/**
 * @param {Param} job
 * @param {Param} task Null for all tasks.
 * @param {boolean} withLabels
 * @param {Row[]} tasks The named tasks of a graph.
 * @returns {View}
 */
export function logPanel(job, task, withLabels, tasks = []) {
  if (query("jobs/show", [pool(), job, task], { every: 1000 }).rows?.[0]?.is_readable === false)
    return plainPanel("Output", notShared());
  const position = keyedPosition("jobs/log", ["position", NEWEST]);
  const isLatest = position.number === 1;
  const params = [pool(), job, position.cursor];
  const options = { every: 1000 };
  const source =
    task === null
      ? query("jobs/log", params, options)
      : query("jobs/task_log", [...params, task], options);
  const body = (/** @type {Row[]} */ chunks) => {
    const earlier = () => position.forward(chunks[0]);
    const hasEarlier = chunks.length > 0 && !chunks[0].is_first;
    return html`<dbos-follower class="log" role="log" tabindex="0" .end=${chunks.at(-1)?.position}
        >${lines(chunks, withLabels, tasks)}</dbos-follower
      >
      ${pager(isLatest ? "Latest output" : "Earlier output", hasEarlier ? earlier : null, isLatest ? null : position.back)}`;
  };
  const output = {
    kind: "output",
    pool: Number(pool()),
    job: Number(job),
    task: task === null ? null : Number(task),
  };
  return panel("Output", source, body, {
    tools: [searchField(), downloadButton(output, `job-${job}.log`)],
    empty: isLatest ? empty("No output.") : undefined,
  });
}
