import { unreachable } from '../../base/assert.ts';
import { Failure, WireError } from '../../base/errors.ts';
import type { Index, Term } from '../../base/ids.ts';
import {
  type Command,
  type CommandOf,
  type DeltaGroup,
  databaseOf,
  decodeCommand,
  isAnnotatedCommand,
  isDeltaCommand,
  type Page,
  timeOf,
  transactionCountOf,
} from '../../protocol/commands.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Entry } from '../../protocol/log.ts';
import type { RestoredDatabase } from '../../replica/snapshot-reader.ts';
import { isDeletion } from '../../vfs/page-one.ts';
import { type Chain, chainAfter } from '../format/chain.ts';
import type { Run } from '../format/log-run.ts';
import { textOf } from '../format/names.ts';
import type { DatabaseDigest } from '../format/page-digests.ts';
import type { PieceSummary } from '../format/piece-summary.ts';
import { stubIn } from '../format/stub.ts';
import type { RestorePlan } from './restore-plan.ts';
import type { RestoreSpace } from './restore-space.ts';

/** A database that is being restored. The methods are documented in `DatabaseFile`. */
export interface ReplayedDatabase extends RestoredDatabase {
  applyDelta(groups: readonly DeltaGroup[]): void;
  applyPart(pages: readonly Page[]): void;
  applyParts(): void;
  dropParts(): void;
}

/** The log entry that completes one or more transactions. */
export interface ReplayedCommit {
  readonly name: string;
  readonly index: Index;
  readonly timeMs: number;
  /** Undefined if a C server or a release before 0.6.0 wrote the entry. */
  readonly transactionCount: number | undefined;
  /** The `open` command just before the entry. See `decodeReuseNote`. */
  readonly reuseNote: Buffer | undefined;
  /** See `isAnnotatedCommand`. */
  readonly isWatched: boolean;
  /** Whether it drops the database. A drop always has an entry of its own, with a whole page. */
  readonly isDrop: boolean;
}

/** The destination of a restore. */
export interface Databases {
  /** If set, only the database of this name is stored. The pages of the others are discarded. */
  readonly only?: string | undefined;
  /** The databases that are stored in spite of `only`. */
  readonly also?: ReadonlySet<string> | undefined;
  /** Set if `observe` needs the commits of the databases that are not stored. */
  readonly observesAll?: boolean;
  readonly space?: RestoreSpace | undefined;
  /** Returns the database with this name (decoded as Latin-1), creating it if necessary. */
  open(name: string): ReplayedDatabase;
  /** Called instead of `open` for a database that is not stored, if its pages are not even read. */
  skip?(name: string, exists: boolean): void;
  /** Runs `apply`, and may keep a file open until it returns. */
  batch(apply: () => void): void;
  /** If present, this must call `apply`, and can inspect the database before and after that. */
  observe?(commit: ReplayedCommit, apply: () => void): void;
  /** Discards all databases, so that the restore can start over. */
  clear(): void;
  /** Reads all databases back and returns their digests. */
  digests(): Promise<DatabaseDigest[]>;
}

/** Returns true if a destination stores the pages of a database. */
export function stores({ also, only }: Pick<Databases, 'also' | 'only'>, name: string): boolean {
  return only === undefined || name === only || also?.has(name) === true;
}

/** Replays the log of one timeline into the databases, up to a point in time. */
export class Replay {
  /** The index of the last applied entry. */
  index: Index;
  /** The timestamp of the last applied transaction. */
  timeMs: number | undefined;
  /** Whether the replay has stopped because the next entry is past the target time. */
  isAtTarget = false;
  /** Whether the databases include a transaction from the millisecond before the target time. */
  isInLastMillisecond = false;
  readonly #databases: Databases;
  readonly #plan: RestorePlan;
  /**
   * The running hash of the entries up to `index` (see chain.ts). Undefined at the start of the log
   * and in archive format 1.
   */
  #chain: Chain | undefined;
  #term = 0 as Term;
  /** The databases that have an incomplete multi-part transaction. */
  readonly #unfinished = new Set<ReplayedDatabase>();

  /** The last `open` command. */
  #note: Entry | undefined;

  /** @param start the snapshot that has already been restored into the databases */
  constructor(
    databases: Databases,
    plan: RestorePlan,
    start: { index: Index; timeMs: number; chain: Chain | undefined } | undefined,
  ) {
    this.#databases = databases;
    this.#plan = plan;
    this.index = start?.index ?? (0 as Index);
    if (start !== undefined) this.#reach(start.index, start.timeMs);
    this.#chain = start?.chain;
  }

  /**
   * Applies a piece's entries up to index `last`. The piece must contain the next entry, and may
   * contain earlier ones.
   * @throws Failure if the piece belongs to a different history
   */
  async apply({ chain, entries }: Run, last: Index): Promise<void> {
    const first = entries[0]?.index ?? 0;
    const [from, to] = [this.index + 1 - first, last + 1 - first];
    const wanted = entries.slice(from, to);
    if (chain !== undefined) {
      const before = await chainAfter(chain.before, entries.slice(0, from));
      if (before !== (this.#chain ?? before)) throw mixture(this.index + 1);
      const isWhole = to >= entries.length;
      this.#chain = isWhole ? chain.after : await chainAfter(before, wanted);
    } else this.#chain = undefined;
    this.#databases.batch(() => this.#applyAll(wanted));
  }

  /** Whether the destination can do without the pieces that hold only other databases. */
  get isSelective(): boolean {
    return this.#databases.only !== undefined && this.#databases.observesAll !== true;
  }

  /** Returns true if a piece has no stored database, and ends before `last` and the target time. */
  canSkip(piece: PieceSummary, last: Index): boolean {
    const { beforeMs = Number.POSITIVE_INFINITY } = this.#plan;
    if (piece.last > last || (piece.times?.[1] ?? 0) + 1 >= beforeMs) return false;
    return !piece.databases.some(([name]) => stores(this.#databases, name));
  }

  /**
   * Has the effect of `apply` for a piece that begins with the next entry, and that `canSkip`.
   * @throws Failure if the piece belongs to a different history
   */
  skip({ chain, databases, first, last, terms, times }: PieceSummary): void {
    const [before, after] = chain?.map((text) => BigInt(`0x${text}`)) ?? [];
    const isForeign = before !== undefined && before !== (this.#chain ?? before);
    if (isForeign || terms[0] < this.#term) throw mixture(first);
    if (terms[1] !== this.#term) this.#dropParts();
    for (const [name, exists] of databases)
      if (exists !== null) this.#databases.skip?.(name, exists);
    this.#chain = after;
    this.#term = terms[1];
    this.index = last;
    this.timeMs = times?.[0] ?? this.timeMs;
  }

  #applyAll(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.term < this.#term) throw mixture(entry.index);
      if (entry.term !== this.#term) this.#dropParts();
      this.#applyOne(entry);
      if (this.isAtTarget) return;
      this.index = entry.index;
      this.#term = entry.term;
    }
  }

  #applyOne(entry: Entry): void {
    if (entry.type !== 'command') return;
    const command = this.#decode(entry.data);
    switch (command.kind) {
      case 'open':
        this.#note = entry;
        return;
      case 'checkpoint':
        return;
      case 'undo': {
        // An erased transaction still marks a time, so that every restore ends where it did before.
        const timeMs = stubIn(entry)?.timeMs;
        if (timeMs !== undefined && !this.#stopsAt(entry, timeMs)) this.#reach(entry.index, timeMs);
        return;
      }
      case 'delta':
      case 'frames':
      case 'part': {
        const timeMs = Number(command.time);
        // It is safe to stop in the middle of a multi-part transaction, because its remaining parts
        // are also past the target time.
        if (this.#stopsAt(entry, timeMs)) return;
        this.#applyObserved(command, entry, timeMs);
        this.#reach(entry.index, timeMs);
        return;
      }
      default:
        unreachable(command);
    }
  }

  /** Leaves out the pages of a delta that nobody stores. Most entries are deltas. */
  #decode(data: Buffer): Command {
    const name = isDeltaCommand(data) ? databaseOf(data) : undefined;
    if (name === undefined || stores(this.#databases, name)) return decodeCommand(data);
    return { kind: 'delta', name, time: BigInt(timeOf(data) ?? 0), groups: [] };
  }

  /** Ends the replay if a transaction is past the target time. */
  #stopsAt({ index }: Entry, timeMs: number): boolean {
    const { beforeMs = Number.POSITIVE_INFINITY, epoch } = this.#plan;
    this.isAtTarget = timeMs >= beforeMs && index >= epoch.first;
    return this.isAtTarget;
  }

  #applyObserved(
    command: CommandOf<'delta'> | CommandOf<'frames'> | CommandOf<'part'>,
    { data, index, term }: Entry,
    timeMs: number,
  ): void {
    const apply = (): void =>
      command.kind === 'delta' ? this.#applyDelta(command, index) : this.#applyPages(command);
    const note = this.#note;
    const commit = {
      name: command.name,
      index,
      timeMs,
      transactionCount: transactionCountOf(data),
      isDrop: command.kind === 'frames' && isDeletion(command.pages),
      isWatched: isAnnotatedCommand(data),
      reuseNote: note?.index === index - 1 && note.term === term ? note.data : undefined,
    };
    if (this.#databases.observe === undefined || (command.kind === 'part' && !command.last))
      apply();
    else this.#databases.observe(commit, apply);
  }

  #reach(index: Index, timeMs: number): void {
    const { beforeMs, epoch } = this.#plan;
    this.timeMs = timeMs;
    if (index >= epoch.first && timeMs + 1 === beforeMs) this.isInLastMillisecond = true;
  }

  #applyDelta({ groups, name }: CommandOf<'delta'>, index: Index): void {
    try {
      this.#databases.open(name).applyDelta(groups);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      const next =
        this.timeMs === undefined ? '' : `: restore --at ${textOf(this.timeMs + 1)} or earlier`;
      throw new Failure(
        `entry ${index} in the archive cannot be applied to the database "${textOfName(name)}" (${error.message})${next}`,
      );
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

  /** Discards incomplete transactions, which a new leader never completes. */
  #dropParts(): void {
    for (const database of this.#unfinished) database.dropParts();
    this.#unfinished.clear();
  }
}

function mixture(index: number): Failure {
  return new Failure(
    `the archive mixes two histories from entry ${index} on: choose an earlier time`,
  );
}
