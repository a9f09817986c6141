// Applies a program's carriage returns, erasures and colours to its output, as a terminal does.

import { printable } from "./format.js";

/** A control sequence, a window title or link, a choice of character set, or one character. */
const TOKEN =
  // eslint-disable-next-line no-control-regex
  /\x1b\[([0-?]*)[ -/]*([@-~])|\x1b\][^\x07\x1b\n]*(?:\x07|\x1b\\)|\x1b[()][0-9A-Z]|[^]/gu;
/** A sequence whose end is in the next chunk. */
// eslint-disable-next-line no-control-regex
const UNFINISHED = /\x1b(?:\[[0-?]{0,40})?$/u;
const COLOURS = ["black", "red", "green", "yellow", "blue", "magenta", "cyan", "white"];

/** @typedef {{text: string, style: string}} Piece `style` is a list of CSS classes. */

/** The state of one stream, which lasts while other streams write. */
export class Terminal {
  #unfinished = "";
  #colour = "";
  #isBold = false;
  /** @type {Piece[][]} One piece for each character. */
  #lines = [[]];
  #row = 0;
  #column = 0;

  /** @param {string} chunk */
  write(chunk) {
    const text = this.#unfinished + chunk;
    this.#unfinished = UNFINISHED.exec(text)?.[0] ?? "";
    const whole = text.slice(0, text.length - this.#unfinished.length);
    for (const [token, parameters, command] of whole.matchAll(TOKEN)) {
      if (command) this.#control(command, parameters.split(";").map(Number));
      else if (token === "\r") this.#column = 0;
      else if (token === "\b") this.#column = Math.max(0, this.#column - 1);
      else if (token === "\n") {
        this.#lines[++this.#row] ??= [];
        this.#column = 0;
      } else if (token.length === 1 || !token.startsWith("\x1b")) this.#put(token);
    }
  }

  /**
   * Returns what was written since the last call. Later output cannot change it.
   * @returns {Piece[]}
   */
  take() {
    /** @type {Piece[]} */
    const pieces = [];
    const cells = this.#lines.flatMap((line, row) =>
      row > 0 ? [{ text: "\n", style: "" }, ...line] : line,
    );
    for (const { text, style } of cells) {
      const last = pieces.at(-1);
      if (last?.style === style) last.text += text;
      else pieces.push({ text, style });
    }
    [this.#lines, this.#row, this.#column] = [[[]], 0, 0];
    return pieces.map(({ text, style }) => ({ text: printable(text), style }));
  }

  /** @param {string} text */
  #put(text) {
    const line = this.#lines[this.#row];
    while (line.length < this.#column) line.push({ text: " ", style: "" });
    line[this.#column++] = { text, style: `${this.#colour} ${this.#isBold ? "bold" : ""}`.trim() };
  }

  /**
   * Other commands are dropped.
   * @param {string} command
   * @param {number[]} numbers
   */
  #control(command, numbers) {
    const [line, count] = [this.#lines[this.#row], numbers[0] || 1];
    if (command === "m") this.#setStyle(numbers);
    else if (command === "A") this.#row = Math.max(0, this.#row - count);
    else if (command === "B") this.#row = Math.min(this.#lines.length - 1, this.#row + count);
    else if (command === "G") this.#column = Math.min(count - 1, line.length);
    else if (command === "K" && numbers[0] === 1)
      line.fill({ text: " ", style: "" }, 0, this.#column + 1);
    else if (command === "K") line.splice(numbers[0] === 2 ? 0 : this.#column);
  }

  /** @param {number[]} codes */
  #setStyle(codes) {
    for (let index = 0; index < codes.length; index++) {
      const code = codes[index];
      if (code === 0 || code === 1 || code === 22) this.#isBold = code === 1;
      if (code === 0 || code === 38 || code === 39) this.#colour = "";
      if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97))
        this.#colour = COLOURS[code % 10];
      // The numbers of a palette's or a true colour are no codes.
      if (code === 38 || code === 48) index += codes[index + 1] === 5 ? 2 : 4;
    }
  }
}
