import { unreachable } from '../base/assert.ts';
import { Failure } from '../base/errors.ts';
import type { Index, Term } from '../base/ids.ts';
import { type CommandOf, decodeCommand, type Page } from '../protocol/commands.ts';
import type { Entry } from '../protocol/log.ts';
import type { RestoredDatabase } from '../replica/snapshot-reader.ts';
import { type Chain, chainAfter } from './chain.ts';
import type { Run } from './log-run.ts';
import type { DatabaseDigest } from './page-digests.ts';
import type { RestorePlan } from './restore-plan.ts';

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
  /** Reads all databases back. */
  digests(): Promise<DatabaseDigest[]>;
}

/** Applies the log of one timeline to the databases, up to a moment. */
export class Replay {
  /** The last entry that was applied. */
  index: Index;
  /** The time of the newest transaction. */
  timeMs: number | undefined;
  /** The next entry is too late. */
  isAtMoment = false;
  readonly #databases: Databases;
  readonly #plan: RestorePlan;
  /** The chain up to `index`. Undefined: at the beginning of the log, and in format 1. */
  #chain: Chain | undefined;
  #term = 0 as Term;
  /** Databases of which a transaction is not complete. */
  readonly #unfinished = new Set<ReplayedDatabase>();

  /** @param start the snapshot that the databases have */
  constructor(
    databases: Databases,
    plan: RestorePlan,
    start: { index: Index; timeMs: number; chain: Chain | undefined } | undefined,
  ) {
    this.#databases = databases;
    this.#plan = plan;
    this.index = start?.index ?? (0 as Index);
    this.timeMs = start?.timeMs;
    this.#chain = start?.chain;
  }

  /**
   * Applies the entries of a piece up to `last`. The piece must have the next entry, and may have earlier ones.
   * @throws Failure when the piece belongs to another history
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
    for (const entry of wanted) {
      if (entry.term < this.#term) throw mixture(entry.index);
      if (entry.term !== this.#term) this.#dropParts();
      this.#applyOne(entry);
      if (this.isAtMoment) return;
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
        const { beforeMs = Number.POSITIVE_INFINITY, stretch } = this.#plan;
        const timeMs = Number(command.time);
        // The time of a later part is later, too.
        if (timeMs >= beforeMs && entry.index >= stretch.first) this.isAtMoment = true;
        else {
          this.#applyPages(command);
          this.timeMs = timeMs;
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
}

function mixture(index: number): Failure {
  return new Failure(
    `the archive mixes two histories from entry ${index} on: choose an earlier moment`,
  );
}
