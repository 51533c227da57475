import { fdatasyncSync, fstatSync, ftruncateSync, statSync } from 'node:fs';
import { Failure } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import { writeAll } from '../runtime/process/write-all.ts';
import { locks, openCompanion, readAt, within } from './file-access.ts';
import { WalIndex } from './wal-index.ts';
import { WalLog } from './wal-log.ts';

/** The bytes of a database file that SQLite locks. */
const lockBytes = [0x4000_0000, 512] as const;

/** Readers hold the locks that a writer needs at its start only for a moment. */
const startMs = 10_000;

/** The only writer of an SQLite file in WAL mode, which other processes read with SQLite. */
export class WalFile {
  /** The committed size of the database. */
  pageCount = 0;
  readonly #path: string;
  /** The descriptors of the database, the log and the index. */
  readonly #files: readonly [number, number, number];
  readonly #log: WalLog;
  readonly #index: WalIndex;

  /** Takes the locks for good, so that nobody else can write, checkpoint or delete the log. */
  static async open(path: string, database: number): Promise<WalFile> {
    const take = async (attempt: () => boolean): Promise<void> => {
      if (await within(startMs, attempt)) return;
      throw new Failure(`another program keeps ${path} locked: close its connection`);
    };
    // Until this lock is held, the last reader to close may delete the log.
    await take(() => locks().lockRange(database, 'shared', ...lockBytes));
    const file = new WalFile(path, database);
    const [index, log] = [file.#index, file.#log];
    await take(() => index.lock('writeAndCheckpoint', 'exclusive'));
    file.pageCount = log.recover() ?? Math.floor(fstatSync(database).size / pageBytes);
    // If nobody has the index open, it may date from before a power cut.
    const isAlone = index.lock('attached', 'exclusive');
    if (!isAlone) await take(() => index.lock('attached', 'shared'));
    if (!isAlone && index.describes(log.end)) {
      index.publish(log.end, log.numbers, file.pageCount);
      return file;
    }
    await take(() => index.lock('logReaders', 'exclusive'));
    file.#restartIndex();
    index.lock('attached', 'shared');
    return file;
  }

  private constructor(path: string, database: number) {
    const [log, index] = [`${path}-wal`, `${path}-shm`].map((name) =>
      openCompanion(name, database),
    ) as [number, number];
    this.#path = path;
    this.#files = [database, log, index];
    this.#log = new WalLog(log);
    this.#index = new WalIndex(index);
  }

  /** The number of committed frames in the log. */
  get frames(): number {
    return this.#log.end.frames;
  }

  /** Returns the committed contents of a page. */
  read(number: number): Buffer {
    return this.#log.read(number) ?? readAt(this.#files[0], (number - 1) * pageBytes, pageBytes);
  }

  write(number: number, page: Buffer): void {
    this.#log.append(number, page);
  }

  /** Writes page 1, and shows the transaction to readers. */
  commit(pageOne: Buffer, pageCount: number): void {
    this.#log.append(1, pageOne, pageCount);
    this.pageCount = pageCount;
    this.#index.publish(this.#log.end, this.#log.numbers, pageCount);
  }

  rollBack(): void {
    this.#log.rollBack();
  }

  /**
   * Moves the log's pages to the database, and empties the log. Readers can start at any moment, but
   * twice those that have started must finish, each time within `patienceMs`. Otherwise this returns
   * false.
   */
  async checkpoint(patienceMs: number): Promise<boolean> {
    const { frames } = this;
    const index = this.#index;
    if (index.backfilled < frames) {
      const isUnread = () =>
        index.advanceReadMarks(frames) && index.lock('databaseReaders', 'exclusive');
      if (!(await within(patienceMs, isUnread))) return false;
      index.backfill(frames, () => this.#copyLog());
      index.lock('databaseReaders', 'none');
    }
    if (!(await within(patienceMs, () => index.lock('logReaders', 'exclusive')))) return false;
    this.#log.restart();
    this.#restartIndex();
    return true;
  }

  /** @throws Failure if new readers would not open the files that this object writes */
  checkInPlace(): void {
    for (const [at, ending] of ['', '-wal', '-shm'].entries()) {
      const path = this.#path + ending;
      const found = statSync(path, { throwIfNoEntry: false });
      if (found?.ino === fstatSync(this.#files[at] as number).ino) continue;
      throw new Failure(`${path} was deleted or replaced: restart its readers and this command`);
    }
  }

  #copyLog(): void {
    const [database] = this.#files;
    this.#log.sync();
    for (const number of Uint32Array.from(this.#log.latest.keys()).sort()) {
      if (number <= this.pageCount)
        writeAll(database, [this.read(number)], (number - 1) * pageBytes);
    }
    ftruncateSync(database, this.pageCount * pageBytes);
    fdatasyncSync(database);
  }

  #restartIndex(): void {
    this.#index.restart(this.#log.end, this.#log.numbers, this.pageCount);
    this.#index.lock('logReaders', 'none');
  }
}
