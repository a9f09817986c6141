// Line charts, drawn by uPlot, and bar charts.

import * as format from "../format.js";
import { html } from "../vendor/lit-html.min.js";
import { meter } from "./widgets.js";

const HEIGHT = 170;
const COLOURS = 6;
/** The lines with these labels are red. */
const FAILURES = ["failed", "errors"];
/** The distances between ticks that are round in KiB, MiB and so on. */
const BYTE_STEPS = Array.from({ length: 53 }, (_, power) => 2 ** power);

class Chart extends HTMLElement {
  /** @type {ChartSpec | null} */
  #spec = null;
  /** @type {uPlot | null} */
  #plot = null;
  /** What the plot was built for, and what it last drew. */
  #layout = "";
  #drawn = "";
  #observer = new ResizeObserver(() =>
    this.#plot?.setSize({ width: this.clientWidth, height: HEIGHT }),
  );

  /** @param {ChartSpec} spec */
  set spec(spec) {
    this.#spec = spec;
    if (this.isConnected) this.#draw(spec);
  }

  connectedCallback() {
    this.#observer.observe(this);
    if (this.#spec) this.#draw(this.#spec);
  }

  disconnectedCallback() {
    this.#observer.disconnect();
    this.#plot?.destroy();
    this.#plot = null;
  }

  /**
   * @param {ChartSpec} spec
   * @returns {void}
   */
  #draw(spec) {
    const data = [spec.x, ...spec.series.map(({ values }) => values)];
    const labels = spec.series.map(({ label }) => label);
    const layout = JSON.stringify([
      spec.label,
      spec.isTime,
      labels,
      document.documentElement.dataset.theme,
    ]);
    const drawn = JSON.stringify([data, spec.marks]);
    if (!this.#plot || layout !== this.#layout) {
      this.#plot?.destroy();
      this.#plot = new uPlot(this.#options(spec), data, this);
    } else if (drawn !== this.#drawn) {
      this.#plot.setData(data);
    }
    this.#layout = layout;
    this.#drawn = drawn;
  }

  /**
   * @param {ChartSpec} spec
   * @returns {object}
   */
  #options(spec) {
    const style = getComputedStyle(this);
    const colour = (/** @type {string} */ name) => style.getPropertyValue(name).trim();
    const axis = {
      stroke: colour("--muted"),
      font: `11px ${style.fontFamily}`,
      ticks: { show: false },
    };
    const showX = (/** @type {number} */ x) =>
      spec.isTime ? format.time(x * 1000) : format.exact(x);
    /** @type {(show: (value: number) => string) => (plot: uPlot, value: number | null) => string} */
    const legend = (show) => (_, value) => (value === null ? "" : show(value));
    /** @type {(show: (value: number) => string) => (plot: uPlot, values: number[]) => string[]} */
    const ticks = (show) => (_, values) => values.map(show);
    /** @type {(plot: uPlot, low: number, high: number) => number[]} */
    const range = (_, low, high) => [Math.min(0, low), high > 0 ? high * 1.1 : 1];
    const tickX = (/** @type {number} */ x) => {
      const all = this.#spec?.x ?? [];
      if (spec.isTime) return format.timeTick(x * 1000, (all[all.length - 1] - all[0]) * 1000);
      return Number.isInteger(x) || !all.every(Number.isInteger) ? showX(x) : "";
    };
    const series = spec.series.map(({ label }, index) => {
      const stroke = colour(FAILURES.includes(label) ? "--bad" : `--series-${index % COLOURS}`);
      return {
        label,
        stroke,
        width: index === 0 ? 2.2 : 1.2,
        fill: index === 0 ? `${stroke}1f` : undefined,
        value: legend(spec.legend ?? spec.format),
        points: { show: true, size: 5, fill: stroke, filter: () => this.#isolated(index) },
      };
    });
    return {
      width: this.clientWidth,
      height: HEIGHT,
      padding: [8, 36, 0, 0],
      cursor: { y: false, drag: { x: false, y: false } },
      scales: { x: { time: spec.isTime }, y: { range } },
      axes: [
        { ...axis, size: 28, space: 110, grid: { show: false }, values: ticks(tickX) },
        {
          ...axis,
          size: 62,
          incrs: spec.format === format.bytes ? BYTE_STEPS : undefined,
          grid: { stroke: colour("--line"), width: 1 },
          values: ticks(spec.format),
        },
      ],
      series: [{ label: " ", value: legend(showX) }, ...series],
      hooks: { draw: [(/** @type {uPlot} */ plot) => this.#drawMarks(plot, colour("--bad"))] },
    };
  }

  /**
   * The positions of the values between two gaps, which no line would show.
   * @param {number} series
   * @returns {number[]}
   */
  #isolated(series) {
    const values = this.#spec?.series[series].values ?? [];
    const has = (/** @type {number} */ index) => typeof values[index] === "number";
    return [...values.keys()].filter((index) => has(index) && !has(index - 1) && !has(index + 1));
  }

  /**
   * @param {uPlot} plot
   * @param {string} colour
   * @returns {void}
   */
  #drawMarks(plot, colour) {
    const { ctx, bbox } = plot;
    ctx.save();
    ctx.fillStyle = colour;
    for (const mark of this.#spec?.marks ?? []) {
      const x = plot.valToPos(mark, "x", true);
      if (x < bbox.left || x > bbox.left + bbox.width) continue;
      for (let y = 0; y < bbox.height - 4; y += 8) ctx.fillRect(Math.round(x), bbox.top + y, 1, 4);
    }
    ctx.restore();
  }
}
customElements.define("dbos-chart", Chart);

/**
 * @param {ChartSpec} spec
 * @returns {View}
 */
export function lineChart(spec) {
  return html`<dbos-chart role="img" aria-label=${spec.label} .spec=${spec}></dbos-chart>`;
}

/**
 * Horizontal bars, whose length is the value's magnitude.
 * @param {{label: View, value: number, text: View}[]} items
 * @returns {View}
 */
export function bars(items) {
  const largest = Math.max(...items.map(({ value }) => Math.abs(value)));
  return html`<div class="bars">
    ${items.map(({ label, value, text }) => html`<span>${label}</span>${meter([[Math.abs(value), value < 0 ? "bad" : "busy"]], largest)}<span>${text}</span>`)}
  </div>`;
}
