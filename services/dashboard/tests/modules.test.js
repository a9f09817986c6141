// The pages' modules that need no browser. `node --test` runs this file.

import assert from "node:assert/strict";
import test from "node:test";

import { completions, names, tokens } from "../web/console/syntax.js";
import { difference, errorPosition, exact, permissions } from "../web/format.js";
import { readable } from "../web/pickle.js";
import { Terminal } from "../web/terminal.js";

/** Python's `pickle.dumps` in base64, and how it is shown. */
const PICKLES = [
  [
    "gASVLwAAAAAAAACMCGJ1aWx0aW5zlIwKVmFsdWVFcnJvcpSTlIwNY2FyZCBkZWNsaW5lZJSFlFKULg==",
    'ValueError("card declined")',
  ],
  [
    "gASVOgAAAAAAAAB9lCiMBGFyZ3OUKIwCw6mUSv////+KCQAAAAAAAAAAQEc/8AAAAAAAAE6IdJSMBmt3YXJnc5R9lHUu",
    '{"args": ("é", -1, 1180591620717411303424, 1.0, None, True), "kwargs": {}}',
  ],
  [
    "gASVRgAAAAAAAACMCF9fbWFpbl9flIwFT3JkZXKUk5QpgZR9lIwFdG90YWyUjAdkZWNpbWFslIwHRGVjaW1hbJSTlIwEMS41MJSFlFKUc2Iu",
    '__main__.Order("total": decimal.Decimal("1.50"))',
  ],
  [
    "gASVGAAAAAAAAABdlChDA2FiY5SPlChNLAGQjAF4lIWUZS4=",
    '[<3 bytes>, set(300), ("x",)]',
  ],
  [
    "gASVCQAAAAAAAABdlChLAWgAZS4=",
    '[1, …]',
  ],
];
/** 25 nested lists, each of which holds the next one twice. */
const SHARED =
  "gASVmQAAAAAAAABdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlChdlGgZZWgYZWgXZWgWZWgVZWgUZWgTZWgSZWgRZWgQZWgPZWgOZWgNZWgMZWgLZWgKZWgJZWgIZWgHZWgGZWgFZWgEZWgDZWgCZWgBZS4=";

test("a pickle is shown as its values", () => {
  for (const [stored, shown] of PICKLES) assert.equal(readable(stored), shown);
});

test("a cut, damaged or huge pickle gives a bounded text", () => {
  assert.equal(readable(PICKLES[0][0].slice(0, 60)), 'ValueError, "card d" …');
  assert.match(readable("gAT/////"), /cannot be shown/);
  assert.equal(readable(SHARED).length, 20_001);
});

test("other values stay as they are", () => {
  for (const text of ["", '"gASV"', '{"a": 1}']) assert.equal(readable(text), text);
});

function screen(...chunks) {
  const terminal = new Terminal();
  for (const chunk of chunks) terminal.write(chunk);
  return terminal
    .take()
    .map(({ text, style }) => (style ? `<${style}:${text}>` : text))
    .join("");
}

test("a progress bar shows its last state", () => {
  assert.equal(screen("10%\r50%", "\r100%\r\ndone\n"), "100%\ndone\n");
  assert.equal(screen("downloading\r\x1b[2", "Kok"), "ok");
  assert.equal(screen("a 1\nb 1\n\x1b[2Aa 2\nb 2\n"), "a 2\nb 2\n");
  assert.equal(screen("abc\bd\x1b[?25l\x1b]0;title\x07"), "abd");
});

test("colours are kept, and other control characters are visible", () => {
  assert.equal(screen("\x1b[1;31mno\x1b[m \x1b[38;5;31mx\x1b[92my"), "<red bold:no> x<green:y>");
  assert.equal(screen("\x00\u202e"), "␀\\u{202e}");
});

test("an error's position is marked in its line", () => {
  assert.equal(errorPosition("SELECT '😀',\n  nothing\nFROM t", 15), "LINE 2:   nothing\n          ^");
});

test("modes, numbers and differences are shown exactly", () => {
  assert.deepEqual([0o4755, 0o2640, 0o1777].map(permissions), ["rwsr-xr-x", "rw-r-S---", "rwxrwxrwt"]);
  assert.deepEqual([2021, 0.1 + 0.2].map(exact), ["2021", "0.3"]);
  const long = "n".repeat(3000);
  assert.deepEqual(difference(`${long}😀x`, `${long}😁x`), [`…${"n".repeat(40)}`, "😀", "x"]);
  assert.deepEqual(difference("aa", "aaa"), ["aa", "", ""]);
});

test("SQL is split into tokens without losing text", () => {
  const sql = `select "a""b", É, $1, E'\\'--', $f$ ' $f$ /* from */ 😀 'open`;
  const all = tokens(sql);
  assert.equal(all.map(({ text }) => text).join(""), sql);
  const kinds = all.map(({ kind }) => kind).filter((kind) => kind !== "other");
  assert.equal(kinds.join(" "), "keyword quoted name number string string comment string");
  assert.deepEqual(names(sql), ['a"b', "é"]);
});

test("keywords, tables and columns are completed, but not in strings or comments", () => {
  const complete = (before) =>
    completions(before, ["sched.job", 'public."Big"'], ["job_id"]).map(
      ({ start, text }) => before.slice(0, start) + text,
    );
  assert.deepEqual(complete("sel"), ["SELECT"]);
  assert.deepEqual(complete("FROM jo"), ["FROM sched.job"]);
  assert.deepEqual(complete("FROM public."), ['FROM public."Big"']);
  assert.deepEqual(complete("WHERE j.jo"), ["WHERE j.job_id"]);
  for (const text of ["", "sel ", "'sel", "-- sel", "select"]) assert.deepEqual(complete(text), []);
});
