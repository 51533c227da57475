import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { WireError } from '../../../base/errors.ts';
import type { Index, Term } from '../../../base/ids.ts';
import { decodeCommand } from '../../../protocol/commands.ts';
import { decodeConfiguration } from '../../../protocol/configuration.ts';
import type { Entry } from '../../../protocol/log.ts';
import type { SnapshotMeta } from '../../../raft/types.ts';
import { parseFileName } from '../../../storage/directory/file-names.ts';
import { type LogContext, readLogNotes } from '../../../storage/directory/log-notes.ts';
import { crc } from '../../../storage/disk/crc.ts';
import type { Disk } from '../../../storage/disk/disk.ts';
import { reachedIndex } from '../../../storage/recovery/missing-end.ts';
import { AssembledDatabase } from './assembled-database.ts';
import { type Base, findBases } from './bases.ts';
import { type EntrySource, SurvivingLog } from './surviving-log.ts';

/** Whatever is left of the data in a directory. */
export interface Remains {
  readonly bases: readonly Base[];
  readonly log: SurvivingLog;
  /** The last entry that the directory is known to have had. */
  readonly reached: Index;
}

/** Finds the usable parts of a data directory, without modifying it. */
export async function findRemains(
  disk: Disk,
  directory: string,
  context?: LogContext,
): Promise<Remains> {
  const notes = await readLogNotes(disk, directory, context);
  const names = await disk.list(directory);
  const bases = await findBases(disk, directory);
  const snapshots = names.map(parseFileName).flatMap((file) => ('id' in file ? [file.id] : []));
  const listed = { disk, directory, names, notes };
  const log = await SurvivingLog.open(listed, snapshots.sort((a, b) => a.index - b.index).at(-1));
  const reached = Math.max(log.lastIndex, reachedIndex(log.notes, names, bases.at(-1)?.meta));
  return { bases, log, reached: reached as Index };
}

/**
 * Pieces the databases together from snapshots, a checkpoint and a log, any of which may be damaged.
 * It goes forward in time from the newest intact copy, so that each page ends up with the newest
 * contents that can be found, and it keeps track of the pages for which those are not the right ones.
 */
export class Assembly {
  /** The last entry that the databases include. */
  index = 0 as Index;
  term = 0 as Term;
  /** When the last transaction was committed, if it was replayed from the log. */
  timeMs: number | undefined;
  membership: Pick<SnapshotMeta, 'configuration' | 'configurationIndex'> | undefined;
  /** Cleared if there may be databases of which no trace is left. */
  hasAllDatabases = true;
  readonly #directory: string;
  readonly #databases = new Map<string, AssembledDatabase>();

  /**
   * Calls `use` with an assembly whose files are in a temporary directory.
   * @param prefix the start of that directory's path
   */
  static async within<T>(prefix: string, use: (assembly: Assembly) => Promise<T>): Promise<T> {
    const assembly = new Assembly(mkdtempSync(prefix));
    try {
      return await use(assembly);
    } finally {
      assembly.#dropParts();
      rmSync(assembly.#directory, { recursive: true, force: true });
    }
  }

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** The databases that exist, by name (decoded as Latin-1). */
  get databases(): Map<string, AssembledDatabase> {
    return new Map([...this.#databases].filter(([, { pageCount }]) => pageCount > 0));
  }

  /** Whether the databases are exactly what they were after entry `index`. */
  get isWhole(): boolean {
    const isIntact = (database: AssembledDatabase): boolean =>
      database.pagesThatAre('intact').length === database.pageCount;
    return this.hasAllDatabases && [...this.#databases.values()].every(isIntact);
  }

  /**
   * Gets as close to entry `last` as the sources allow.
   * @param after returns the next index at which `log` may have an entry
   */
  async run(
    bases: readonly Base[],
    log: EntrySource & Pick<SurvivingLog, 'after'>,
    last = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    const newestIntact = bases.findLastIndex(({ state }) => state === 'intact');
    for (const base of bases.slice(Math.max(0, newestIntact))) {
      if (base.state !== 'intact') await this.#replay(log, base.index);
      // Any version of a page may be the one that the checkpoint has lost.
      if (base.state === 'checkable') await this.#replayAcrossGaps(log, base.index);
      const isBetter = base.state !== 'damaged' || this.index < base.index;
      if (isBetter) await this.#load(base);
    }
    if (this.index === 0 && (await log.read(1 as Index)).length === 0) this.#skipGap(log, last);
    await this.#replay(log, last);
    this.#dropParts();
  }

  async #load({ index, load, meta, state, term }: Base): Promise<void> {
    const absent = new Set(this.#databases.values());
    await load((name) => {
      const database = this.#open(name);
      absent.delete(database);
      return database;
    });
    for (const database of absent) {
      if (state === 'damaged') database.frozenAt ??= this.index;
      else database.resetTo(0);
    }
    this.hasAllDatabases = state !== 'damaged';
    this.index = index;
    this.term = term ?? this.term;
    this.timeMs = undefined;
    this.membership = meta;
  }

  async #replayAcrossGaps(
    log: EntrySource & Pick<SurvivingLog, 'after'>,
    last: number,
  ): Promise<void> {
    while (this.#skipGap(log, last)) await this.#replay(log, last);
  }

  /** Moves to just before the next entry that may exist, or returns false if there is none. */
  #skipGap(log: Pick<SurvivingLog, 'after'>, last: number): boolean {
    const next = log.after(this.index + 1);
    if (!Number.isFinite(next) || next > last) return false;
    this.index = (next - 1) as Index;
    this.hasAllDatabases = false;
    return true;
  }

  /** Applies entries up to `last` or the first gap. */
  async #replay(log: EntrySource, last: number): Promise<void> {
    for await (const entry of entriesAfter(log, this.index, last)) {
      // Terms never fall, so this entry belongs to a log that a snapshot has superseded.
      if (entry.term < this.term) return;
      // A new leader never completes the large transactions of its predecessor.
      if (entry.term !== this.term) this.#dropParts();
      try {
        this.#apply(entry);
      } catch (error) {
        if (error instanceof WireError) return;
        throw error;
      }
      this.index = entry.index;
      this.term = entry.term;
    }
  }

  #apply({ data, index, type }: Entry): void {
    if (type === 'change') {
      this.membership = { configuration: decodeConfiguration(data), configurationIndex: index };
    }
    const command = type === 'command' ? decodeCommand(data) : undefined;
    if (command?.kind !== 'delta' && command?.kind !== 'frames' && command?.kind !== 'part') return;
    const database = this.#open(command.name);
    this.timeMs = Number(command.time) || this.timeMs;
    if (database.frozenAt !== undefined) return;
    if (command.kind === 'delta') database.applyDelta(command.groups, crc);
    else if (command.kind === 'part') database.applyPart(command.pages, command.last);
    else database.applyRemote(command.pages);
  }

  #open(name: string): AssembledDatabase {
    // The files are numbered, because a name may contain any character.
    const path = join(this.#directory, String(this.#databases.size + 1));
    const database = this.#databases.get(name) ?? new AssembledDatabase(path, this.hasAllDatabases);
    this.#databases.set(name, database);
    return database;
  }

  #dropParts(): void {
    for (const database of this.#databases.values()) database.dropParts();
  }
}

/** Yields the entries after `index`, up to `last` or the first gap. */
export async function* entriesAfter(
  log: EntrySource,
  index: number,
  last = Number.POSITIVE_INFINITY,
): AsyncGenerator<Entry> {
  for (let next = index + 1; next <= last; ) {
    const entries = (await log.read(next as Index)).filter((entry) => entry.index <= last);
    if (entries.length === 0) return;
    yield* entries;
    next += entries.length;
  }
}
