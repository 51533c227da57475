import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { encodeFrames, encodePart, type Page, pageBytes } from '../../src/protocol/commands.ts';
import { Log } from '../../src/raft/log.ts';
import type { Entry, Index } from '../../src/raft/types.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import type { StateMachineDependencies } from '../../src/replica/state-machine-dependencies.ts';
import { CheckpointData } from '../../src/storage/checkpoint/checkpoint-data.ts';
import { openPageFile } from '../../src/storage/checkpoint/open-page-file.ts';
import type { DiskRaftStore } from '../../src/storage/raft-store.ts';
import type { PageFile } from '../../src/vfs/backing/checkpoint-source.ts';
import { deletedDatabasePage, emptyDatabasePage } from '../../src/vfs/page-one.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import type { Database } from '../../src/vfs/versions/database.ts';
import type { Version } from '../../src/vfs/versions/version.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { logOn } from './log-on.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, entry, metaAt, persist, storeOn, vote } from './store-support.ts';

export const directory = '/data';
export const checkpoint = `${directory}/checkpoint`;

/**
 * The contents of each database, as one identifying number (a *mark*) per page. The mark is 0 if
 * the page was never written.
 */
export type Model = ReadonlyMap<string, readonly number[]>;

function machineFor(
  onStopped: (reason: string) => void,
  deps: Partial<StateMachineDependencies> = {},
): SqlStateMachine {
  return new SqlStateMachine({
    clock: hurriedClock,
    store: new PageStore(),
    limits: { maxDatabases: 9, maxSpeculativeTransactions: 9, maxSpeculativePages: 99 },
    onStopped,
    ...deps,
  });
}

/**
 * A server without Raft or clients: just a store on a disk, and the state machine with the
 * databases.
 */
export class Server {
  readonly machine: SqlStateMachine;
  readonly pages: PageStore;
  readonly disk: MemoryDisk;
  readonly store: DiskRaftStore;
  /** Returns the number of log files from which pages are being read. */
  readonly openLogFiles: () => number;
  index = 0;
  /** How often the state machine has asked to retry a failed checkpoint. */
  retries = 0;
  /** Whether the databases were loaded from a checkpoint. */
  quick = false;
  /** The number of pages that were still only in the checkpoint when startup finished. */
  absentAtStart = 0;
  /**
   * The number of log entries that are part of a large transaction and whose pages startup left in
   * the log file instead of loading them into memory.
   */
  partsLeft = 0;
  /**
   * Resolves if a checkpoint page turns out to be corrupt, in which case the server must restart.
   */
  readonly ended: Promise<unknown>;

  /**
   * @param readTurns the number of event loop turns that a background read of pages takes, or
   * undefined to read all pages at startup
   * @param maxPages the maximum number of pages in memory
   * @param logMemoryBytes the log size above which startup leaves the payloads of older entries on
   * disk
   */
  constructor(
    disk: MemoryDisk,
    readTurns?: number,
    checkpointFromBytes = 0,
    maxPages = Number.POSITIVE_INFINITY,
    logMemoryBytes?: number,
    verifiesAll = false,
  ) {
    this.disk = disk;
    this.store = storeOn(disk, directory, {
      trailingEntries: 4,
      spareSegments: 1,
      checkpointFromBytes,
      nonResidentFromBytes: maxPages * pageBytes,
      logMemoryBytes,
      pagesStay: true,
      verifiesAll,
    });
    let end: (error: unknown) => void = () => {};
    this.ended = new Promise((resolve) => {
      end = resolve;
    });
    const stopped = (reason: string): void => {
      if (!this.disk.crashed) t.fail(reason);
    };
    const openLater = async (path: string): Promise<PageFile> => {
      const file = await openPageFile(disk, directory, path, end);
      const read: PageFile['read'] = async (...where) => {
        for (let turn = 0; turn < (readTurns ?? 0); turn++) await setImmediate();
        return file.read(...where);
      };
      return { ...file, read };
    };
    const logAccess = { ...logOn(disk), failed: end };
    this.openLogFiles = logAccess.openCount;
    this.pages = new PageStore({ allPages: maxPages }, { logAccess });
    const isLater = readTurns !== undefined;
    const parts = { store: this.pages, openPageFile: isLater ? openLater : undefined };
    this.machine = machineFor(stopped, { ...parts, retryCheckpoint: () => this.retries++ });
  }

  /** Returns a server that verifies all files first, as one does when it restarts after damage. */
  static verifying(disk: MemoryDisk, readTurns?: number): Server {
    return new Server(disk, readTurns, 0, Number.POSITIVE_INFINITY, undefined, true);
  }

  /** The number of pages that are not in memory. */
  get absentPages(): number {
    const { livePages, residentPages } = this.pages.memory;
    return livePages - residentPages;
  }

  /** Simulates process exit. */
  async stop(): Promise<void> {
    this.pages.memory.closeCheckpoint();
    await this.store.close();
  }

  async start(): Promise<void> {
    const { vote: found, snapshot: meta, entries, older } = await this.store.load();
    if (meta !== undefined) {
      const data = await this.store.openSnapshot(meta);
      this.quick = data instanceof CheckpointData;
      try {
        await this.machine.restore({ meta, data }, this.store.holdCheckpoint(data));
      } catch (error) {
        // If restoring from the checkpoint failed, and not because the disk crashed, start again as
        // Raft's driver does.
        if (!this.quick || this.disk.crashed) throw error;
        return this.start();
      } finally {
        data.release();
      }
      this.index = meta.index;
    }
    this.absentAtStart = this.absentPages;
    if (found.term === 0) await this.store.persist(vote(1, 1n));
    await this.#applyLog(new Log(meta, entries, older));
    // Signal that the replay of the log at startup is over, as a real server does once Raft has
    // found a leader.
    this.pages.repeatedLog.end();
  }

  /** Applies the whole log, as Raft does once it is all committed. */
  async #applyLog(log: Log): Promise<void> {
    while (this.index < log.lastIndex) {
      const index = (this.index + 1) as Index;
      const part = log.stubAt(index);
      if (part !== undefined) this.partsLeft++;
      const [read] = part || log.holds(index) ? [] : await this.store.readEntries(index, 1);
      const entry = part?.entry ?? read ?? log.entry(index);
      this.machine.apply([{ entry, ticket: undefined, rest: part?.rest }]);
      this.index = index;
    }
  }

  async write(command: Buffer): Promise<void> {
    const next = entry(this.index + 1, 1, command);
    await this.store.persist(append(next));
    this.#apply([next]);
  }

  async snapshot(): Promise<number> {
    const data = this.machine.takeSnapshot();
    const cost = await this.store.writeSnapshot({ meta: metaAt(this.index, 1), data });
    data.release();
    return cost;
  }

  /** Installs a leader's snapshot of the databases that result from these commands. */
  async install(commands: readonly Buffer[]): Promise<void> {
    const leader = machineFor(t.fail);
    const entries = commands.map((command, i) => entry(i + 1, 1, command));
    leader.apply(entries.map((one) => ({ entry: one, ticket: undefined })));
    const meta = metaAt(commands.length, 1);
    const snapshot = await this.store.receiveSnapshot(meta, leader.takeSnapshot().chunks());
    await Promise.all([
      this.store.persist(persist({ snapshot })),
      this.machine.restore(snapshot, this.store.holdCheckpoint(snapshot.data)),
    ]);
    this.index = meta.index;
  }

  #apply(entries: readonly Entry[]): void {
    this.machine.apply(entries.map((one) => ({ entry: one, ticket: undefined })));
    this.index = entries.at(-1)?.index ?? this.index;
  }

  /** Returns the content as a string once all pages have been loaded from the checkpoint. */
  async contentLater(): Promise<string> {
    let hasEnded = false;
    void this.ended.then(() => {
      hasEnded = true;
    });
    while (!hasEnded && this.absentPages > 0) await setImmediate();
    return text(this.content());
  }

  /** Returns the content of the given versions, which default to the committed ones. */
  content(versions = this.#committed()): Model {
    const model = new Map<string, readonly number[]>();
    for (const { database, version } of versions) {
      const marks = Array.from({ length: version.pageCount }, (_, i) => {
        const content = database.page(i + 1, version);
        return content === undefined ? 0 : markOf(i + 1, Buffer.from(content));
      });
      model.set(database.name, marks);
    }
    return model;
  }

  #committed(): { readonly database: Database; readonly version: Version }[] {
    const replicas = [...this.machine.replicas.values()].filter(({ replicated }) => replicated);
    return replicas.map(({ database }) => ({ database, version: database.committed }));
  }
}

export function text(model: Model): string {
  return JSON.stringify([...model].toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

/** Generates random transactions, and tracks the databases after each log entry. */
export class Life {
  readonly models: Model[] = [new Map()];
  readonly commands: Buffer[] = [];
  readonly #random: Random;
  readonly #hasParts: boolean;
  #mark = 0;
  /** The remaining log entries of the current transaction. */
  #parts: Buffer[] = [];
  #changed: { readonly name: string; readonly marks: readonly number[] } | undefined;
  /** The indexes of the entries after which a transaction was still incomplete. */
  readonly #within = new Set<number>();

  /**
   * @param hasParts whether some transactions are large enough to be split into several log entries
   */
  constructor(random: Random, hasParts = false) {
    this.#random = random;
    this.#hasParts = hasParts;
  }

  next(): Buffer {
    const isPart = this.#parts.length > 0 && this.#random.int(0, 3) > 0;
    const command = isPart ? this.#nextPart() : this.#make();
    this.commands.push(command);
    if (this.#parts.length > 0) this.#within.add(this.commands.length);
    return command;
  }

  /** Returns whether a transaction was still incomplete after this entry. */
  isWithin(index = this.commands.length): boolean {
    return this.#within.has(index);
  }

  #nextPart(): Buffer {
    const command = this.#parts.shift() ?? Buffer.alloc(0);
    const model = new Map(this.models.at(-1));
    const { marks = [], name = '' } = this.#changed ?? {};
    this.models.push(this.#parts.length > 0 ? model : model.set(name, marks));
    if (this.#parts.length === 0) this.#changed = undefined;
    return command;
  }

  /** Splits a transaction into several log entries. */
  #begin(name: string, marks: readonly number[], pages: readonly Page[]): Buffer {
    const size = this.#random.int(1, 9);
    const count = Math.ceil(pages.length / size);
    this.#changed = { name, marks };
    this.#parts = Array.from({ length: count }, (_, number) =>
      encodePart(
        { name, number, last: number === count - 1 },
        pages.slice(number * size, (number + 1) * size),
      ),
    );
    return this.#nextPart();
  }

  #make(): Buffer {
    const model = new Map(this.models.at(-1));
    const names = ['a', 'b', 'c'].filter((name) => name !== this.#changed?.name);
    const name = names[this.#random.int(0, names.length - 1)] ?? 'a';
    const old = model.get(name);
    if (old !== undefined && this.#random.int(0, 9) === 0) {
      model.delete(name);
      this.models.push(model);
      return encodeFrames(name, [{ number: 1, content: deletedDatabasePage() }]);
    }
    // The database sizes to choose from, in pages. 300 is included because the page map grows a
    // second level only above 255 pages.
    const lengths = [1, 5, 12, 30, 300];
    const isSame = old !== undefined && this.#random.int(0, 2) > 0;
    const pageCount = isSame ? old.length : (lengths[this.#random.int(0, 4)] ?? 1);
    const marks = Array.from({ length: pageCount }, (_, i) => old?.[i] ?? 0);
    const numbers = new Set([1]);
    const mayBeLarge = this.#hasParts && this.#changed === undefined;
    const isLarge = mayBeLarge && this.#random.int(0, 5) === 0;
    const changes = this.#random.int(0, isLarge ? 60 : 6);
    for (let i = changes; i > 0; i--) numbers.add(this.#random.int(1, pageCount));
    const pages = [...numbers].map((number): Page => {
      this.#mark++;
      marks[number - 1] = this.#mark;
      return { number, content: page(number, pageCount, this.#mark) };
    });
    if (isLarge) return this.#begin(name, marks, pages);
    this.models.push(model.set(name, marks));
    return encodeFrames(name, pages);
  }
}

export function page(number: number, pageCount: number, mark: number): Buffer {
  const content = number === 1 ? emptyDatabasePage() : Buffer.alloc(pageBytes, mark & 0xff);
  if (number === 1) content.writeUInt32BE(pageCount, 28);
  content.writeUInt32LE(mark, pageBytes - 4);
  return content;
}

/** The inverse of `page`. Returns -1 if the content is not a valid test page. */
function markOf(number: number, content: Buffer): number {
  const mark = content.readUInt32LE(pageBytes - 4);
  return page(number, content.readUInt32BE(28), mark).equals(content) ? mark : -1;
}

/** Returns a running server that has made `writes` writes, with a snapshot after every `period`. */
export async function serverAfter(writes: number, period: number): Promise<Server> {
  const server = new Server(new MemoryDisk([directory]));
  await server.start();
  const life = new Life(seededRandom(7));
  for (let step = 1; step <= writes; step++) {
    await server.write(life.next());
    if (step % period === 0) await server.snapshot();
  }
  return server;
}

/** Returns a disk with a checkpoint, and the content of its databases. */
export async function withCheckpoint(): Promise<{ disk: MemoryDisk; content: string }> {
  const server = await serverAfter(20, 5);
  const content = text(server.content());
  await server.stop();
  return { disk: server.disk, content };
}
