import { isUtf8 } from 'node:buffer';
import { inSlices, type Work } from '../../../runtime/slices/time-slice.ts';
import type { HeldMemory } from '../held-memory.ts';
import { malformed } from '../http-error.ts';
import { firstInvalidByte, notUtf8 } from './charset.ts';
import { JsonMistake, JsonParser, jsonLimits } from './json-parser.ts';
import { placeOf } from './place.ts';

/** `JSON.parse` is several times faster than `JsonParser`, and needs about a millisecond for this much. */
const SHORT_BYTES = 64 * 1024;

/** The memory of parsed JSON for each of its bytes, about. */
const MEMORY_PER_BYTE = 4;

/** Finds every number that may become a `NumberLiteral`, and some texts that look like one. */
const unusualNumber = /[:,[]\s*-?(?:[\d.]{16}|\d+\.0+(?!\d)|[\d.]+[eE])/;

/**
 * The value in a body of JSON, as `JsonParser` reads it.
 * @throws HttpError that names the line and the mistake
 */
export function parseJson(body: Buffer, memory: HeldMemory): unknown | Promise<unknown> {
  const value = body.length <= SHORT_BYTES ? parseUsual(body) : undefined;
  if (value === undefined) return inSlices(parseAny(body, memory));
  memory.take(MEMORY_PER_BYTE * body.length);
  return value;
}

/** Undefined: the text has a mistake, or something that `JSON.parse` would let pass or change. */
function parseUsual(body: Buffer): unknown {
  const text = body.toString();
  if (unusualNumber.test(text) || (text.includes('\ufffd') && !isUtf8(body))) return undefined;
  try {
    const value: unknown = JSON.parse(text);
    const isShallow = body.length <= 2 * jsonLimits.depth || fits(value, jsonLimits.depth);
    return isShallow ? value : undefined;
  } catch {
    return undefined;
  }
}

function fits(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return true;
  return depth > 0 && Object.values(value).every((inner) => fits(inner, depth - 1));
}

function* parseAny(body: Buffer, memory: HeldMemory): Work<unknown> {
  const invalid = yield* firstInvalidByte(body);
  if (invalid !== undefined) throw notUtf8((yield* placeOf(body, invalid)).line);
  try {
    return yield* new JsonParser(body, (bytes) => memory.take(bytes)).parse();
  } catch (error) {
    if (!(error instanceof JsonMistake)) throw error;
    const { line, column } = yield* placeOf(body, error.offset);
    throw malformed(`${error.message}, in line ${line} at column ${column}`);
  }
}
