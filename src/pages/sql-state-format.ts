import { partPlaceOf } from '../protocol/commands.ts';
import { headOf } from '../protocol/snapshot-content.ts';
import type { SnapshotGate, StateFormat } from '../raft/state-format.ts';
import type { Entry, Term } from '../raft/types.ts';

/** The log entries and snapshots of the databases, for Raft. C servers and older releases cannot read parts of transactions. */
export const sqlStateFormat: StateFormat = {
  emptySnapshot: headOf(0),
  isExtension: isPart,
  createGate: () => new UnfinishedTransactions(),
};

/** Whether the entry has a part of a transaction. */
export function isPart({ data, type }: Entry): boolean {
  return type === 'command' && partPlaceOf(data) !== undefined;
}

/**
 * The transactions of which the state machine has some parts, but not the last one. A snapshot cannot hold half a transaction, so it
 * waits until there is none: the log has all parts as long as they are needed.
 */
class UnfinishedTransactions implements SnapshotGate {
  /** The names of their databases. A database has one at a time. */
  readonly #databases = new Set<string>();
  #term = 0 as Term;

  get isOpen(): boolean {
    return this.#databases.size === 0;
  }

  applied({ data, term, type }: Entry): void {
    // The next leader does not complete the transactions of the last one. The state machine drops them at the same entry.
    if (term !== this.#term) this.#databases.clear();
    this.#term = term;
    const part = type === 'command' ? partPlaceOf(data) : undefined;
    if (part === undefined) return;
    if (part.last) this.#databases.delete(part.name);
    else this.#databases.add(part.name);
  }

  restored(): void {
    this.#databases.clear();
  }
}
