import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';

/** One line of a recording: a message, or another event such as a closed connection. */
export interface Recorded {
  /** The name of the case, shared by a request and its responses. */
  readonly name: string;
  /** Describes an event that is not a message. */
  readonly note: string;
  /** Client to server, or server to client. */
  readonly direction: 'c2s' | 's2c';
  /** The connection's handshake word, or complete messages. Empty for other events. */
  readonly bytes: Buffer;
  /** The name of the connection in this recording. */
  readonly connection: string;
}

export type RecordingSet = 'master-1.18.6' | 'debian-1.11.1';

/** Reads `test/fixtures/golden/SET/NAME.jsonl.gz`. */
export function recording(set: RecordingSet, name: string): Recorded[] {
  const file = join(import.meta.dirname, '../../fixtures/golden', set, `${name}.jsonl.gz`);
  const lines = gunzipSync(readFileSync(file)).toString().trim().split('\n');
  return lines.map((line) => {
    const { name, note, dir, hex, conn } = JSON.parse(line);
    return { name, note, direction: dir, bytes: Buffer.from(hex, 'hex'), connection: conn };
  });
}

/**
 * Infers the recorded server's address: the most frequent one in the responses, or failing that in
 * the requests.
 */
export function recordedAddress(events: readonly Recorded[]): string | undefined {
  for (const wanted of ['s2c', 'c2s']) {
    const counts = new Map<string, number>();
    for (const { direction, bytes } of events) {
      if (direction !== wanted) continue;
      for (const [found] of bytes.toString('latin1').matchAll(/127\.0\.0\.1:\d{5}/g)) {
        counts.set(found, (counts.get(found) ?? 0) + 1);
      }
    }
    const mostOften = [...counts].sort((a, b) => b[1] - a[1])[0];
    if (mostOften !== undefined) return mostOften[0];
  }
  return undefined;
}

/** Replaces every `from` in `bytes` with `to`, which must have the same length. */
export function substituted(bytes: Buffer, from: string, to: string): Buffer {
  if (from.length !== to.length) throw new Error(`'${from}' and '${to}' differ in length`);
  const result = Buffer.from(bytes);
  for (let at = result.indexOf(from); at >= 0; at = result.indexOf(from, at + to.length)) {
    result.write(to, at, 'latin1');
  }
  return result;
}
