import type { Readable } from 'node:stream';

/** Drains the text that a stream has buffered. In Node.js 26, `read()` returns only one chunk. */
export function bufferedText(stream: Readable): string {
  const chunks: Buffer[] = [];
  for (let chunk = stream.read(); chunk !== null; chunk = stream.read()) {
    chunks.push(Buffer.from(chunk));
  }
  return Buffer.concat(chunks).toString();
}
