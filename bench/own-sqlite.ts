/**
 * Compares Python's sqlite3 under `dqlited run` with a local file for reads, and with the TypeScript
 * client for inserts. Each baseline runs twice per round, and its second run is the control. With
 * --exclusive, it measures reads under a lease instead. With --before, the baseline is the dqlited
 * of that commit.
 *
 * Usage: node --import=tsx bench/own-sqlite.ts [--rounds N] [--exclusive | --before COMMIT]
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../src/client/index.ts';
import { builtRelease } from '../test/support/built-release.ts';
import { directoryUntilExit, program } from '../test/support/daemon.ts';
import { FaultyProxy } from '../test/support/faulty-proxy.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';

const warmUpSeconds = 3;
const roundSeconds = 10;
const noDelays = { syncDelayMs: 0, networkDelayMs: 0 };

/** Runs for some seconds, and returns the operations per second. */
type Workload = (seconds: number) => Promise<number>;

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    exclusive: { type: 'boolean' },
    before: { type: 'string' },
  },
});

function summary(samples: readonly number[], digits: number): string {
  const { max, median, min } = spreadOf(samples);
  return `${median.toFixed(digits)} (${min.toFixed(digits)}-${max.toFixed(digits)})`;
}

async function compare(title: string, mapped: Workload, baseline: Workload): Promise<void> {
  for (const workload of [mapped, baseline]) await workload(warmUpSeconds);
  const [rates, ratios, controls]: [number[], number[], number[]] = [[], [], []];
  for (let round = 0; round < Number(values.rounds); round++) {
    const rate = await mapped(roundSeconds);
    const base = await baseline(roundSeconds);
    rates.push(rate);
    ratios.push(rate / base);
    controls.push((await baseline(roundSeconds)) / base);
  }
  process.stdout.write(
    `${title}: ${summary(rates, 0)} /s, relative rate ${summary(ratios, 2)}, control ${summary(controls, 2)}\n`,
  );
}

/** Starts own-sqlite.py under `dqlited run`. */
function startApplication(
  servers: readonly string[],
  database: string,
  flags: readonly string[] = [],
  dqlited: string = program,
) {
  const command = ['python3', join(import.meta.dirname, 'lib/traffic/own-sqlite.py')];
  const map = ['--map', `mapped.db=${database}`];
  const child = spawn(
    dqlited,
    ['run', '--servers', servers.join(), ...map, ...flags, '--', ...command],
    {
      cwd: directoryUntilExit(),
      stdio: ['pipe', 'pipe', 'inherit'],
    },
  );
  const replies = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const inPython =
    (words: string): Workload =>
    async (seconds) => {
      child.stdin.write(`${words} ${seconds}\n`);
      const { done, value } = await replies.next();
      if (done === true) throw new Error('the application has exited');
      return Number(value);
    };
  const exited = once(child, 'exit');
  const stop = (): Promise<unknown> => {
    child.stdin.end();
    return exited;
  };
  return { inPython, stop };
}

/** Measures reads that are each a transaction, with `roundTripMs` between the application and the cluster. */
async function measureExclusive(servers: readonly string[], roundTripMs: number): Promise<void> {
  const cleanups: (() => unknown)[] = [];
  const proxy = await FaultyProxy.before(
    { teardown: (cleanup) => void cleanups.push(cleanup) },
    servers,
  );
  proxy.delay = () => pause(roundTripMs / 2);
  const addresses = roundTripMs === 0 ? servers : proxy.addresses;
  const { inPython, stop } = startApplication(addresses, `leased-${roundTripMs}`, ['--exclusive']);
  try {
    await compare(
      `100 separate reads with --exclusive and ${roundTripMs} ms of latency, beside a local file`,
      inPython('point mapped'),
      inPython('point local'),
    );
  } finally {
    await stop();
    for (const cleanup of cleanups) cleanup();
  }
}

async function measure(servers: string[]): Promise<void> {
  const { inPython, stop } = startApplication(servers, 'app');
  const database = await connect({ servers, database: 'app' });
  const overWire: Workload = async (seconds) => {
    const start = performance.now();
    let count = 0;
    for (; performance.now() - start < 1000 * seconds; count++)
      await database.exec('INSERT INTO log (text) VALUES (?)', ['x'.repeat(100)]);
    return (1000 * count) / (performance.now() - start);
  };
  try {
    await compare(
      '100 reads in a transaction, beside a local file',
      inPython('read mapped'),
      inPython('read local'),
    );
    await compare('inserts, beside the wire protocol', inPython('insert mapped'), overWire);
  } finally {
    await stop();
    await database.close();
  }
}

async function measureAgainst(commit: string, servers: string[]): Promise<void> {
  const oldProgram = builtRelease(commit, { isComplete: true });
  const kind = ourKind({ checkout: join(oldProgram, '../..') });
  const oldSurroundings = await surroundingsFor(noDelays, tmpdir());
  const oldCluster = await ThreeServers.start(kind, oldSurroundings);
  const now = startApplication(servers, 'app');
  const before = startApplication(oldCluster.addresses, 'app', [], oldProgram);
  try {
    for (const workload of ['read', 'insert']) {
      const words = `${workload} mapped`;
      await compare(`${workload}s, beside ${commit}`, now.inPython(words), before.inPython(words));
    }
  } finally {
    await Promise.all([now.stop(), before.stop()]);
    await oldCluster.stop();
    await oldSurroundings.close();
  }
}

const surroundings = await surroundingsFor(noDelays, tmpdir());
const cluster = await ThreeServers.start(ourKind({}), surroundings);
try {
  if (values.before !== undefined) await measureAgainst(values.before, cluster.addresses);
  else if (!values.exclusive) await measure(cluster.addresses);
  else for (const roundTripMs of [0, 5]) await measureExclusive(cluster.addresses, roundTripMs);
} finally {
  await cluster.stop();
  await surroundings.close();
}
