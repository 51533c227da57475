/** The optimizations that add a second code path, and how to turn each of them off. */

import { join } from 'node:path';

/** Replaces text that occurs exactly once in a source file. */
export interface Patch {
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

export interface Mechanism {
  readonly off: readonly Patch[];
  /**
   * The loads in which it should gain most, such as `read@64`. A prefix changes the conditions:
   * `tls:`, `http:`, `slow:` for realistic disks and network, or `idle:` for a burst after a pause.
   */
  readonly loads: readonly string[];
}

/** Makes the server behave as if the probes of these private interfaces had failed. */
function without(...names: string[]): Patch[] {
  const from = 'setEnvironmentData(sharedKey, inUse);';
  const to = from + names.map((name) => `fallBack('${name}');`).join('');
  return [{ file: 'src/runtime/process/fallbacks.ts', from, to }];
}

function inGroupCommit(from: string, to: string): Patch[] {
  return [{ file: 'src/replica/group-commit.ts', from, to }];
}

function inQuery(from: string, to: string): Patch[] {
  return [{ file: 'src/gateway/requests/query.ts', from, to }];
}

const reads = ['read@64'];
const writes = ['insert@64', 'mix@64', 'slow:insert@64'];
const tlsReads = ['tls:read@64'];

export const mechanisms: Readonly<Record<string, Mechanism>> = {
  'batched-reads': { off: without('batched-reads'), loads: reads },
  'stream-reads': { off: without('batched-reads', 'socket-handles'), loads: reads },
  'tls-handles': { off: without('tls-handles'), loads: tlsReads },
  'openssl-hooks': { off: without('openssl-hooks'), loads: tlsReads },
  'socket-handover': { off: without('socket-handover'), loads: ['insert@1'] },
  'v8-flags': {
    off: [{ file: 'src/runtime/process/v8-flags.ts', from: 'setFlagsFromString(flag);', to: '' }],
    loads: ['idle:read@64'],
  },
  'shared-writes': {
    off: [
      { file: 'src/gateway/ports/limits.ts', from: 'Connection: 256', to: 'Connection: Infinity' },
    ],
    loads: ['insert@64', 'update@64'],
  },
  'busy-poll': {
    off: [{ file: 'src/server/daemon-options.ts', from: 'busyPollMs = 0.1', to: 'busyPollMs = 0' }],
    loads: ['read@1'],
  },
  'shape-cache': {
    off: [
      { file: 'src/statistics/normalize/fingerprint.ts', from: 'shapes.find(sql) ?? ', to: '' },
    ],
    loads: ['literal@64'],
  },
  'brief-wait': {
    off: [{ file: 'src/sql/thread/thread-pool.ts', from: 'this.#delaysBrief()', to: 'false' }],
    loads: ['function@64'],
  },
  'read-at-once': {
    off: inQuery('text === undefined ? undefined : open.', 'true ? undefined : open.'),
    loads: reads,
  },
  'read-in-transaction': {
    off: inQuery("state.kind === 'open' && state.place === 'main'", 'false'),
    loads: ['reads@64'],
  },
  'batches-in-flight': { off: inGroupCommit('InFlight = 2', 'InFlight = Infinity'), loads: writes },
  'busy-hold': { off: inGroupCommit('Statements = 8', 'Statements = Infinity'), loads: writes },
  'end-of-turn': {
    off: inGroupCommit('this.#deps.batches() === undefined', 'true'),
    loads: writes,
  },
  'commit-delay': { off: inGroupCommit('commitDelay.ms === 0', 'true'), loads: ['transaction@16'] },
};

/** Returns the extension that the servers need for these loads, if any. */
export function extensionFor(loads: readonly string[]): string | undefined {
  const callsFunction = loads.some((load) => load.startsWith('function@'));
  return callsFunction ? join(import.meta.dirname, 'extension.mjs') : undefined;
}
