import { execFile } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { type Random, seededRandom } from '../../../src/base/random.ts';
import { until } from '../../support/until.ts';
import { LeasedProgram } from './leased-program.ts';
import { Ledger } from './ledger.ts';
import { type Mark, minutes } from './report.ts';
import { percentile, type Resource, type Sample, sizeOf, usageOf } from './resources.ts';
import { faults, type Servers } from './servers.ts';
import { refsQuery, sumOfTotals, Workload } from './workload.ts';

export interface SoakOptions {
  readonly durationMs: number;
  readonly faultIntervalMs: number;
  readonly databaseCount: number;
  readonly seed: number;
  /** The directory for temporary files, and the one for logs. */
  readonly base: string;
  readonly output: string;
  readonly say: (line: string) => void;
}

/** The number of samples in a plot, unless they would be closer than `minSampleMs`. */
const sampleCount = 720;
const minSampleMs = 2000;
/** The longest fault. It outlasts the election timeout and the default lease. */
const maxFaultMs = 20_000;

/** Runs the workload and the faults on a cluster, and checks everything that they leave behind. */
export class Soak {
  readonly samples: Sample[] = [];
  readonly marks: Mark[] = [];
  restoreCount = 0;
  readonly ledger = new Ledger();
  readonly workload: Workload;
  readonly #leased: LeasedProgram;
  readonly #servers: Servers;
  readonly #options: SoakOptions;
  /** The faults have their own generator, so that a seed repeats them whatever the clients draw. */
  readonly #random: Random;
  #startedAtMs = Date.now();

  constructor(servers: Servers, options: SoakOptions) {
    const { seed, databaseCount, base } = options;
    this.#servers = servers;
    this.#options = options;
    this.#random = seededRandom(seed);
    this.workload = new Workload(servers, this.ledger, seededRandom(seed + 1), databaseCount);
    this.#leased = new LeasedProgram(servers, this.ledger, base);
  }

  /** @throws Error at the first check that fails */
  async run(): Promise<void> {
    const { base, output, durationMs } = this.#options;
    await this.workload.prepare(base);
    this.#startedAtMs = Date.now();
    this.#say('the databases exist, and the load begins');
    const [load, feed] = [new AbortController(), new AbortController()];
    const timer = setTimeout(() => load.abort(), durationMs);
    const loadAndCheck = async (): Promise<void> => {
      await Promise.all([
        this.workload.run(load.signal),
        this.#leased.run(join(output, 'leased.log'), load.signal),
        this.#injectFaults(load.signal),
        this.#restoreRepeatedly(load.signal),
        this.#sampleRepeatedly(load.signal),
      ]);
      await this.#checkAll();
      feed.abort();
    };
    try {
      await Promise.all([loadAndCheck(), this.workload.followFeed(feed.signal)]);
    } finally {
      clearTimeout(timer);
      for (const one of [load, feed]) one.abort();
    }
  }

  async #injectFaults(signal: AbortSignal): Promise<void> {
    const { faultIntervalMs } = this.#options;
    const { all } = this.#servers;
    for (let round = 0; await pause(faultIntervalMs, signal); round++) {
      const fault = faults[round % faults.length];
      // The first server is only ever frozen, because a restart would hide what it leaks.
      const candidates = fault === 'frozen' ? all : all.slice(1);
      const [leader] = (await this.#servers.statuses()).filter(({ state }) => state === 'leader');
      const leading = candidates.find(({ directory }) => directory === leader?.dataDir);
      const other = candidates[this.#random.int(0, candidates.length - 1)];
      const server = this.#random.int(0, 2) > 0 ? (leading ?? other) : other;
      const durationMs = this.#random.int(0, Math.min(maxFaultMs, faultIntervalMs / 2));
      const name = `${server.name}${server === leading ? ', the leader,' : ''}`;
      const what = fault === 'loses its disk' ? `${fault}, and is down` : `is ${fault}`;
      const text = `${name} ${what} for ${(durationMs / 1000).toFixed(1)} s`;
      this.marks.push({ atMs: this.#elapsedMs, text });
      this.#say(text);
      await this.#servers.suffer(server, fault, durationMs);
      await this.#untilProgress(signal);
    }
  }

  /** Waits until the shop, its feed and the program under the lease all work again. */
  async #untilProgress(signal: AbortSignal): Promise<void> {
    const counts = () => [this.workload.feed.length, this.#leased.storedCount];
    const before = counts();
    await until(
      () => signal.aborted || counts().every((count, index) => count > before[index]),
      () => `the feed and the leased program get beyond ${before.join(' and ')} writes`,
      2,
    );
  }

  async #restoreRepeatedly(signal: AbortSignal): Promise<void> {
    const random = seededRandom(this.#options.seed + 2);
    while (await pause(this.#options.faultIntervalMs, signal)) {
      const spanMs = Math.floor((await this.#archivedUntilMs()) - this.#startedAtMs);
      if (spanMs <= 0) continue;
      const { databases } = this.ledger;
      const others = ['leased', databases[random.int(0, databases.length - 1)]];
      // Every other restore is of the shop.
      const name = this.restoreCount % 2 === 0 ? 'shop' : others[random.int(0, 1)];
      await this.#checkRestore(name, this.#startedAtMs + random.int(0, spanMs));
    }
  }

  /** Returns the time before which all acknowledged writes are in the archive. */
  async #archivedUntilMs(): Promise<number> {
    const askedAtMs = Date.now();
    const ages = (await this.#servers.statuses()).map(({ archive }) => archive?.ageMs ?? askedAtMs);
    return askedAtMs - Math.min(askedAtMs, ...ages);
  }

  /** Restores a database to a time, or to its newest state, and checks it with native SQLite. */
  async #checkRestore(name: string, atMs?: number): Promise<void> {
    const file = join(this.#options.base, 'restored.db');
    const at = atMs === undefined ? [] : ['--at', new Date(atMs).toISOString()];
    const source = ['--from', this.#servers.archive, '--database', name];
    await this.#servers.command('restore', ...source, ...at, file);
    const rowsOf = async (sql: string): Promise<string[]> => {
      const { stdout } = await promisify(execFile)('sqlite3', [file, sql], { maxBuffer: 1 << 30 });
      return stdout.split('\n').slice(0, -1);
    };
    const refs = await rowsOf(refsQuery(name));
    const when = atMs === undefined ? 'the end' : `${minutes(atMs - this.#startedAtMs)} min`;
    const damage = (await rowsOf('PRAGMA integrity_check')).filter((row) => row !== 'ok');
    assertNone(`the restore to ${when}`, [
      ...damage,
      ...this.ledger.problemsOf(name, refs, atMs),
      ...(name === 'shop' ? this.#totalProblems(Number(await rowsOf(sumOfTotals))) : []),
    ]);
    await rm(file);
    this.restoreCount += 1;
    this.#say(`restored ${name} to ${when}, with ${refs.length} writes`);
  }

  async #checkAll(): Promise<void> {
    const endedAtMs = Date.now();
    await this.#servers.untilHealthy();
    if (this.#leased.storedCount === 0) throw new Error('the leased program has stored nothing');
    const stored = await this.#servers.inEach(this.ledger.databases, refsQuery);
    const totals = await this.#servers.inEach(['shop'], () => sumOfTotals);
    assertNone('the cluster', [
      ...[...stored].flatMap(([name, refs]) => this.ledger.problemsOf(name, refs)),
      ...this.#totalProblems(Number(totals.get('shop'))),
    ]);
    this.#say(`the cluster has every acknowledged write in ${stored.size} databases`);
    const orderCount = stored.get('shop').length;
    const { feed } = this.workload;
    await until(
      () => feed.length >= orderCount,
      () => `the feed delivers ${orderCount} orders, not ${feed.length}`,
    );
    assertNone('the feed', this.ledger.problemsOf('shop', feed));
    await until(
      async () => (await this.#archivedUntilMs()) >= endedAtMs,
      () => 'the archive has the last write',
    );
    await this.#checkRestore('shop');
  }

  #totalProblems(total: number): string[] {
    const wanted = this.workload.total;
    return total === wanted ? [] : [`shop: the orders add up to ${total}, not ${wanted}`];
  }

  async #sampleRepeatedly(signal: AbortSignal): Promise<void> {
    const intervalMs = Math.max(minSampleMs, this.#options.durationMs / sampleCount);
    const { all, archive } = this.#servers;
    while (await pause(intervalMs, signal)) {
      this.#servers.assertRunning();
      const atMs = this.#elapsedMs;
      const add = (resource: Resource, line: string, value: number): void => {
        if (!Number.isNaN(value)) this.samples.push({ atMs, resource, line, value });
      };
      add('p99', 'shop', percentile(this.workload.latenciesMs.splice(0), 99));
      for (const { name, process, directory } of all) {
        if (process === undefined) continue;
        const usage = await usageOf(process.processId);
        for (const [resource, value] of Object.entries(usage)) add(resource, name, value);
        const feed = await sizeOf(join(directory, 'changes'));
        add('disk', name, (await sizeOf(directory)) - feed);
        if (name === all[0].name) add('stored', 'feed', feed);
      }
      add('stored', 'archive', await sizeOf(archive));
      add('stored', 'data', this.workload.dataBytes / 2 ** 20);
    }
  }

  get #elapsedMs(): number {
    return Date.now() - this.#startedAtMs;
  }

  #say(text: string): void {
    this.#options.say(`${minutes(this.#elapsedMs).padStart(5)} min  ${text}`);
  }
}

function assertNone(where: string, problems: readonly string[]): void {
  if (problems.length > 0) throw new Error(`in ${where}, ${problems.join('; ')}`);
}

/** Waits, and returns false if `signal` is aborted first. */
function pause(ms: number, signal: AbortSignal): Promise<boolean> {
  return sleep(ms, true, { signal }).catch(() => false);
}
