import { applyPatch, type PatchPiece } from '../../../src/base/row-patch.ts';
import { internalHint } from '../../../src/base/sql-hints.ts';
import { failureOf, noResponse, RequestFailed } from './api.ts';
import type { Cell, Statement } from './sql.ts';

interface Line {
  readonly rows?: readonly (readonly unknown[])[];
  readonly patch?: readonly PatchPiece<readonly unknown[]>[];
  readonly error?: { readonly code: string; readonly message: string };
}

/**
 * The server sends a heartbeat this often, but only while it knows that the last result is current.
 */
export const heartbeatMs = 500;
/**
 * How long to wait for data before abandoning the connection. A server that loses power never
 * closes it.
 */
const silenceMs = 20_000;
/**
 * How many connections the live queries of all tabs may keep. A browser opens only six to a server,
 * and its other requests wait for a free one.
 */
const maxStreams = 2;

/**
 * Yields the rows of a SELECT, and yields them again whenever they change. Ends only by throwing.
 * `onHeard` is called whenever data arrives from the server, including heartbeats.
 * @throws RequestFailed
 */
export async function* liveRows(
  ...query: Parameters<typeof streamedRows>
): ReturnType<typeof streamedRows> {
  for (;;) {
    const startedAt = performance.now();
    const release = await reserveStream();
    try {
      for await (const rows of streamedRows(...query)) {
        yield rows;
        // A tab that may not keep its connection polls instead.
        if (release === undefined) break;
      }
    } finally {
      release?.();
    }
    const tookMs = performance.now() - startedAt;
    await new Promise((resolve) => setTimeout(resolve, heartbeatMs + tookMs));
  }
}

/** Takes one of the `maxStreams` locks, if any is free, and returns the function that frees it. */
async function reserveStream(): Promise<(() => void) | undefined> {
  // Only secure contexts have locks.
  for (let slot = 0; slot < maxStreams && isSecureContext; slot++) {
    const release = await new Promise<(() => void) | undefined>((resolve) => {
      const hold = (lock: Lock | null) => (lock ? new Promise<void>(resolve) : resolve(undefined));
      navigator.locks
        .request(`stream ${slot}`, { ifAvailable: true }, hold)
        .catch(() => hold(null));
    });
    if (release !== undefined) return release;
  }
  return undefined;
}

async function* streamedRows(
  database: string,
  { sql, args }: Statement,
  signal: AbortSignal,
  onHeard: () => void,
): AsyncGenerator<NonNullable<Line['rows']>> {
  const ended = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    const path = `/db/${encodeURIComponent(database)}/live?format=patch&heartbeat=${heartbeatMs}ms`;
    const response = await fetch(path, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: `{"sql":${JSON.stringify(internalHint + sql)},"args":[${args.map(jsonOf)}]}`,
      signal: AbortSignal.any([signal, ended.signal]),
    }).catch(() => Promise.reject(noResponse()));
    if (!response.ok || response.body === null) throw await failureOf(response);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rows: NonNullable<Line['rows']> = [];
    for (let rest = ''; ; ) {
      timer = setTimeout(() => ended.abort(), silenceMs);
      const { value } = await reader.read().catch(() => ({ value: undefined }));
      clearTimeout(timer);
      if (value === undefined) throw noResponse();
      onHeard();
      const lines = (rest + value).split('\n');
      rest = lines.pop() ?? '';
      for (const text of lines.filter((line) => line !== '')) {
        const { rows: all = [], patch, error } = JSON.parse(text) as Line;
        if (error !== undefined) throw new RequestFailed(error.message, error.code);
        rows = patch === undefined ? all : applyPatch(rows, patch);
        yield rows;
      }
    }
  } finally {
    ended.abort();
  }
}

/**
 * Encodes a parameter as JSON. Integers keep all their digits. Floats are written with an exponent,
 * so that the server does not mistake a whole-numbered float for an integer.
 */
function jsonOf(cell: Cell): string {
  switch (cell.type) {
    case 'null':
      return 'null';
    case 'integer':
      return cell.value;
    case 'float':
      return cell.value.toExponential();
    case 'text':
      return JSON.stringify(cell.value);
    case 'blob':
      return JSON.stringify({ base64: cell.base64 });
  }
}
