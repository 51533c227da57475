// Plan: long

// Two instances under `dqlited run --exclusive`, and a job that shares the lease, increment a counter
// while holders and leaders are killed, frozen and partitioned.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { connect } from '../../src/client/index.ts';
import { Cluster } from '../../src/wire/queries/cluster.ts';
import { program, temporaryDirectory } from '../support/daemon.ts';
import { type Host, namespacesMissing, SeparateHosts } from '../support/namespaces.ts';
import { outside } from '../support/outside.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { until } from '../support/until.ts';

const seed = testSeed;
const rounds = numberSetting('EXCLUSIVE_ROUNDS', { short: 2, full: 2, nightly: 10 });
const leaseMs = 3000;
const application = join(import.meta.dirname, 'exclusive-app.py');

t.setTimeout(600_000 + rounds * 60_000);

/** One run of the program. */
interface Holder {
  readonly instance: Instance;
  readonly name: string;
  readonly pid: number;
  readonly supervisor: number;
  /** False if an earlier holder's program still existed. */
  readonly isAlone: boolean;
  /** The counter when the program started. */
  readonly first: number;
}

const holders: Holder[] = [];
const stored: { readonly name: string; readonly stored: number }[] = [];
const stale: string[] = [];
/** The programs that were frozen along with their supervisor, and so outlived their lease. */
const suspended = new Set<Holder>();

/** A machine with one `dqlited run`. */
class Instance {
  readonly machine: ReturnType<SeparateHosts['addMachine']>;
  readonly #command: [string, string[]];
  readonly #cwd: string;
  launcher!: ChildProcess;
  isStandby = false;
  startedAt = 0;
  log = '';

  constructor(hosts: SeparateHosts, role: string, cwd: string, shared: string) {
    const exclusive = role === 'holder' ? ['--exclusive', '--lease', `${leaseMs}ms`] : [];
    const flags = ['-s', hosts.addresses.join(), '--timeout', '5min', '--map', 'app.db=app'];
    this.machine = hosts.addMachine();
    const [ip, ...prefix] = this.machine.prefix;
    const run = [
      program,
      'run',
      ...flags,
      ...exclusive,
      '--',
      'python3',
      application,
      role,
      shared,
    ];
    this.#command = outside(ip, [...prefix, ...run]);
    this.#cwd = cwd;
    this.start();
  }

  start(): void {
    const launcher = spawn(...this.#command, { cwd: this.#cwd });
    this.launcher = launcher;
    createInterface({ input: launcher.stdout }).on('line', (line) => {
      const event = JSON.parse(line);
      if ('pid' in event) holders.push({ ...event, instance: this });
      if ('stored' in event) stored.push(event);
      if ('stale' in event) stale.push(line);
    });
    createInterface({ input: launcher.stderr }).on('line', (line) => {
      this.log = `${this.log}\n${line}`.slice(-1000);
      if (/standby: .* holds the lease/.test(line)) this.isStandby = true;
      if (!/program is starting/.test(line)) return;
      this.isStandby = false;
      this.startedAt = performance.now();
    });
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    const { launcher } = this;
    if (launcher.kill(signal)) await once(launcher, 'close');
  }
}

/** Injects a fault, and returns the function that ends it. */
type Fault<Target> = (target: Target) => Promise<() => unknown>;

const holderFaults: Record<string, Fault<Holder>> = {
  async suspended(holder) {
    const processes = [holder.pid, holder.instance.launcher.pid, holder.supervisor];
    suspended.add(holder);
    for (const pid of processes) signal(pid, 'SIGSTOP');
    // The program wakes first, so nothing but the extension and the servers can stop it.
    return async () => {
      for (const pid of processes) {
        signal(pid, 'SIGCONT');
        await pause(300);
      }
    };
  },
  async killed({ instance }) {
    await instance.stop('SIGKILL');
    return () => instance.start();
  },
  async partitioned({ instance }) {
    instance.machine.setConnected(false);
    return () => instance.machine.setConnected(true);
  },
  async frozen({ instance }) {
    instance.launcher.kill('SIGSTOP');
    return () => instance.launcher.kill('SIGCONT');
  },
};

const leaderFaults = (hosts: SeparateHosts): Record<string, Fault<Host>> => ({
  async killed(host) {
    await host.process.kill();
    return () => hosts.restart(host);
  },
  async frozen({ process: { processId } }) {
    signal(processId, 'SIGSTOP');
    return () => signal(processId, 'SIGCONT');
  },
  async partitioned(host) {
    hosts.cut([host]);
    return () => hosts.heal([host]);
  },
});

/** On an overloaded machine, a program may just have lost its lease by itself. */
function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {}
}

t.test(`${rounds} rounds with seed ${seed}`, { skip: namespacesMissing() ?? false }, async (t) => {
  const random = seededRandom(seed);
  const hosts = await SeparateHosts.start(t, 3, []);
  const database = await connect({ servers: hosts.addresses, database: 'app', timeoutMs: 60_000 });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE entries (n INTEGER PRIMARY KEY, name)');
  const shared = await temporaryDirectory(t);
  const instances: Instance[] = [];
  for (const role of ['holder', 'holder', 'job'])
    instances.push(new Instance(hosts, role, await temporaryDirectory(t), shared));
  t.teardown(() => Promise.all(instances.map((instance) => instance.stop('SIGKILL'))));
  const eventually = (condition: () => boolean, what: string) =>
    until(condition, () => `${what}: ${instances.map(({ log }) => log).join('\n--')}`, 2);
  const untilBothWrite = async () => {
    const from = stored.length;
    const hasWritten = (who = '?') => stored.slice(from).some(({ name }) => name.startsWith(who));
    await eventually(() => hasWritten(holders.at(-1)?.name) && hasWritten('job'), 'commits');
  };

  const handoversMs: number[] = [];
  for (let round = 0; round < rounds; round++) {
    await eventually(() => instances.some(({ isStandby }) => isStandby), 'a standby');
    await untilBothWrite();
    await pause(random.int(0, 300));
    // Five and four have no common factor, so twenty rounds try every combination.
    const [ofHolder, strikeHolder] = Object.entries(holderFaults)[round % 5] ?? [];
    const [ofLeader, strikeLeader] = Object.entries(leaderFaults(hosts))[(round + 3) % 4] ?? [];
    const address = await new Cluster(hosts.addresses).leader();
    const holder = holders.at(-1) as Holder;
    const successor = instances[instances[0] === holder.instance ? 1 : 0];
    const struckAt = performance.now();
    const cures = [await strikeHolder?.(holder)];
    try {
      // A leader's failure delays the handover most if it comes before the holder's silence is
      // logged, or just before the lease expires.
      const earliestMs = [0, 0, leaseMs - 500, random.int(0, leaseMs - 500)][random.int(0, 3)];
      const laterMs = earliestMs + random.int(0, 500);
      await pause(laterMs);
      cures.unshift(
        await strikeLeader?.(hosts.hosts.find((host) => host.address === address) as Host),
      );
      if (strikeHolder !== undefined) {
        await eventually(() => successor.startedAt > holder.instance.startedAt, 'a handover');
        const ms = Math.round(successor.startedAt - struckAt);
        handoversMs.push(ms);
        const what = `holder ${ofHolder}, leader ${ofLeader ?? 'well'} ${laterMs} ms later`;
        t.ok(ms <= leaseMs + 2000, `${what}: ${ms} ms`, { log: successor.log });
        await eventually(() => holders.at(-1)?.instance === successor, 'the successor runs');
      }
      await untilBothWrite();
    } finally {
      for (const cure of cures) await cure?.();
    }
  }
  await untilBothWrite();
  for (const instance of instances.toReversed()) await instance.stop('SIGTERM');

  const writers = new Map<number, unknown>();
  for await (const [n, name] of database.query('SELECT n, name FROM entries').values())
    writers.set(Number(n), name);
  t.strictSame(
    stored.filter((one) => writers.get(one.stored) !== one.name),
    [],
    'no lost commit',
  );
  t.strictSame(stale, [], 'no stale read');
  const late = holders.flatMap((holder, at) =>
    [...writers].filter(([n, name]) => name === holder.name && n > (holders[at + 1]?.first ?? n)),
  );
  t.strictSame(late, [], 'no commit of a former holder after its successor has started');
  const overlaps = holders.filter(({ isAlone }, at) => !isAlone && !suspended.has(holders[at - 1]));
  t.strictSame(
    overlaps.map(({ name }) => name),
    [],
    'a program is gone before its successor starts',
  );
  t.comment(
    `told: ${stored.length} commits, ${holders.length} starts, the slowest handover took ${Math.max(...handoversMs)} ms`,
  );
});
