import type { ServerResponse } from 'node:http';

/** More requests do not start at once: clients of dqlite's protocol are served between them. */
const MAX_TOGETHER = 16;

const starts: (() => void)[] = [];

/**
 * Calls `start` together with those of other requests that have arrived in the same turn of the event loop. Each promise that it resolves
 * then goes on for all of them, one after the other. The processor has the code at hand, and needs much less time.
 */
export function startTogether(start: () => void): void {
  if (starts.length === 0) setImmediate(startAll);
  starts.push(start);
}

function startAll(): void {
  for (const start of starts.splice(0, MAX_TOGETHER)) start();
  if (starts.length > 0) setImmediate(startAll);
}

interface Ending {
  readonly response: Pick<ServerResponse, 'end'>;
  readonly body: string | Uint8Array;
  readonly encoding: BufferEncoding;
}

let endings: Ending[] = [];

/**
 * Ends an answer together with others that are ready. The first answer wakes the program of the clients, which takes the kernel longer than
 * the answer itself. The next ones find it awake.
 * @param encoding of a text: `latin1` is faster, and right for a text with nothing but ASCII
 */
export function endTogether(
  response: Ending['response'],
  body: string | Uint8Array,
  encoding: BufferEncoding,
): void {
  // Node calls it when no promise has anything left to do.
  if (endings.length === 0) process.nextTick(endAll);
  endings.push({ response, body, encoding });
}

function endAll(): void {
  const all = endings;
  endings = [];
  for (const { response, body, encoding } of all) response.end(body, encoding);
}
