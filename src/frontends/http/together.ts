import type { ServerResponse } from 'node:http';

/**
 * The maximum number of HTTP requests that are started in one batch. The limit lets clients of the
 * dqlite protocol be served between batches.
 */
const maxTogether = 16;

const starts: (() => void)[] = [];

/**
 * Calls `start` in a batch with the other requests that arrived in the same event loop iteration.
 * The requests then advance through each `await` in lockstep, which keeps the code in the CPU
 * caches and is much faster.
 */
export function startTogether(start: () => void): void {
  if (starts.length === 0) setImmediate(startAll);
  starts.push(start);
}

function startAll(): void {
  for (const start of starts.splice(0, maxTogether)) start();
  if (starts.length > 0) setImmediate(startAll);
}

interface Ending {
  readonly response: ServerResponse;
  readonly body: string | Uint8Array;
  readonly encoding: BufferEncoding;
}

let endings: Ending[] = [];

/**
 * Ends a response in a batch with other responses that are ready. Waking the client process costs
 * the kernel more than the write itself, and in a batch only the first response pays that cost.
 * @param encoding the encoding of a string body. `latin1` is faster, and is correct for pure ASCII
 */
export function endTogether(
  response: ServerResponse,
  body: string | Uint8Array,
  encoding: BufferEncoding,
): void {
  // The callback runs once the microtask queue is empty.
  if (endings.length === 0) process.nextTick(endAll);
  endings.push({ response, body, encoding });
}

function endAll(): void {
  const all = endings;
  endings = [];
  for (const { response, body, encoding } of all) response.end(body, encoding);
}
