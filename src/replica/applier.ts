import { WireError } from '../base/errors.ts';
import type { Index, Term } from '../base/ids.ts';
import type { EntryName } from '../protocol/log.ts';
import { fingerprintStep } from '../protocol/report.ts';
import type { Applied } from '../raft/events.ts';
import type { Catalog } from './catalog.ts';
import type { CommitStream } from './commit-stream.ts';
import { OwnEntries, type OwnEntriesDependencies } from './own-entries.ts';
import { type Completed, RemoteEntries } from './remote-entries.ts';
import type { Replica } from './replica.ts';

/** The dependencies of `Applier`. */
export interface ApplierDependencies extends Omit<OwnEntriesDependencies, 'onCompleted'> {
  readonly catalog: Catalog;
  readonly commits: CommitStream;
  /** Called when an entry cannot be applied. The rest of its batch is left out. */
  readonly onBadEntry: (reason: string) => void;
}

/** Applies committed entries in their order, and tells each commit to the stream. */
export class Applier {
  readonly own: OwnEntries;
  readonly #deps: ApplierDependencies;
  readonly #remote: RemoteEntries;
  /** The databases that the present batch has changed. */
  #touched = new Set<Replica>();
  #index = 0 as Index;
  #term = 0 as Term;

  constructor(deps: ApplierDependencies) {
    this.#deps = deps;
    const { catalog, commits, trace } = deps;
    const onCompleted: Completed = (replica, index, time) => {
      const { database } = replica;
      replica.changedIndex = index;
      replica.lastWriteMs = time || replica.lastWriteMs;
      this.#touched.add(replica);
      commits.committed({ database, index, time, version: database.committed });
    };
    this.own = new OwnEntries({ ...deps, onCompleted });
    this.#remote = new RemoteEntries({ catalog, commits, onCompleted, trace });
  }

  /** The index of the last applied entry. */
  get index(): Index {
    return this.#index;
  }

  get newestEntry(): EntryName {
    return { index: this.#index, term: this.#term };
  }

  /** A snapshot that ends with this entry has replaced the databases. */
  skipTo({ index, term }: EntryName): void {
    this.#index = index;
    this.#term = term;
  }

  /** Returns the databases that have changed. */
  apply(entries: readonly Applied[]): ReadonlySet<Replica> {
    const touched = new Set<Replica>();
    this.#touched = touched;
    // Apply all entries before any waiter is resumed: a waiter may execute SQL and propose at once.
    for (const applied of entries) {
      try {
        this.#applyOne(applied);
      } catch (error) {
        if (!(error instanceof WireError)) throw error;
        const { index } = applied.entry;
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

  /** See `StateMachine.untilCapacity`. */
  untilCapacity(): Promise<void> | undefined {
    return this.#remote.untilCapacity();
  }

  #applyOne(applied: Applied): void {
    const { entry, ticket } = applied;
    // The leader of the term before cannot complete its transactions any more. All servers see this at the same entry.
    if (entry.term !== this.#term) this.#deps.catalog.dropParts();
    if (entry.type === 'command') {
      if (ticket === undefined) this.#remote.take(applied);
      else {
        this.#remote.finish();
        this.own.take(ticket, entry);
      }
    }
    this.skipTo(entry);
    if (entry.index % fingerprintStep === 0) {
      this.#remote.finish();
      this.#deps.commits.reached(entry.index);
    }
  }
}
