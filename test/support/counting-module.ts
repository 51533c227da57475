/**
 * Rewrites a WebAssembly module so that it counts its work exactly. The encodings are those of
 * https://webassembly.github.io/spec/core/binary/
 */

/** The address of the 64-bit counter, which is below an Emscripten module's static data. */
export const counterAt = 32;

const section = { globals: 6, code: 10 };
const op = { loop: 0x03, branchTable: 0x0e, float32: 0x43, float64: 0x44, extended: 0xfc };
const extended = { copy: 10, fill: 11 };
/** Ranges of opcodes, with the number of variable-length integers that follow each. */
const immediates = [
  [0x02, 0x04, 1],
  [0x0c, 0x0d, 1],
  [0x10, 0x10, 1],
  [0x11, 0x11, 2],
  [0x20, 0x26, 1],
  [0x28, 0x3e, 2],
  [0x3f, 0x42, 1],
].reduce(
  (counts, [first, last, count]) => counts.fill(count, first, last + 1),
  new Uint8Array(256),
);

const integer = (n) => (n < 128 ? [n] : [(n & 127) | 128, ...integer(n >>> 7)]);
const sized = (bytes) => Buffer.concat([Buffer.from(integer(bytes.length)), bytes]);
/** i32.const, i32.const, i64.load, `amount`, i64.add, i64.store */
const count = (...amount) => [
  0x41,
  counterAt,
  0x41,
  counterAt,
  0x29,
  3,
  0,
  ...amount,
  0x7c,
  0x37,
  3,
  0,
];

class Reader {
  at = 0;
  bytes;

  constructor(bytes) {
    this.bytes = bytes;
  }

  integer() {
    const byte = this.bytes[this.at++];
    return byte < 128 ? byte : byte - 128 + 128 * this.integer();
  }

  skip(integers) {
    for (let i = 0; i < integers; i++) this.integer();
  }

  sized() {
    const length = this.integer();
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }
}

/** Counts every iteration of every loop, and every 64 bytes that are copied or filled. */
export function countingModule(bytes) {
  const parts = [bytes.subarray(0, 8)];
  const reader = new Reader(bytes.subarray(8));
  let scratch = 0;
  while (reader.at < reader.bytes.length) {
    const id = reader.integer();
    let content = reader.sized();
    const items = new Reader(content);
    const length = items.integer();
    if (id === section.globals) {
      scratch = length;
      const mutableInteger = [0x7f, 1, 0x41, 0, 0x0b];
      content = Buffer.from([
        ...integer(length + 1),
        ...content.subarray(items.at),
        ...mutableInteger,
      ]);
    } else if (id === section.code) {
      const bodies = Array.from({ length }, () => sized(countingBody(items.sized(), scratch)));
      content = Buffer.concat([Buffer.from(integer(length)), ...bodies]);
    }
    parts.push(Buffer.of(id), sized(content));
  }
  return new WebAssembly.Module(Buffer.concat(parts));
}

function countingBody(body, scratch) {
  const reader = new Reader(body);
  const parts = [];
  let copied = 0;
  const insert = (at, code) => {
    parts.push(body.subarray(copied, at), Buffer.from(code));
    copied = at;
  };
  reader.skip(2 * reader.integer());
  while (reader.at < body.length) {
    const start = reader.at++;
    const code = body[start];
    reader.skip(code === op.branchTable ? reader.integer() + 1 : immediates[code]);
    if (code === op.float32) reader.at += 4;
    else if (code === op.float64) reader.at += 8;
    else if (code === op.loop) insert(reader.at, count(0x42, 1));
    else if (code === op.extended && [extended.copy, extended.fill].includes(reader.integer())) {
      // Save the length, count it shifted right by 6, and push it again. The instruction's memory
      // indexes are zeros, which this loop passes over like opcodes.
      insert(start, [0x24, scratch, ...count(0x23, scratch, 0x41, 6, 0x76, 0xad), 0x23, scratch]);
    }
  }
  return Buffer.concat([...parts, body.subarray(copied)]);
}
