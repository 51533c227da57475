import { WireError } from '../base/errors.ts';
import type { Index, Term } from '../base/ids.ts';
import type { EntryName } from '../protocol/log.ts';
import { WrongBaseError } from '../protocol/page-delta.ts';
import { dataFingerprintStep } from '../protocol/report.ts';
import type { Applied } from '../raft/events.ts';
import { LostPageError } from '../vfs/backing/page-source.ts';
import type { Catalog } from './catalog.ts';
import type { CommitStream } from './commit-stream.ts';
import { OwnEntries, type OwnEntriesDependencies } from './own-entries.ts';
import { type Completed, RemoteEntries } from './remote-entries.ts';
import type { Replica } from './replica.ts';

/** At startup, one batch can be the whole log, and only its first reads show whether the disk is slow. */
export const readAheadEntries = 64;

export interface ApplierDependencies extends Omit<OwnEntriesDependencies, 'onCompleted'> {
  readonly catalog: Catalog;
  readonly commits: CommitStream;
  /** Called when an entry cannot be applied. The rest of its batch is skipped. */
  readonly onBadEntry: (reason: string) => void;
}

/**
 * Applies committed entries in log order, and reports each committed transaction to the subscribers
 * of `CommitStream`.
 */
export class Applier {
  readonly own: OwnEntries;
  /** The index of a delta that does not match this server's pages. */
  mismatchIndex: Index | undefined;
  readonly #deps: ApplierDependencies;
  readonly #remote: RemoteEntries;
  /** The databases changed by the current batch. */
  #touched = new Set<Replica>();
  #index = 0 as Index;
  #term = 0 as Term;

  constructor(deps: ApplierDependencies) {
    this.#deps = deps;
    const { catalog, commits, deltaCodec, store, trace } = deps;
    const onCompleted: Completed = (replica, index, time) => {
      const { database } = replica;
      replica.changedIndex = index;
      if (replica.replicated) replica.sinceIndex ||= index;
      replica.lastWriteMs = time || replica.lastWriteMs;
      this.#touched.add(replica);
      commits.committed({ database, index, time, version: database.committed });
    };
    this.own = new OwnEntries({ ...deps, onCompleted });
    this.#remote = new RemoteEntries({ catalog, commits, deltaCodec, onCompleted, store, trace });
  }

  /** The index of the last applied entry. */
  get index(): Index {
    return this.#index;
  }

  get newestEntry(): EntryName {
    return { index: this.#index, term: this.#term };
  }

  /**
   * Advances the applied position after the databases have been replaced by a snapshot that ends at
   * this entry.
   */
  skipTo({ index, term }: EntryName): void {
    this.#index = index;
    this.#term = term;
  }

  /** Applies a batch of entries, and returns the databases that changed. */
  apply(entries: readonly Applied[]): ReadonlySet<Replica> {
    const touched = new Set<Replica>();
    this.#touched = touched;
    // Apply all entries before resuming any client that is waiting for a commit, because a resumed
    // client may immediately run more SQL and propose a new transaction.
    for (const [at, applied] of entries.entries()) {
      if (at % readAheadEntries === 0) {
        this.#remote.readAhead(entries.slice(at, at + readAheadEntries));
      }
      try {
        this.#applyOne(applied);
      } catch (error) {
        if (!(error instanceof WireError || error instanceof LostPageError)) throw error;
        const { index } = applied.entry;
        if (error instanceof WrongBaseError) this.mismatchIndex = index;
        this.#deps.onBadEntry(`log entry ${index} cannot be applied: ${error.message}`);
        break;
      }
    }
    this.#remote.finish();
    for (const replica of touched) {
      replica.wakeCommitted();
      this.#deps.catalog.disposeOf(replica);
    }
    return touched;
  }

  /**
   * Provides backpressure while a large transaction is being spilled to disk. Returns a promise to
   * await before applying more entries, or undefined if there is no need to wait.
   */
  untilCapacity(): Promise<void> | undefined {
    return this.#remote.untilCapacity();
  }

  #applyOne(applied: Applied): void {
    const { entry, ticket } = applied;
    // A new term has begun, so the previous leader can no longer complete a transaction that it
    // split across several entries. Every server discards such transactions at this same entry.
    if (entry.term !== this.#term) {
      this.#deps.catalog.dropParts();
      this.#deps.commits.termEnded(this.newestEntry);
    }
    if (entry.type === 'command') {
      if (ticket === undefined) this.#remote.take(applied);
      else {
        this.#remote.finish();
        this.own.take(ticket, entry);
      }
    }
    this.skipTo(entry);
    if (entry.index % dataFingerprintStep === 0) {
      this.#remote.finish();
      this.#deps.commits.reached(entry.index);
    }
  }
}
