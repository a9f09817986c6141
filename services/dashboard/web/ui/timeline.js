// Spans and moments on a time axis, in labelled tracks.

import * as format from "../format.js";
import { html, nothing } from "../vendor/lit-html.min.js";

const LANE_HEIGHT = 20;
/** Beyond this many overlapping spans, a track draws them on top of each other. */
const LANES_MAX = 16;
const TICKS = 5;

/** @typedef {{start: number, end: number, tone: string, title: string, text?: string, href?: string}} Span */

/**
 * Gives each span the first lane that is free.
 * @param {Span[]} spans By start.
 * @returns {number[]}
 */
function lanes(spans) {
  /** @type {number[]} */
  const ends = [];
  return spans.map(({ start, end }, index) => {
    const free = ends.findIndex((last) => last <= start);
    const lane = free >= 0 ? free : ends.length < LANES_MAX ? ends.length : index % LANES_MAX;
    ends[lane] = Math.max(end, ends[lane] ?? 0);
    return lane;
  });
}

/**
 * @param {{label: View, spans: Span[]}[]} tracks
 * @param {number} from
 * @param {number} to
 * @returns {View}
 */
export function timeline(tracks, from, to) {
  const percent = (/** @type {number} */ time) =>
    Math.min(100, Math.max(0, (100 * (time - from)) / (to - from || 1)));
  const track = (/** @type {Span[]} */ spans) => {
    const lane = lanes(spans);
    const bar = (/** @type {Span} */ span, /** @type {number} */ index) => {
      const [left, width] = [percent(span.start), percent(span.end) - percent(span.start)];
      return html`<a
        class="${span.tone} ${span.start === span.end ? "moment" : ""}"
        href=${span.href ?? nothing}
        title=${span.title}
        tabindex="-1"
        .style=${`left: ${left}%; width: ${width}%; top: ${lane[index] * LANE_HEIGHT + 4}px`}
        >${width > 4 ? span.text : ""}</a
      >`;
    };
    return html`<div
      class="track"
      .style=${`height: ${(Math.max(0, ...lane) + 1) * LANE_HEIGHT + 6}px`}
    >
      ${spans.map(bar)}
    </div>`;
  };
  const ticks = Array.from({ length: TICKS }, (_, index) =>
    format.time(from + ((to - from) * index) / (TICKS - 1)),
  );
  return html`<div class="timeline">
    ${tracks.map(({ label, spans }) => html`<span>${label}</span>${track(spans)}`)}
    <span></span>
    <div class="axis">${ticks.map((tick) => html`<span>${tick}</span>`)}</div>
  </div>`;
}
