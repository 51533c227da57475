// An erasure rewrites the archive. Encrypting each database and deleting its key would also erase it,
// but would not help existing archives, and the keys would need an erasable backup of their own.

import type { Index } from '../../base/ids.ts';
import { databaseOf } from '../../protocol/commands.ts';
import { chainAfter, emptyChain } from './chain.ts';
import type { Run } from './log-run.ts';
import type { ErasureName, TimelineName } from './names.ts';
import type { ServerDigests } from './page-digests.ts';
import type { PieceSummary } from './piece-summary.ts';
import { stubFor } from './stub.ts';

/** The part of one timeline in which a name belongs to one database. */
export interface ArchivedLifetime {
  /** Decoded as Latin-1. */
  readonly name: string;
  /** The entry after the previous drop of the name. A large first transaction begins before `seen`. */
  readonly from: Index;
  /** The first entry or snapshot that shows the database. */
  readonly seen: Index;
  readonly seenMs: number;
  /** Whether `seen` is the entry that created it. */
  readonly isCreated: boolean;
  /** Its drop, or else the first index that is known to lack it, or that the timeline lacks. */
  readonly until: Index;
  /** Undefined if the database outlasts the timeline. */
  readonly untilMs?: number | undefined;
  /** The renames to and from this name, which the log no longer shows once it is erased. */
  renames?: readonly Rename[];
}

/** A rename that has been inferred from the log. The names are decoded as Latin-1. */
export interface Rename {
  readonly from: string;
  readonly to: string;
  /** The commit that created the database under its new name. */
  readonly index: Index;
}

/** The JSON contents of an object under `erased/`. */
export interface Erasure {
  readonly acceptedMs: number;
  /** The erased lifetimes. The archive format fixes this key, and those of each lifetime. */
  readonly tenures: readonly ArchivedLifetime[];
  /** The unpublished timelines that may hold these databases, and are removed whole. */
  readonly abandoned: readonly TimelineName[];
}

/** An erasure, with what a listing shows of it. */
export type StoredErasure = Erasure & ErasureName;

/**
 * Hides erased databases in the objects of a timeline. Every reader looks through it, so an erasure
 * takes effect before any object has changed. A drop stays visible, because it holds no data, and
 * guards the next database of that name.
 */
export class ErasureFilter {
  readonly lifetimes: readonly ArchivedLifetime[];
  readonly #byName = new Map<string, ArchivedLifetime[]>();

  constructor(erasures: readonly Erasure[]) {
    this.lifetimes = erasures.flatMap(({ tenures }) => tenures);
    for (const one of this.lifetimes) this.#byName.set(one.name, [...this.of(one.name), one]);
  }

  of(name: string): readonly ArchivedLifetime[] {
    return this.#byName.get(name) ?? [];
  }

  /** Returns true if the database that had this name at an index is erased. */
  hides(name: string, index: number): boolean {
    return this.of(name).some(({ from, until }) => from <= index && index < until);
  }

  /** Returns true if an object with these indexes may hold something that is erased. */
  touches(first: number, last: number): boolean {
    return this.lifetimes.some(({ from, until }) => from <= last && first < until);
  }

  /** Replaces erased entries with stubs. Returns the same object if there are none. */
  async run(run: Run): Promise<Run> {
    if (!this.touches(run.entries[0]?.index ?? 0, run.entries.at(-1)?.index ?? 0)) return run;
    const entries = [...run.entries];
    let [chain, hashed] = [run.chain?.before ?? emptyChain, 0];
    for (const [at, entry] of run.entries.entries()) {
      const name = entry.type === 'command' ? databaseOf(entry.data) : undefined;
      if (name === undefined || !this.hides(name, entry.index)) continue;
      const before = await chainAfter(chain, run.entries.slice(hashed, at));
      chain = await chainAfter(before, [entry]);
      hashed = at + 1;
      entries[at] = stubFor(entry, before ^ chain);
    }
    return hashed === 0 ? run : { ...run, entries };
  }

  /** Keeps a summary from saying that an erased database exists. */
  summary(piece: PieceSummary): PieceSummary {
    const databases = piece.databases.map(
      ([name, exists]) => [name, this.hides(name, piece.last) ? false : exists] as const,
    );
    return { ...piece, databases };
  }

  /** Leaves out the erased databases. Returns the same object if there are none. */
  digests(all: ServerDigests): ServerDigests {
    const databases = all.databases.filter(({ name }) => !this.hides(name, all.index));
    return databases.length === all.databases.length ? all : { ...all, databases };
  }
}
