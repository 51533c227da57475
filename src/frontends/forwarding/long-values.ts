/**
 * Converts multi-megabyte strings between a front end and a session without blocking the event
 * loop. UTF-8 conversion takes 5 ms per megabyte of non-ASCII text.
 */
import { lengthOf } from '../../formats/cells.ts';
import type { Frame } from '../../protocol/framer.ts';
import { encodeParameters, type Parameters } from '../../protocol/parameters.ts';
import { type Response, responses } from '../../protocol/responses.ts';
import { type Value, valueCode } from '../../protocol/values.ts';
import { Reader, Writer } from '../../protocol/words.ts';
import { stringOf, utf8Of } from '../../runtime/slices/long-bytes.ts';
import { stepWork, type Work } from '../../runtime/slices/time-slice.ts';

/**
 * Messages and parameters larger than this many bytes are converted to or from UTF-8 in chunks, so
 * that they do not block the event loop.
 */
export const longBytes = 256 * 1024;

/**
 * Like `decodeResponse`, but decodes long strings in chunks so that other work can run in between.
 */
export function* decodeLong({ body, schema, type }: Frame): Work<Response | undefined> {
  const found: Buffer[] = [];
  responses.read(type, schema, new DelegatingReader(body, (bytes) => String(found.push(bytes))));
  const texts: string[] = [];
  for (const bytes of found) texts.push(yield* stringOf(bytes));
  let next = 0;
  return responses.read(type, schema, new DelegatingReader(body, () => texts[next++] ?? ''));
}

/**
 * Like `encodeParameters`, but encodes long strings in chunks so that other work can run in
 * between.
 */
export function* encodeLong(values: readonly Value[]): Work<Parameters> {
  const sent: Value[] = [];
  let bytes = 0;
  for (const value of values) {
    const one: Value = isText(value) ? { type: 'blob', value: yield* utf8Of(value.value) } : value;
    sent.push(one);
    bytes += lengthOf(one) + 16;
    yield stepWork;
  }
  const parameters = encodeParameters(sent, new Writer(bytes));
  // The strings were encoded as blobs above. The length-prefixed string type, `textWithNul`, has
  // the same layout as a blob, so only their type codes need fixing.
  for (const [i, value] of values.entries()) {
    if (isText(value)) parameters.types[i] = valueCode.textWithNul;
  }
  yield bytes;
  return parameters;
}

function isText(value: Value): value is Value & { readonly value: string } {
  return value.type === 'text' || value.type === 'textWithNul';
}

/** A reader that delegates string decoding to a callback. */
class DelegatingReader extends Reader {
  readonly #decode: (bytes: Buffer) => string;

  constructor(bytes: Buffer, decode: (bytes: Buffer) => string) {
    super(bytes);
    this.#decode = decode;
  }

  override get keepsRawText(): boolean {
    return false;
  }

  override decodeText(bytes: Buffer): string {
    return this.#decode(bytes);
  }
}
