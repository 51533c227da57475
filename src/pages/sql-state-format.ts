import { partPlaceOf } from '../protocol/commands.ts';
import type { Entry, Term } from '../raft/types.ts';

/**
 * The transactions of which the state machine has some parts, but not the last one. A snapshot cannot hold half a transaction, so it
 * waits until there is none: the log has all parts as long as they are needed.
 */
export class UnfinishedTransactions {
  /** The names of their databases. A database has one at a time. */
  readonly #databases = new Set<string>();
  #term = 0 as Term;

  get any(): boolean {
    return this.#databases.size > 0;
  }

  /** The state machine gets this entry. */
  applied({ data, term, type }: Entry): void {
    // The next leader does not complete the transactions of the last one. The state machine drops them at the same entry.
    if (term !== this.#term) this.#databases.clear();
    this.#term = term;
    const part = type === 'command' ? partPlaceOf(data) : undefined;
    if (part === undefined) return;
    if (part.last) this.#databases.delete(part.name);
    else this.#databases.add(part.name);
  }

  /** The state machine gets a snapshot. */
  clear(): void {
    this.#databases.clear();
  }
}
