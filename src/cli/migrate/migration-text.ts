import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { UsageError } from '../../base/errors.ts';
import { scriptBytes } from '../sql/script-encoding.ts';

/** A file's UTF-8, decoded as Latin-1 so that invalid bytes survive. A chunk may end anywhere. */
export type TextChunks = AsyncIterable<string> | Iterable<string>;

/** Thrown if the folder or one of its files cannot be read. */
export class UnreadableMigrations extends UsageError {
  constructor(cause: Error) {
    super(`cannot read the migrations: ${cause.message}`, { cause });
  }
}

export async function* bytesOf(path: string): AsyncGenerator<Buffer> {
  try {
    yield* createReadStream(path);
  } catch (error) {
    throw new UnreadableMigrations(error as Error);
  }
}

/**
 * Reads a file as a script, with line feeds for CRLF.
 * @throws UsageError if it is not a script
 */
export async function* textOf(path: string): AsyncGenerator<string> {
  let held = '';
  for await (const bytes of scriptBytes(bytesOf(path))) {
    const text = held + bytes.toString('latin1');
    held = text.endsWith('\r') ? '\r' : '';
    yield text.slice(0, text.length - held.length).replaceAll('\r\n', '\n');
  }
  yield held;
}

/** Computes the SHA-256 of a text without its trailing whitespace. */
export class TextHash {
  readonly #hash = createHash('sha256');
  #whitespace = '';

  add(text: string): void {
    let end = text.length;
    while (end > 0 && '\t\n\r '.includes(text.charAt(end - 1))) end--;
    if (end > 0) {
      this.#hash.update(this.#whitespace, 'latin1').update(text.slice(0, end), 'latin1');
      this.#whitespace = '';
    }
    this.#whitespace += text.slice(end);
  }

  digest(): string {
    return this.#hash.digest('hex');
  }
}
