import type { LogSource } from '../../src/archive/log-source.ts';
import { digestOf } from '../../src/archive/page-digests.ts';
import type { Clock } from '../../src/base/clock.ts';
import type { Index, Instant, Term } from '../../src/base/ids.ts';
import type { Random } from '../../src/base/random.ts';
import { decodeCommand, encodeFrames, pageBytes } from '../../src/protocol/commands.ts';
import type { Entry } from '../../src/protocol/log.ts';
import { emptyDatabasePage } from '../../src/vfs/page-one.ts';

/** The simulated time of day when the simulated monotonic clock says 0. */
export const wallStartMs = Date.UTC(2026, 11, 1);

/** A transaction of the simulated cluster. */
export interface Write {
  readonly index: Index;
  readonly beganMs: number;
  readonly acknowledgedMs: number;
}

/** Each transaction writes one of these pages, so a state that mixes two histories is like none of them. */
const pageCount = 4;

/** A page says which entry has written it last, and how often the cluster had gone back before. */
function pageOf(index: number, history: number): Buffer {
  const page = emptyDatabasePage();
  page.writeUInt32BE(pageCount, 28);
  page.writeUInt32BE(index, 200);
  page.writeUInt32BE(history, 204);
  return page;
}

const emptyPages = () => Array.from({ length: pageCount }, () => pageOf(0, 0));

/** The pages of the database after the entry `index` of a log. */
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

/** The databases of a restore, in memory. */
export class SimulatedDatabases {
  readonly pages = emptyPages();

  open() {
    return {
      applyRemote: (pages) => {
        for (const { content, number } of pages) this.pages[number - 1] = Buffer.from(content);
      },
      dropParts() {},
    };
  }

  async digests() {
    return [await digestOf('app', pageCount, this.pages)];
  }
}

/** The log that the members of a cluster agree on. It grows by itself. */
export class SimulatedLog {
  entries: Entry[] = [];
  writes: Write[] = [];
  /** The histories that the cluster has given up, each with the time at which it did. */
  readonly abandoned = [];
  /** By how much the clock of the leader is wrong. */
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

  /** One entry is proposed now, and committed a little later. */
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
    // The time is behind the name, which takes 8 bytes.
    data.writeBigUInt64LE(BigInt(proposedMs), 16);
    this.entries.push({ index, term: this.#term, type: 'command', data });
    await this.pause(1, 20);
    writes.push({ index, beganMs, acknowledgedMs: this.wallMs });
  }

  /** All directories come back from a copy that has so many entries. The terms that follow are used again. */
  goBack(length: number): void {
    const { entries, writes } = this;
    this.abandoned.push({ entries, writes, untilMs: this.wallMs });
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

/** What one member has of the log. */
export class SimulatedMember implements LogSource {
  isLeader = false;
  readonly #log: SimulatedLog;
  readonly #clock: Clock;
  readonly #trailing: number;
  #commitIndex = 0;
  #knownAt = Number.NEGATIVE_INFINITY as Instant;
  #snapshotIndex = 0;

  /** @param trailing how many entries the member keeps before its snapshot */
  constructor(log: SimulatedLog, clock: Clock, trailing: number) {
    this.#log = log;
    this.#clock = clock;
    this.#trailing = trailing;
  }

  /** A message of the leader, which was sent when `committed` was the end of the committed log. */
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

  /** Replaces the beginning of the log by a snapshot. */
  takeSnapshot(): void {
    this.#snapshotIndex = this.#commitIndex;
  }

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
    };
  }

  async openSnapshot(): ReturnType<LogSource['openSnapshot']> {
    await this.#log.pause(0, 3);
    // Some snapshots are newer than the log in the archive.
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
