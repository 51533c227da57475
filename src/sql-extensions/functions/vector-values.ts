import { sqlError } from '../../sql/own-sql.ts';
import type { Call } from './call.ts';

/*
 * As in libSQL, a vector is a blob of little-endian 32-bit floats. A blob of odd length ends with a
 * type byte, which is 1 for this format. The text form of a vector looks like a JSON array:
 * [1,2.5,-3].
 */

export const floatBytes = 4;
const float32Type = 1;
const maxDimensions = 65_536;
/**
 * The maximum length of a vector in text form. It allows 64 characters per float, which is ample
 * even with surrounding whitespace.
 */
const maxTextLength = 64 * maxDimensions;

const work = { textByte: 20, parsedFloat: 300, printedFloat: 2000 } as const;

const decimal = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;

/**
 * Returns the floats in a blob, without copying them.
 * @throws DqliteError
 */
export function floatsOfBlob(blob: Uint8Array): Uint8Array {
  const isTyped = blob.length % 2 === 1;
  if (isTyped && blob.at(-1) !== float32Type) {
    throw sqlError('vector: only vectors of 32-bit floats are supported, and this blob is not one');
  }
  const floats = isTyped ? blob.subarray(0, -1) : blob;
  if (floats.length % floatBytes !== 0) {
    throw sqlError(`vector: the length of a blob must be divisible by 4, and is ${floats.length}`);
  }
  if (floats.length > floatBytes * maxDimensions) throw tooManyDimensions();
  return floats;
}

/** @throws DqliteError */
export function floatsOfText(bytes: Uint8Array, call: Call): Uint8Array {
  if (bytes.length > maxTextLength) throw tooManyDimensions();
  call.spend(bytes.length * work.textByte);
  // libSQL stops at a NUL, and ignores whitespace even within a number.
  const end = bytes.indexOf(0);
  const text = Buffer.from(end < 0 ? bytes : bytes.subarray(0, end))
    .toString()
    .replace(/\s+/g, '');
  if (!text.startsWith('[') || !text.endsWith(']'))
    throw sqlError("vector: text must start with '[' and end with ']'");
  const inner = text.slice(1, -1);
  const numbers = inner === '' ? [] : inner.split(',', maxDimensions + 1);
  if (numbers.length > maxDimensions) throw tooManyDimensions();
  const floats = Buffer.alloc(floatBytes * numbers.length);
  for (const [position, number] of numbers.entries()) {
    call.spend(work.parsedFloat);
    if (!decimal.test(number)) {
      throw sqlError(`vector: invalid float at position ${position}: '${number.slice(0, 40)}'`);
    }
    floats.writeFloatLE(Number(number), floatBytes * position);
  }
  return floats;
}

/** Formats floats as a string from which `floatsOfText` recovers every finite value. */
export function textOfFloats({ buffer, byteOffset, length }: Uint8Array, call: Call): string {
  const view = new DataView(buffer, byteOffset, length);
  const numbers = Array.from({ length: length / floatBytes }, (_, i) => {
    call.spend(work.printedFloat);
    return textOfFloat(view.getFloat32(floatBytes * i, true));
  });
  return `[${numbers.join()}]`;
}

/**
 * Formats a float with the fewest digits that identify it, of which nine are always enough. An index
 * may store this text, so its form must never change.
 */
function textOfFloat(value: number): string {
  let digits = 6;
  while (digits < 9 && Math.fround(Number(value.toPrecision(digits))) !== value) digits++;
  return String(Number(value.toPrecision(digits)));
}

function tooManyDimensions() {
  return sqlError(`vector: more than ${maxDimensions} dimensions`);
}
