import { isUtf8 } from 'node:buffer';
import { inSlices, type Work } from '../../../runtime/slices/time-slice.ts';
import type { HeldMemory } from '../held-memory.ts';
import { malformed } from '../http-error.ts';
import { firstInvalidByte, notUtf8 } from './charset.ts';
import { JsonParseError, JsonParser, jsonLimits } from './json-parser.ts';
import { locationOf } from './text-location.ts';

/**
 * Bodies up to this size go to `JSON.parse`, which is several times faster than `JsonParser` and
 * takes about a millisecond at this size.
 */
const shortBytes = 64 * 1024;

/** The approximate memory used by parsed JSON, per byte of input. */
const memoryPerByte = 4;

/**
 * Matches every number that might need a `NumberLiteral`, with some false positives inside strings.
 */
const unusualNumber = /[:,[]\s*-?(?:[\d.]{16}|\d+\.0+(?!\d)|[\d.]+[eE])/;

/**
 * Parses a JSON body with the semantics of `JsonParser`.
 * @throws HttpError that describes the error and its line
 */
export function parseJson(body: Buffer, memory: HeldMemory): unknown | Promise<unknown> {
  const value = body.length <= shortBytes ? parseUsual(body) : undefined;
  if (value === undefined) return inSlices(parseAny(body, memory));
  memory.take(memoryPerByte * body.length);
  return value;
}

/**
 * The fast path. Returns undefined if the JSON is invalid, or if `JSON.parse` would treat it
 * differently from `JsonParser`.
 */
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
  if (invalid !== undefined) throw notUtf8((yield* locationOf(body, invalid)).line);
  try {
    return yield* new JsonParser(body, (bytes) => memory.take(bytes)).parse();
  } catch (error) {
    if (!(error instanceof JsonParseError)) throw error;
    const { line, column } = yield* locationOf(body, error.offset);
    throw malformed(`${error.message}, in line ${line} at column ${column}`);
  }
}
