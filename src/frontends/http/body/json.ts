import { syncOrInSlices, type Work } from '../../../runtime/slices/time-slice.ts';
import type { HeldMemory } from '../held-memory.ts';
import { malformed } from '../http-error.ts';
import { firstInvalidByte, notUtf8 } from './charset.ts';
import { JsonParseError, JsonParser } from './json-parser.ts';
import { locationOf } from './text-location.ts';

/**
 * Parses a JSON body with the semantics of `JsonParser`.
 * @throws HttpError that describes the error and its line
 */
export function parseJson(body: Buffer, memory: HeldMemory): unknown | Promise<unknown> {
  return syncOrInSlices(parseAny(body, memory));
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
