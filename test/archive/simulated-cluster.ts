import { digestOf } from '../../src/archive/format/page-digests.ts';
import type { LogSource } from '../../src/archive/writer/log-source.ts';
import type { Clock } from '../../src/base/clock.ts';
import type { Index, Instant, ServerId, Term } from '../../src/base/ids.ts';
import type { Random } from '../../src/base/random.ts';
import { decodeCommand, encodeFrames, pageBytes } from '../../src/protocol/commands.ts';
import type { Entry } from '../../src/protocol/log.ts';
import { emptyDatabasePage } from '../../src/vfs/page-one.ts';

/** The simulated wall-clock time at which the simulated monotonic clock reads 0. */
export const wallStartMs = Date.UTC(2026, 11, 1);

/** The dependencies of an archive writer that most tests do not care about. */
export const writerDefaults = {
  onDamage() {},
  onErasure() {},
  obstacleToKey: async () => undefined,
  wasEncrypted: false,
  isVacant: async () => false,
  otherAddresses: async () => Array.from({ length: 10 }, (_, id) => `server ${id}`),
  // This is what the writer sees if the other members run a release without heartbeats.
  sendHeartbeat: async () => [],
  knownCreatedMs: undefined,
  async rememberArchive() {},
  async recordLoss() {},
  verifyIntervalMs: 7 * 24 * 3_600_000,
  verifyBytesPerSecond: 4 * 1024 ** 2,
};

/** A transaction of the simulated cluster. */
export interface Write {
  readonly index: Index;
  readonly beganMs: number;
  readonly acknowledgedMs: number;
}

/**
 * The number of pages in the database. Each transaction writes only one of them, so a restored
 * state that mixes two histories matches neither.
 */
const pageCount = 4;

/**
 * Builds a page that records the `index` of the log entry that wrote it and, as `history`, how many
 * times the cluster had been restored to an earlier state by then.
 */
function pageOf(index: number, history: number): Buffer {
  const page = emptyDatabasePage();
  page.writeUInt32BE(pageCount, 28);
  page.writeUInt32BE(index, 200);
  page.writeUInt32BE(history, 204);
  return page;
}

const emptyPages = () => Array.from({ length: pageCount }, () => pageOf(0, 0));

/** Returns the database's pages after the log entry at `index`. */
export function pagesAfter(entries: readonly Entry[], index: number): Buffer[] {
  const pages = emptyPages();
  const written = new Set();
  for (let at = index - 1; at >= 0 && written.size < pageCount; at--) {
    if (entries[at].type !== 'command') continue;
    const [{ content, number }] = decodeCommand(entries[at].data).pages;
    if (!written.has(number)) pages[number - 1] = Buffer.from(content);
    written.add(number);
  }
  return pages;
}

/** An in-memory restore target. */
export class SimulatedDatabases {
  pages = emptyPages();

  clear() {
    this.pages = emptyPages();
  }

  open() {
    return {
      applyRemote: (pages) => {
        for (const { content, number } of pages) this.pages[number - 1] = Buffer.from(content);
      },
      dropParts() {},
    };
  }

  batch(apply: () => void): void {
    apply();
  }

  async digests() {
    return [await digestOf('app', pageCount, this.pages)];
  }
}

/**
 * The simulated Raft log that a cluster's members agree on. `grow` generates its entries, so no
 * real clients are needed.
 */
export class SimulatedLog {
  entries: Entry[] = [];
  writes: Write[] = [];
  /**
   * The earlier versions of the log that `goBack` has discarded, each with the time at which it was
   * discarded.
   */
  readonly abandoned = [];
  /** The offset of the leader's clock from the true time. */
  clockErrorMs = 0;
  readonly #clock: Clock;
  readonly #random: Random;
  #term = 1 as Term;

  constructor(clock: Clock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  get wallMs(): number {
    return wallStartMs + Math.floor(this.#clock.now());
  }

  /** Proposes one entry, and commits it a little later. */
  async grow(): Promise<void> {
    const beganMs = this.wallMs;
    const history = this.abandoned.length;
    const { writes } = this;
    await this.pause(1, 20);
    const proposedMs = this.wallMs + this.clockErrorMs;
    await this.pause(1, 50);
    if (history !== this.abandoned.length) return;
    const index = (this.entries.length + 1) as Index;
    if (this.#random.int(1, 50) === 1) {
      this.#term = (this.#term + 1) as Term;
      this.entries.push({ index, term: this.#term, type: 'barrier', data: Buffer.alloc(8) });
      return;
    }
    const data = encodeFrames('app', [
      { number: 1 + (index % pageCount), content: pageOf(index, history) },
    ]);
    // Overwrite the command's timestamp, which comes right after the 8-byte database name.
    data.writeBigUInt64LE(BigInt(proposedMs), 16);
    this.entries.push({ index, term: this.#term, type: 'command', data });
    await this.pause(1, 20);
    writes.push({ index, beganMs, acknowledgedMs: this.wallMs });
  }

  /**
   * Simulates restoring all data directories from a backup that holds the first `length` entries.
   * The cluster then reuses the indexes and terms of the discarded entries.
   * @param archived the last entry that the archive holds at this point
   */
  goBack(length: number, archived: number): void {
    const { entries, writes } = this;
    this.abandoned.push({
      entries,
      writes,
      untilMs: this.wallMs,
      tracelessAfter: archived <= length ? length : undefined,
    });
    this.entries = entries.slice(0, length);
    this.writes = writes.filter(({ index }) => index <= length);
    this.#term = this.entries.at(-1)?.term ?? (1 as Term);
  }

  tossesCoin(): boolean {
    return this.#random.int(0, 1) === 0;
  }

  pause(minMs: number, maxMs: number): Promise<void> {
    return new Promise(
      (resolve) => void this.#clock.after(this.#random.int(minMs, maxMs), resolve),
    );
  }
}

/** One member's view of the log. */
export class SimulatedMember implements LogSource {
  isLeader = false;
  members = [0n, 1n, 2n] as ServerId[];
  readonly #log: SimulatedLog;
  readonly #clock: Clock;
  readonly #trailing: number;
  #commitIndex = 0;
  #knownAt = Number.NEGATIVE_INFINITY as Instant;
  #snapshotIndex = 0;

  /**
   * @param trailing how many of the log entries that its snapshot covers the member keeps after
   * compaction
   */
  constructor(log: SimulatedLog, clock: Clock, trailing: number) {
    this.#log = log;
    this.#clock = clock;
    this.#trailing = trailing;
  }

  /** Receives a message that the leader sent when its commit index was `committed`. */
  hear(committed: number): void {
    this.#commitIndex = Math.min(Math.max(this.#commitIndex, committed), this.#log.entries.length);
    this.#knownAt = this.#clock.now();
  }

  /** See `SimulatedLog.goBack`. */
  goBack(): void {
    this.#commitIndex = Math.min(this.#commitIndex, this.#log.entries.length);
    this.#snapshotIndex = Math.min(this.#snapshotIndex, this.#commitIndex);
  }

  async digestDatabases() {
    const index = this.#commitIndex;
    return {
      index,
      databases: [await digestOf('app', pageCount, pagesAfter(this.#log.entries, index))],
    };
  }

  /** Compacts the committed log into a snapshot. */
  takeSnapshot(): void {
    this.#snapshotIndex = this.#commitIndex;
  }

  wantSnapshot(): void {
    this.takeSnapshot();
  }

  /** Retains nothing beyond `trailing`, so that the tests also cover gaps. */
  retainFrom(): void {}

  async read(from: Index, maxBytes: number): ReturnType<LogSource['read']> {
    await this.#log.pause(0, 3);
    const { entries } = this.#log;
    if (this.isLeader) this.hear(entries.length);
    const first = Math.max(1, this.#snapshotIndex - this.#trailing + 1);
    const count = Math.max(1, Math.floor(maxBytes / pageBytes));
    const found = entries.slice(from - 1, Math.min(from - 1 + count, this.#commitIndex));
    return {
      entries:
        from < first ? undefined : found.map((one) => ({ ...one, data: Buffer.from(one.data) })),
      commitIndex: this.#commitIndex as Index,
      knownAt: this.#knownAt,
      leads: this.isLeader,
      lacksSpace: false,
      role: 'voter',
      others: 2,
      members: this.members,
    };
  }

  async openSnapshot(): ReturnType<LogSource['openSnapshot']> {
    await this.#log.pause(0, 3);
    // Sometimes take a fresh snapshot first, so that it is newer than the archived log.
    if (this.#log.tossesCoin()) this.takeSnapshot();
    const index = this.#snapshotIndex as Index;
    if (index === 0) return undefined;
    const { entries } = this.#log;
    const head = Buffer.alloc(40);
    head.writeBigUInt64LE(1n, 0);
    head.writeBigUInt64LE(1n, 8);
    head.write('app', 16);
    head.writeBigUInt64LE(BigInt(pageCount * pageBytes), 24);
    const content = Buffer.concat([head, ...pagesAfter(entries, index)]);
    const term = entries[index - 1]?.term ?? (1 as Term);
    return {
      meta: { index, term, configuration: { servers: [] }, configurationIndex: 1 as Index },
      data: {
        sizeBytes: content.length,
        async *chunks() {
          yield content;
        },
        release: () => {},
      },
    };
  }
}
