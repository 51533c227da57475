/** The optimizations that add a second code path, and how to turn each of them off. */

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
  'busy-poll': {
    off: [{ file: 'src/server/daemon-options.ts', from: 'busyPollMs = 0.1', to: 'busyPollMs = 0' }],
    loads: ['read@1'],
  },
  'batches-in-flight': { off: inGroupCommit('InFlight = 2', 'InFlight = Infinity'), loads: writes },
  'busy-hold': { off: inGroupCommit('Statements = 8', 'Statements = Infinity'), loads: writes },
  'end-of-turn': {
    off: inGroupCommit('this.#deps.batches() === undefined', 'true'),
    loads: writes,
  },
  'commit-delay': { off: inGroupCommit('commitDelay.ms === 0', 'true'), loads: ['transaction@16'] },
};

/** An optimization that a running server can do without. Its patch replaces one expression by another. */
export interface FastPath extends Patch {
  readonly loads: readonly string[];
}

export const fastPaths: Readonly<Record<string, FastPath>> = {
  'shared-writes': {
    file: 'src/gateway/pool/shared-connections.ts',
    from: 'this.#writerFor(user)',
    to: 'undefined',
    loads: ['shop-insert@64', 'chat-insert@64', 'shop-insert@8'],
  },
  'read-at-once': {
    file: 'src/gateway/requests/query.ts',
    from: 'open.executor.readAtOnce(text, request.parameters)',
    to: 'undefined',
    loads: reads,
  },
  'read-in-transaction': {
    file: 'src/gateway/requests/query.ts',
    from: "state.place === 'main'",
    to: 'false',
    loads: ['reads@16'],
  },
  'shape-cache': {
    file: 'src/statistics/normalize/fingerprint.ts',
    from: 'shapes.find(sql)',
    to: 'undefined',
    loads: ['literal@64'],
  },
};
