// Shows a Python pickle as text, without loading it.
//
// This reads the opcodes of the protocols 4 and 5, which Python's `pickletools` documents. It looks up
// no class and calls nothing: an object is shown as the name of its class, its arguments and its state.

import { fromBase64 } from "./format.js";

const CHARACTERS_MAX = 20_000;
const DEPTH_MAX = 30;

/**
 * A scalar has only `text`. A container has `items` between `text` and `end`.
 * @typedef {object} Value
 * @property {string} text
 * @property {string} [string] The content of a string.
 * @property {string} [end]
 * @property {(Value | [Value, Value])[]} [items] A pair is an entry of a dictionary.
 */

/** @type {(text: string, end: string, items?: Value["items"]) => Value} */
const container = (text, end, items = []) => ({ text, end, items });

/** @type {(values: Value[]) => [Value, Value][]} */
const pairs = (values) =>
  values.flatMap((value, index) => (index % 2 ? [[values[index - 1], value]] : []));

/** The data ends before the pickle does. */
class Cut extends Error {}

class Machine {
  /** @type {Value[]} */
  stack = [];
  /** @type {number[]} */
  marks = [];
  /** @type {Value[]} */
  memo = [];
  at = 0;

  /** @param {Uint8Array} data */
  constructor(data) {
    this.data = data;
  }

  /** @param {number} length */
  bytes(length) {
    if (this.at + length > this.data.length) throw new Cut();
    return this.data.subarray(this.at, (this.at += length));
  }

  /** @param {number} width The number of bytes, the lowest first. */
  unsigned(width) {
    return this.bytes(width).reduceRight((sum, byte) => sum * 256 + byte, 0);
  }

  /** @param {number} width */
  integer(width) {
    const bytes = this.bytes(width);
    if (width > 255) return this.push({ text: `<integer of ${width} bytes>` });
    const bits = bytes.reduceRight((sum, byte) => sum * 256n + BigInt(byte), 0n);
    this.push({ text: String(BigInt.asIntN(8 * width, bits)) });
  }

  float() {
    const number = new DataView(this.bytes(8).slice().buffer).getFloat64(0);
    this.push({ text: /^-?\d+$/.test(String(number)) ? `${number}.0` : String(number) });
  }

  /**
   * The start of a string that was cut is shown too.
   * @param {number} width The size of its length.
   */
  string(width) {
    const length = this.unsigned(width);
    const string = new TextDecoder().decode(this.data.subarray(this.at, this.at + length));
    this.push({ text: JSON.stringify(string), string });
    this.bytes(length);
  }

  /** @param {number} width The size of its length. */
  binary(width) {
    this.push({ text: `<${this.bytes(this.unsigned(width)).length} bytes>` });
  }

  /** @param {Value | undefined} value */
  push(value) {
    if (!value) throw new Error("no such value");
    this.stack.push(value);
  }

  /** @param {number} [count] By default, all values since the last mark. */
  pop(count = this.stack.length - (this.marks.pop() ?? NaN)) {
    if (!(count >= 0 && count <= this.stack.length)) throw new Error("too few values");
    return this.stack.splice(this.stack.length - count);
  }

  /** @param {NonNullable<Value["items"]>} items */
  append(items) {
    const target = this.stack.at(-1)?.items;
    if (!target) throw new Error("not a container");
    for (const item of items) target.push(item);
  }

  global() {
    const [module, name] = this.pop(2).map(({ string }) => string);
    this.push({ text: module === "builtins" ? `${name}` : `${module}.${name}` });
  }

  /** @param {number} count A class, a tuple of arguments and perhaps a dictionary of more. */
  call(count) {
    const [callable, ...rest] = this.pop(count);
    const items = rest.flatMap((part) => part.items ?? []);
    this.push(container(`${callable.text}(`, ")", items));
  }

  build() {
    const [state] = this.pop(1);
    this.append(state.text === "{" ? (state.items ?? []) : [state]);
  }
}

/** @type {Record<number, (machine: Machine) => unknown>} */
const OPCODES = {
  0x80: (m) => m.bytes(1), // PROTO
  0x95: (m) => m.bytes(8), // FRAME
  0x28: (m) => m.marks.push(m.stack.length), // MARK
  0x30: (m) => m.pop(1), // POP
  0x31: (m) => m.pop(), // POP_MARK
  0x94: (m) => m.memo.push(m.stack[m.stack.length - 1]), // MEMOIZE
  0x68: (m) => m.push(m.memo[m.unsigned(1)]), // BINGET
  0x6a: (m) => m.push(m.memo[m.unsigned(4)]), // LONG_BINGET
  0x4e: (m) => m.push({ text: "None" }), // NONE
  0x88: (m) => m.push({ text: "True" }), // NEWTRUE
  0x89: (m) => m.push({ text: "False" }), // NEWFALSE
  0x4b: (m) => m.push({ text: String(m.unsigned(1)) }), // BININT1
  0x4d: (m) => m.push({ text: String(m.unsigned(2)) }), // BININT2
  0x4a: (m) => m.integer(4), // BININT
  0x8a: (m) => m.integer(m.unsigned(1)), // LONG1
  0x8b: (m) => m.integer(m.unsigned(4)), // LONG4
  0x47: (m) => m.float(), // BINFLOAT
  0x8c: (m) => m.string(1), // SHORT_BINUNICODE
  0x58: (m) => m.string(4), // BINUNICODE
  0x43: (m) => m.binary(1), // SHORT_BINBYTES
  0x42: (m) => m.binary(4), // BINBYTES
  0x96: (m) => m.binary(8), // BYTEARRAY8
  0x29: (m) => m.push(container("(", ")")), // EMPTY_TUPLE
  0x85: (m) => m.push(container("(", ",)", m.pop(1))), // TUPLE1
  0x86: (m) => m.push(container("(", ")", m.pop(2))), // TUPLE2
  0x87: (m) => m.push(container("(", ")", m.pop(3))), // TUPLE3
  0x74: (m) => m.push(container("(", ")", m.pop())), // TUPLE
  0x5d: (m) => m.push(container("[", "]")), // EMPTY_LIST
  0x61: (m) => m.append(m.pop(1)), // APPEND
  0x65: (m) => m.append(m.pop()), // APPENDS
  0x7d: (m) => m.push(container("{", "}")), // EMPTY_DICT
  0x73: (m) => m.append(pairs(m.pop(2))), // SETITEM
  0x75: (m) => m.append(pairs(m.pop())), // SETITEMS
  0x8f: (m) => m.push(container("set(", ")")), // EMPTY_SET
  0x90: (m) => m.append(m.pop()), // ADDITEMS
  0x91: (m) => m.push(container("frozenset(", ")", m.pop())), // FROZENSET
  0x93: (m) => m.global(), // STACK_GLOBAL
  0x52: (m) => m.call(2), // REDUCE
  0x81: (m) => m.call(2), // NEWOBJ
  0x92: (m) => m.call(3), // NEWOBJ_EX
  0x62: (m) => m.build(), // BUILD
};
const STOP = 0x2e;

/**
 * A value may contain itself, or share one part very often, so the length and the depth are bounded.
 * @param {Value} root
 * @returns {string}
 */
function show(root) {
  let out = "";
  /** @type {(item: Value | [Value, Value], path: Value[]) => void} */
  const write = (item, path) => {
    if (Array.isArray(item)) {
      write(item[0], path);
      out += ": ";
      return write(item[1], path);
    }
    if (path.includes(item) || path.length > DEPTH_MAX) return void (out += "…");
    out += item.text;
    for (const [index, inner] of (item.items ?? []).entries()) {
      if (out.length > CHARACTERS_MAX) return;
      out += index > 0 ? ", " : "";
      write(inner, [...path, item]);
    }
    out += item.end ?? "";
  };
  write(root, []);
  return out.length > CHARACTERS_MAX ? `${out.slice(0, CHARACTERS_MAX)}…` : out;
}

/**
 * A stored value of a workflow as text. Anything but a pickle in base64 stays as it is.
 * @param {string} stored It may have been cut.
 * @returns {string}
 */
export function readable(stored) {
  if (!/^gA[Q-X][A-Za-z0-9+/]+={0,2}$/.test(stored)) return stored;
  const machine = new Machine(fromBase64(stored.slice(0, stored.length - (stored.length % 4))));
  try {
    for (let opcode; (opcode = machine.unsigned(1)) !== STOP; ) OPCODES[opcode](machine);
    return show(machine.pop(1)[0]);
  } catch (error) {
    if (error instanceof Cut) return show(container("", " …", machine.stack));
    return `<a pickle of ${machine.data.length} bytes that cannot be shown>`;
  }
}
