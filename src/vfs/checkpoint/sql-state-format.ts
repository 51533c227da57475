import { expandedBytesOf, isDeltaCommand, partPositionOf } from '../../protocol/commands.ts';
import { entryFormats } from '../../protocol/report.ts';
import { headOf } from '../../protocol/snapshot-content.ts';
import type { SnapshotGate, StateFormat } from '../../raft/state-format.ts';
import type { Entry, Term } from '../../raft/types.ts';

/**
 * Tells Raft what it needs to know about the format of the databases' log entries and snapshots.
 */
export const sqlStateFormat: StateFormat = {
  emptySnapshot: headOf(0),
  extensionOf: (entry) => {
    if (isDelta(entry)) return entryFormats.deltas;
    return isPart(entry) ? entryFormats.parts : 0;
  },
  weightOf,
  createGate: () => new UnfinishedTransactions(),
};

/** Returns the size that the entry would have with whole pages. */
export function weightOf({ data, type }: Entry): number {
  return type === 'command' ? expandedBytesOf(data) : data.length;
}

/** Returns whether the entry holds pages that are compressed against their previous contents. */
export function isDelta({ data, type }: Entry): boolean {
  return type === 'command' && isDeltaCommand(data);
}

/** Returns whether the entry holds one part of a multi-part transaction. */
export function isPart({ data, type }: Entry): boolean {
  return type === 'command' && partPositionOf(data) !== undefined;
}

/**
 * Tracks multi-part transactions for which the state machine has received some log entries, but not
 * the last one. A snapshot cannot contain half a transaction, so snapshots are postponed while any
 * such transaction exists. This also keeps all parts in the log for as long as they are needed.
 */
class UnfinishedTransactions implements SnapshotGate {
  /** The databases with an unfinished transaction. Each has at most one at a time. */
  readonly #databases = new Set<string>();
  #term = 0 as Term;

  get isOpen(): boolean {
    return this.#databases.size === 0;
  }

  applied({ data, term, type }: Entry): void {
    // A new leader never completes its predecessor's transactions, so forget them when the term
    // changes. The state machine discards them at the same entry.
    if (term !== this.#term) this.#databases.clear();
    this.#term = term;
    const part = type === 'command' ? partPositionOf(data) : undefined;
    if (part === undefined) return;
    if (part.last) this.#databases.delete(part.name);
    else this.#databases.add(part.name);
  }

  restored(): void {
    this.#databases.clear();
  }
}
