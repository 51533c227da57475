/** Texts of megabytes on their way between a front end and a session. To convert UTF-8 takes 5 ms for each megabyte that is not ASCII. */
import { lengthOf } from '../formats/cells.ts';
import type { Frame } from '../protocol/framer.ts';
import { encodeParameters, type Parameters } from '../protocol/parameters.ts';
import { type Response, responses } from '../protocol/responses.ts';
import { type Value, valueCode } from '../protocol/values.ts';
import { Reader, Writer } from '../protocol/words.ts';
import { stringOf, utf8Of } from '../runtime/slices/long-bytes.ts';
import { STEP_WORK, type Work } from '../runtime/slices/time-slice.ts';

/** Messages and parameters above this size are converted in pieces. */
export const LONG_BYTES = 256 * 1024;

/** `decodeResponse`, which can be interrupted. */
export function* decodeLong({ body, schema, type }: Frame): Work<Response | undefined> {
  const found: Buffer[] = [];
  responses.read(type, schema, new TextsApart(body, (bytes) => String(found.push(bytes))));
  const texts: string[] = [];
  for (const bytes of found) texts.push(yield* stringOf(bytes));
  let next = 0;
  return responses.read(type, schema, new TextsApart(body, () => texts[next++] ?? ''));
}

/** `encodeParameters`, which can be interrupted. */
export function* encodeLong(values: readonly Value[]): Work<Parameters> {
  const sent: Value[] = [];
  let bytes = 0;
  for (const value of values) {
    const one: Value = isText(value) ? { type: 'blob', value: yield* utf8Of(value.value) } : value;
    sent.push(one);
    bytes += lengthOf(one) + 16;
    yield STEP_WORK;
  }
  const parameters = encodeParameters(sent, new Writer(bytes));
  // A text with its length has the layout of a blob.
  for (const [i, value] of values.entries()) {
    if (isText(value)) parameters.types[i] = valueCode.textWithNul;
  }
  yield bytes;
  return parameters;
}

function isText(value: Value): value is Value & { readonly value: string } {
  return value.type === 'text' || value.type === 'textWithNul';
}

/** A reader that leaves the decoding of texts to a function. */
class TextsApart extends Reader {
  readonly #decode: (bytes: Buffer) => string;

  constructor(bytes: Buffer, decode: (bytes: Buffer) => string) {
    super(bytes);
    this.#decode = decode;
  }

  override decodeText(bytes: Buffer): string {
    return this.#decode(bytes);
  }
}
