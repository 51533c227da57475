import type { ThreadStore } from '../../vfs/versions/database-view.ts';
import type { Engine } from '../engine.ts';
import type { Assignment } from './messages.ts';
import type { ThreadConnection } from './thread-connection.ts';
import type { WarmConnections } from './warm-connections.ts';

/**
 * A connection and the pages that it has written, on an SQL thread. A lane lasts for one job, for a
 * transaction, or for a session with C extensions. A thread can hold several idle ones.
 */
export class Lane {
  readonly store: ThreadStore;
  /** The connection, while it has an explicit transaction open. */
  transaction: ThreadConnection | undefined;
  readonly #engine: Engine;
  readonly #connections: WarmConnections;
  /** See `Assignment.keepsConnection`. */
  #kept: ThreadConnection | undefined;

  constructor(engine: Engine, connections: WarmConnections, store: ThreadStore) {
    this.#engine = engine;
    this.#connections = connections;
    this.store = store;
  }

  get keepsConnection(): boolean {
    return this.#kept !== undefined;
  }

  /** Returns a connection for a job. Without a snapshot of its own, it shows the job's version. */
  connect(assignment: Assignment): ThreadConnection {
    const { job, keepsConnection, version } = assignment;
    const used = this.transaction ?? this.#kept;
    if (used === undefined) {
      const taken = this.#connections.take(assignment, this.store);
      if (keepsConnection) this.#kept = taken;
      return taken;
    }
    if (used !== this.transaction || used.connection.version === undefined) used.show(version);
    // A temporary table may hide a table that the compiled statements refer to.
    if (job.session.connection?.temporary.length) used.forget();
    return used;
  }

  /** Discards a connection's transaction and writes, and frees it for the next job. */
  release(used: ThreadConnection): void {
    this.transaction = undefined;
    if (used !== this.#kept) this.#connections.giveBack(used);
    else if (!this.#engine.broken) {
      used.reset();
      // There may be thousands of such lanes, so they keep no spare memory.
      this.store.memory.frames.dropSpares();
    }
  }

  rollBack(): void {
    if (this.transaction !== undefined) this.release(this.transaction);
  }

  closeConnection(): void {
    this.#kept?.close();
    this.#kept = undefined;
  }
}
