// Numbers, times and bytes as text. A missing value is a dash.

const DASH = "–";
const CONTEXT_CHARACTERS = 40;
const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const compact = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });

/** @typedef {number | null | undefined} Amount */

/**
 * @param {Amount} value
 * @returns {string}
 */
export function count(value) {
  return value === null || value === undefined ? DASH : whole.format(value);
}

/**
 * @param {number} value
 * @returns {string}
 */
export function rounded(value) {
  return compact.format(value);
}

/**
 * All digits, without the errors of binary fractions.
 * @param {number} value
 * @returns {string}
 */
export function exact(value) {
  return String(Number.isInteger(value) ? value : Number(value.toPrecision(15)));
}

/**
 * @param {Amount} value
 * @returns {string}
 */
export function bytes(value) {
  if (value === null || value === undefined) return DASH;
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  const power = Math.floor(Math.log2(Math.max(1, value)) / 10);
  return `${short.format(value / 1024 ** power)} ${units[power]}`;
}

/**
 * @param {Amount} ms
 * @returns {string}
 */
export function duration(ms) {
  if (ms === null || ms === undefined || Number.isNaN(ms)) return DASH;
  if (ms > 0 && ms < 1) return `${short.format(ms * 1000)} µs`;
  if (ms < 1000) return `${short.format(Math.max(0, ms))} ms`;
  if (ms < 60_000) return `${short.format(ms / 1000)} s`;
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 60) return `${minutes} min ${Math.floor(ms / 1000) % 60} s`;
  const hours = Math.floor(minutes / 60);
  return hours < 48
    ? `${hours} h ${minutes % 60} min`
    : `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/**
 * @param {Amount} value
 * @returns {string}
 */
export function seconds(value) {
  return value === null || value === undefined ? DASH : duration(value * 1000);
}

/**
 * The local date and time as `2030-01-31T08:00:00`.
 * @param {number} ms
 * @returns {string}
 */
export function localIso(ms) {
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/**
 * The local time, with the date unless it is today.
 * @param {string | number | null} value
 * @returns {string}
 */
export function time(value) {
  const ms = typeof value === "number" ? value : Date.parse(value ?? "");
  if (Number.isNaN(ms)) return String(value ?? DASH);
  const [day, clock] = localIso(ms).split("T");
  return localIso(Date.now()).startsWith(day) ? clock : `${day} ${clock}`;
}

/**
 * A time on an axis that covers `span` milliseconds. A long axis shows dates, and a short one no year.
 * @param {number} ms
 * @param {number} span
 * @returns {string}
 */
export function timeTick(ms, span) {
  if (span > 30 * 86_400_000) return localIso(ms).slice(0, 10);
  return time(ms).replace(/^\d{4}-(.*):00$/, "$1");
}

/**
 * Permission bits as `ls -l` shows them.
 * @param {number} mode
 * @returns {string}
 */
export function permissions(mode) {
  const letters = [..."rwxrwxrwx"].map((letter, index) => (mode & (256 >> index) ? letter : "-"));
  for (const [index, special] of [..."sst"].entries()) {
    const place = 3 * index + 2;
    if (mode & (0o4000 >> index))
      letters[place] = letters[place] === "x" ? special : special.toUpperCase();
  }
  return letters.join("");
}

/**
 * A JSON object of resources as `gpu=2, licence=1`; null if it has none.
 * @param {string | null} json
 * @returns {string | null}
 */
export function resources(json) {
  const amounts = Object.entries(JSON.parse(json ?? "{}") ?? {}).filter(([, amount]) => amount);
  return printable(amounts.map(([name, amount]) => `${name}=${amount}`).join(", ")) || null;
}

/**
 * Splits a text into what it shares with the start of `other`, the part that differs, and the shared end.
 * A long shared part keeps only the characters near the difference.
 * @param {string} text
 * @param {string} other
 * @returns {[string, string, string]}
 */
export function difference(text, other) {
  const [a, b] = [[...text], [...other]];
  const shortest = Math.min(a.length, b.length);
  let start = 0;
  while (start < shortest && a[start] === b[start]) start++;
  let end = 0;
  while (end < shortest - start && a.at(-1 - end) === b.at(-1 - end)) end++;
  const before = a.slice(Math.max(0, start - CONTEXT_CHARACTERS), start).join("");
  const after = a.slice(a.length - end, a.length - end + CONTEXT_CHARACTERS).join("");
  return [
    start > CONTEXT_CHARACTERS ? `…${before}` : before,
    a.slice(start, a.length - end).join(""),
    end > CONTEXT_CHARACTERS ? `${after}…` : after,
  ];
}

/**
 * A JSON array of arguments as a shell line.
 * @param {string | null} json
 * @returns {string}
 */
export function commandLine(json) {
  const words = JSON.parse(json ?? "null");
  const quote = (/** @type {string} */ word) =>
    /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
  return Array.isArray(words) ? words.map(String).map(quote).join(" ") : DASH;
}

/**
 * @param {string | null} base64
 * @returns {Uint8Array}
 */
export function fromBase64(base64) {
  return Uint8Array.from(atob(base64 ?? ""), (character) => character.charCodeAt(0));
}

/**
 * Drops a terminal's colour codes, and makes other control characters visible.
 * @param {string} text
 * @returns {string}
 */
export function printable(text) {
  return text
    .replace(/\p{Cc}\[[\d;]*m/gu, (code) => (code.startsWith("\x1b") ? "" : code))
    .replaceAll("\r\n", "\n")
    .replace(/[^\P{Cc}\n\t]|[\u202a-\u202e\u2066-\u2069]/gu, (character) => {
      const code = character.charCodeAt(0);
      return code < 32 ? String.fromCharCode(0x2400 + code) : `\\u{${code.toString(16)}}`;
    });
}

/**
 * The text of UTF-8 data, which may end inside a character; null if it is binary.
 * @param {Uint8Array} data
 * @returns {string | null}
 */
export function asText(data) {
  try {
    if (data.includes(0)) return null;
    return printable(new TextDecoder("utf-8", { fatal: true }).decode(data, { stream: true }));
  } catch {
    return null;
  }
}

/**
 * @param {Uint8Array} data
 * @returns {string}
 */
export function hex(data) {
  return Array.from(data, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/**
 * @param {Uint8Array} data
 * @returns {string}
 */
export function hexDump(data) {
  const lines = [];
  for (let offset = 0; offset < data.length; offset += 16) {
    const line = data.subarray(offset, offset + 16);
    const letters = String.fromCharCode(...line).replace(/[^ -~]/g, ".");
    lines.push(`${offset.toString(16).padStart(6, "0")}  ${hex(line).padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}

/**
 * The line of a statement that has an error, above a mark at the error, as psql prints them.
 * @param {string} sql
 * @param {number} position Counts characters from 1.
 * @returns {string}
 */
export function errorPosition(sql, position) {
  const characters = [...sql];
  const before = characters.slice(0, position - 1).join("").split("\n");
  const start = `LINE ${before.length}: ${before.at(-1)}`;
  const [rest] = characters.slice(position - 1).join("").split(/\r?\n/);
  return `${printable(start + rest)}\n${printable(start).replace(/[^\t]/gu, " ")}^`;
}
