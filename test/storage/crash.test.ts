// Plan: long

import t from 'tap';
import type { Index } from '../../src/base/ids.ts';
import { nullLogger } from '../../src/base/logger.ts';
import { type Random, seededRandom } from '../../src/base/random.ts';
import type { Persist } from '../../src/raft/events.ts';
import type { Loaded } from '../../src/raft/ports.ts';
import type { Entry } from '../../src/raft/types.ts';
import { closedSegmentName } from '../../src/storage/directory/file-names.ts';
import { Space } from '../../src/storage/disk/space.ts';
import { StallMonitor } from '../../src/storage/disk/stall-monitor.ts';
import { Segments } from '../../src/storage/log/segments.ts';
import { FaultyDisk } from '../suites/sim/faulty-disk.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { MemoryDisk } from './memory-disk.ts';
import {
  append,
  collect,
  content,
  entry,
  metaAt,
  steppingClock,
  storeOn,
  truncateFrom,
  vote,
} from './store-support.ts';

const directory = '/data';
/** Use short segments, so that a truncation removes several of them. */
const segmentBytes = 8 * 1024;
const trailingEntries = 8;

/** The vote and the log at one moment. */
interface State {
  readonly term: number;
  readonly votedFor: bigint | undefined;
  /**
   * The index of the last entry covered by the snapshot that replaced the log, or 0 if there is
   * none.
   */
  readonly start: number;
  /** The term and length of each entry after `start`. */
  readonly log: readonly string[];
}

const empty: State = { term: 0, votedFor: undefined, start: 0, log: [] };

/** Yields the intermediate states of a write, followed by its final state. */
function* statesDuring(from: State, write: Persist): Generator<State> {
  let state = from;
  if (write.vote) {
    state = { ...state, term: write.vote.term, votedFor: write.vote.votedFor };
    yield state;
  }
  if (write.snapshot) {
    state = { ...state, start: write.snapshot.meta.index, log: [] };
    yield state;
  }
  const cutFrom = write.truncateFrom ?? Number.POSITIVE_INFINITY;
  while (state.start + state.log.length >= cutFrom) {
    state = { ...state, log: state.log.slice(0, -1) };
    yield state;
  }
  for (const one of write.append) {
    state = { ...state, log: [...state.log, line(one)] };
    yield state;
  }
}

function line(one: Entry): string {
  return `${one.term}/${one.data.length}`;
}

/** A random sequence of writes to one store, and every state that its directory passes through. */
class Life {
  readonly states: State[] = [empty];
  /** The position in `states` of the state after the last acknowledged write. */
  acknowledged = 0;
  readonly #random: Random;
  /**
   * If true, no snapshots are taken, so the log grows long and truncations remove large parts of
   * it.
   */
  readonly #longLog: boolean;
  #term = 1;

  constructor(random: Random) {
    this.#random = random;
    this.#longLog = random.int(0, 2) === 0;
  }

  get #last(): State {
    return this.states.at(-1) ?? empty;
  }

  get #next(): number {
    return this.#last.start + this.#last.log.length + 1;
  }

  /** Performs `steps` writes, or fewer if the disk crashes. */
  async run(disk: MemoryDisk, steps: number): Promise<void> {
    const store = storeOn(disk, directory, { segmentBytes, trailingEntries, spareSegments: 1 });
    const work: Promise<unknown>[] = [];
    try {
      await store.load();
      await this.#write(store, vote(1, 1n));
      for (let step = 0; step < steps; step++) {
        work.push(this.#step(store));
        if (this.#random.int(0, 2) === 0) await Promise.all(work.splice(0));
      }
      await Promise.all(work.splice(0));
      await store.close();
    } catch (error) {
      if (!disk.crashed) throw error;
    } finally {
      await Promise.allSettled(work);
    }
  }

  #step(store: ReturnType<typeof storeOn>): Promise<unknown> {
    const dice = this.#random.int(0, 19);
    if (dice === 0) {
      this.#term += 1;
      return this.#write(store, vote(this.#term, this.#random.int(0, 1) === 0 ? undefined : 2n));
    }
    if (dice <= 2 && this.#last.log.length > (this.#longLog ? 20 : 2)) return this.#truncate(store);
    if (this.#longLog) return this.#write(store, append(...this.#entries()));
    if (dice === 3) return this.#install(store);
    if (dice <= 5 && this.#last.log.length > 4) return this.#snapshot(store);
    return this.#write(store, append(...this.#entries()));
  }

  #entries(): Entry[] {
    const sizes = Array.from({ length: this.#random.int(1, 3) }, () =>
      this.#random.int(0, 30) === 0 ? 20_000 : 8 * this.#random.int(1, 300),
    );
    return sizes.map((size, at) => entry(this.#next + at, this.#term, size));
  }

  #truncate(store: ReturnType<typeof storeOn>): Promise<unknown> {
    // Entries covered by a snapshot are committed, so Raft never truncates them.
    const keep = Math.max(this.#snapshotted, this.#last.start);
    const end = this.#last.start + this.#last.log.length;
    if (end <= keep) return Promise.resolve();
    const from = this.#longLog ? keep + this.#random.int(1, 4) : this.#random.int(keep + 1, end);
    this.#term += 1;
    return this.#write(store, {
      ...truncateFrom(from, entry(from, this.#term, 64)),
      vote: vote(this.#term).vote,
    });
  }

  #snapshotted = 0;

  async #install(store: ReturnType<typeof storeOn>): Promise<void> {
    const meta = metaAt(this.#next + this.#random.int(-2, 5), this.#term + 1);
    if (meta.index <= Math.max(this.#snapshotted, this.#last.start)) return;
    this.#term = meta.term;
    this.#snapshotted = meta.index;
    const writing = vote(this.#term);
    const bytes = Buffer.from(`${meta.index}`);
    const snapshot = { meta, data: content(bytes) };
    await this.#write(store, { ...writing, snapshot });
  }

  async #snapshot(store: ReturnType<typeof storeOn>): Promise<void> {
    const { start, log } = this.#last;
    const index = start + log.length;
    const [term] = (log.at(-1) ?? '').split('/');
    if (index <= this.#snapshotted) return;
    this.#snapshotted = index;
    await store.writeSnapshot({
      meta: metaAt(index, Number(term)),
      data: content(Buffer.from(`${index}`)),
    });
  }

  async #write(store: ReturnType<typeof storeOn>, write: Persist): Promise<void> {
    this.states.push(...statesDuring(this.#last, write));
    const done = this.states.length - 1;
    await store.persist(write);
    this.acknowledged = Math.max(this.acknowledged, done);
  }
}

/**
 * Returns undefined if the loaded state `found` is one that the store passed through at or after
 * its last acknowledged write. Otherwise describes the mismatch.
 */
function mismatch(life: Life, found: Loaded): string | undefined {
  const snapshotIndex = found.snapshot?.index ?? 0;
  const lines = found.entries
    .filter((one) => one.index > snapshotIndex)
    .map((one) => `${one.index}:${line(one)}`);
  const term = `${found.vote.term} ${found.vote.votedFor}`;
  for (const state of life.states.slice(life.acknowledged)) {
    if (term !== `${state.term} ${state.votedFor}` || snapshotIndex < state.start) continue;
    const expected = state.log
      .map((text, at) => `${state.start + at + 1}:${text}`)
      .slice(snapshotIndex - state.start);
    if (expected.join() === lines.join()) return undefined;
  }
  return `found ${term} ${snapshotIndex} ${lines.join()}`;
}

async function crashAt(seed: number, operation: number): Promise<string | undefined> {
  const random = seededRandom(seed);
  const disk = new MemoryDisk([directory]);
  disk.crashAt = operation;
  const life = new Life(random);
  await life.run(disk, 24);
  for (let again = 0; again < 3; again++) {
    const failure = await recover(life, disk.remains(random), random);
    if (failure !== undefined) return `seed ${seed}, operation ${operation}: ${failure}`;
  }
  if (!disk.crashed) return 'no crash';
  const failure = await powerCutAfterRestart(disk, random);
  return failure && `seed ${seed}, operation ${operation}: ${failure}`;
}

/**
 * Checks that a power cut after a restart does not change what was loaded, since the server may
 * already have reported it to others.
 */
async function powerCutAfterRestart(disk: MemoryDisk, random: Random): Promise<string | undefined> {
  disk.restart(random);
  const known = shown(await storeOn(disk, directory, { trailingEntries }).load());
  for (let again = 0; again < 2; again++) {
    const found = await storeOn(disk.remains(random), directory, { trailingEntries }).load();
    if (shown(found) !== known) return `known ${known}, found ${shown(found)}`;
  }
  return undefined;
}

function shown({ vote, snapshot, entries }: Loaded): string {
  const lines = entries.map((one) => `${one.index}:${line(one)}`);
  return `${vote.term} ${vote.votedFor} ${snapshot?.index} ${lines.join()}`;
}

/**
 * Loads the store, sometimes after a second crash during `load`. Then writes an entry, closes the
 * store and reloads it.
 */
async function recover(life: Life, found: MemoryDisk, random: Random): Promise<string | undefined> {
  let disk = found;
  if (random.int(0, 1) === 0) {
    disk.crashAt = random.int(1, 40);
    const interrupted = storeOn(disk, directory, { trailingEntries });
    await interrupted.load().catch((error: unknown) => {
      if (!disk.crashed) throw error;
    });
    disk = disk.remains(random);
  }
  const store = storeOn(disk, directory, { segmentBytes, trailingEntries, clock: steppingClock() });
  const loaded = await store.load();
  const failure = mismatch(life, loaded);
  if (failure !== undefined) return failure;
  if (loaded.snapshot) {
    const data = await store.openSnapshot(loaded.snapshot);
    const text = (await collect(data.chunks())).toString();
    data.release();
    if (text !== `${loaded.snapshot.index}`) return `snapshot holds ${text}`;
  }
  const last = Math.max(loaded.snapshot?.index ?? 0, loaded.entries.at(-1)?.index ?? 0);
  await store.persist({ ...vote(99), append: [entry(last + 1, 99, 5000)] });
  await store.close();
  const names = await disk.list(directory);
  const left = names.filter((name) => name.startsWith('open-') || name.startsWith('tmp-'));
  if (left.length > 0) return `left behind: ${left.join()}`;
  const again = await storeOn(disk, directory, { trailingEntries }).load();
  const end = again.entries.at(-1);
  if (end?.index !== last + 1 || end.term !== 99) return 'the next entry is lost';
  return undefined;
}

/** Each seed yields about 300 crashes, each of which is recovered three times. */
const seeds = numberSetting('CRASH_SEEDS', { short: 1, full: 1, nightly: 10 });

t.setTimeout(300_000);

t.test('a crash at any disk operation loses no acknowledged write', async (t) => {
  let states = 0;
  for (let seed = testSeed; seed < testSeed + seeds; seed++) {
    for (let operation = 1; ; operation++) {
      const failure = await crashAt(seed, operation);
      if (failure === 'no crash') break;
      if (failure !== undefined) {
        t.fail(failure);
        return;
      }
      states += 3;
    }
  }
  t.ok(states > 500 * Math.min(seeds, 2), `${states} states`);
});

t.test(
  'a crash while old segments are removed leaves the newest ones, without a gap',
  async (t) => {
    const closed = [1, 3, 5, 7].map((first) => ({ first: index(first), last: index(first + 1) }));
    const names = closed.map(({ first, last }) => closedSegmentName(first, last));
    const left = new Set<string>();
    for (let seed = 1; seed <= 60; seed++) {
      const random = seededRandom(seed);
      const options = { directories: [directory], minLatencyMs: 0, maxLatencyMs: 1 };
      const disk = new FaultyDisk(hurriedClock, random, options);
      for (const name of names) await disk.create(`${directory}/${name}`);
      await disk.syncDirectory(directory);
      const segments = new Segments({
        disk,
        space: new Space(hurriedClock, nullLogger),
        watch: new StallMonitor(hurriedClock, () => {}, t.fail),
        remover: { remove: (name) => disk.remove(`${directory}/${name}`).then(() => true) },
        directory,
        segmentBytes,
        spareSegments: 1,
        closed,
        next: index(9),
        failed: () => {},
      });
      const removed = segments.removeCovered(index(8), index(8), 0);
      for (let turn = random.int(0, 12); turn > 0; turn--) await new Promise(setImmediate);
      disk.crash();
      // After the crash, this call either fails or never completes.
      removed.catch(() => {});
      left.add((await disk.list(directory)).toSorted().join(' '));
    }
    const whole = names.map((_, from) => names.slice(from).join(' '));
    t.strictSame([...left].toSorted(), ['', ...whole].toSorted());
  },
);

function index(value: number): Index {
  return value as Index;
}
