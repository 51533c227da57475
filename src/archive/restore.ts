import { unreachable } from '../base/assert.ts';
import type { Clock } from '../base/clock.ts';
import { Failure } from '../base/errors.ts';
import type { Index, Term } from '../base/ids.ts';
import { type CommandOf, decodeCommand, type Page } from '../protocol/commands.ts';
import type { Entry } from '../protocol/log.ts';
import { type RestoredDatabase, restoreDatabases } from '../sql/snapshot-reader.ts';
import { readAhead } from './ahead.ts';
import type { Archive } from './archive.ts';
import type { LogName, SnapshotName } from './names.ts';
import { holderOf } from './writer-lease.ts';

/** How many pieces of the log are read at the same time. */
const readsAtOnce = 8;
/** How long a restore waits for a moment that has only just passed. */
export const patienceMs = 10_000;
const retryMs = 500;

/** Part of the log is not in the archive. */
export class GapError extends Failure {}

/** A database that is restored. `DatabaseFile` says what the functions do. */
export interface ReplayedDatabase extends RestoredDatabase {
  applyPart(pages: readonly Page[]): void;
  applyParts(): void;
  dropParts(): void;
}

/** Where the databases are restored to. */
export interface Databases {
  /** The database with this name. Creates it if it does not exist. Names have one character for each byte. */
  open(name: string): ReplayedDatabase;
}

/** The result of a restore. */
export interface Restored {
  /** The last entry of the log that the databases include. */
  readonly index: Index;
  /** The time of the newest transaction in them. Undefined: there is none. */
  readonly timeMs: number | undefined;
}

/** Where a restore ends. */
export interface Limit {
  /** Everything that was acknowledged before this time is restored, and nothing that began later. */
  readonly beforeMs?: number | undefined;
  /** Nothing behind this entry of the log is restored. */
  readonly last?: Index;
}

/**
 * Restores all databases as they were at a moment. Without a limit they have everything that is in the archive.
 *
 * This holds because the leader writes the time of each transaction into the log: after the request has arrived, and before it is
 * acknowledged. A transaction that was acknowledged before the moment has an earlier time, and so has every entry before it. So the
 * entries up to the first one of a later time are the right ones.
 *
 * @throws Failure when the archive does not have this moment
 */
export async function restore(
  archive: Archive,
  { beforeMs, last }: Limit,
  databases: Databases,
  clock: Clock,
): Promise<Restored> {
  const limitMs = beforeMs ?? Number.POSITIVE_INFINITY;
  const lastIndex = last ?? (Number.POSITIVE_INFINITY as Index);
  const snapshots = await archive.snapshots();
  const snapshot = snapshots.findLast(({ index, timeMs }) => timeMs < limitMs && index < lastIndex);
  if (snapshot !== undefined) {
    await restoreDatabases(archive.readSnapshot(snapshot), (name) => databases.open(name), clock);
  }
  const replay = new Replay(databases, limitMs, lastIndex, snapshot, snapshots);
  for (let waitedMs = 0; ; waitedMs += retryMs) {
    // What was said to be complete before the log is read is certainly read.
    const completeMs = (await holderOf(archive))?.completeMs ?? 0;
    // A piece vanishes when a larger one replaces it. Then the search for the next piece begins again.
    while ((await replayLog(archive, replay)) === 'vanished');
    if (replay.isDone || beforeMs === undefined || beforeMs <= completeMs) return replay;
    if (waitedMs >= patienceMs) {
      throw new Failure(
        `the archive ends at ${textOf(completeMs)}: choose an earlier moment, or leave out --at for the newest state`,
      );
    }
    await new Promise<void>((resolve) => void clock.after(retryMs, resolve));
  }
}

async function replayLog(archive: Archive, replay: Replay): Promise<'end' | 'vanished'> {
  const pieces = archive.log((replay.index + 1) as Index);
  for await (const [piece, entries] of readAhead(pieces, readsAtOnce, (one) =>
    archive.readLog(one),
  )) {
    if (entries === undefined) return 'vanished';
    replay.apply(piece, entries);
    if (replay.isDone) return 'end';
  }
  return 'end';
}

/** Applies the log to the databases, up to a moment. */
class Replay implements Restored {
  index: Index;
  timeMs: number | undefined;
  readonly #databases: Databases;
  readonly #limitMs: number;
  readonly #lastIndex: Index;
  readonly #snapshots: readonly SnapshotName[];
  /** The next entry is too late. */
  isDone = false;
  #term = 0 as Term;
  /** Databases of which a transaction is not complete. */
  readonly #unfinished = new Set<ReplayedDatabase>();

  constructor(
    databases: Databases,
    limitMs: number,
    lastIndex: Index,
    start: SnapshotName | undefined,
    snapshots: readonly SnapshotName[],
  ) {
    this.#snapshots = snapshots;
    this.#databases = databases;
    this.#limitMs = limitMs;
    this.#lastIndex = lastIndex;
    this.index = start?.index ?? (0 as Index);
    this.timeMs = start?.timeMs;
  }

  apply(piece: LogName, entries: readonly Entry[]): void {
    if (piece.first > this.index + 1) this.#refuseGap(piece);
    for (const entry of entries) {
      // Two servers may have written the same entry.
      if (entry.index <= this.index) continue;
      if (entry.index > this.#lastIndex) this.isDone = true;
      if (this.isDone) return;
      if (entry.term < this.#term) {
        throw new Failure(`the archive mixes two clusters from entry ${entry.index} on`);
      }
      if (entry.term !== this.#term) this.#dropParts();
      this.#applyOne(entry);
      if (this.isDone) return;
      this.index = entry.index;
      this.#term = entry.term;
    }
  }

  #applyOne(entry: Entry): void {
    if (entry.type !== 'command') return;
    const command = decodeCommand(entry.data);
    switch (command.kind) {
      case 'open':
      case 'undo':
      case 'checkpoint':
        return;
      case 'frames':
      case 'part': {
        const timeMs = Number(command.time);
        // The time of a later part is later, too.
        if (timeMs >= this.#limitMs) this.isDone = true;
        else {
          this.#applyPages(command);
          this.timeMs = Math.max(timeMs, this.timeMs ?? 0);
        }
        return;
      }
      default:
        unreachable(command);
    }
  }

  #applyPages(command: CommandOf<'frames'> | CommandOf<'part'>): void {
    const { name, pages } = command;
    const database = this.#databases.open(name);
    if (command.kind === 'frames') database.applyRemote(pages);
    else {
      database.applyPart(pages);
      this.#unfinished.add(database);
      if (!command.last) return;
      database.applyParts();
      this.#unfinished.delete(database);
    }
  }

  /** A leader does not complete the transactions of the one before. */
  #dropParts(): void {
    for (const database of this.#unfinished) database.dropParts();
    this.#unfinished.clear();
  }

  #refuseGap({ first }: LogName): never {
    if (this.index === 0) {
      throw new GapError('the archive begins later: `dqlited backup list` shows its moments');
    }
    const from = textOf(this.timeMs ?? 0);
    // The log behind a gap is of use only from a snapshot on.
    const next = this.#snapshots.find(({ index }) => index >= first - 1);
    throw new GapError(
      next === undefined
        ? `the archive lacks what was written after ${from}: choose a moment before`
        : `the archive lacks what was written between ${from} and ${textOf(next.timeMs)}: choose a moment before or after`,
    );
  }
}

/** A moment, as users write it. */
export function textOf(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
