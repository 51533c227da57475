import type { Deadline } from '../wire/deadline.ts';
import { Waiters } from './waiters.ts';

/** How long a pool goes by a refusal, before it tries for more connections again. */
const capMs = 1000;

/** Remembers the databases that have refused a connection, and queues the calls for them. */
export class ConnectionCaps {
  readonly #caps = new Map<string | undefined, { max: number; readonly waiters: Waiters }>();

  /** Returns the number of connections that a database had accepted when it refused one. */
  of(database: string | undefined): number | undefined {
    return this.#caps.get(database)?.max;
  }

  set(database: string | undefined, max: number): void {
    const waiters = this.#caps.get(database)?.waiters;
    this.#caps.set(database, { max, waiters: waiters ?? new Waiters() });
    if (waiters === undefined) setTimeout(() => this.#lift(database), capMs).unref();
  }

  /** Resolves when one of the database's connections is free, or its cap is lifted. */
  async wait(database: string | undefined, deadline: Deadline | undefined): Promise<void> {
    await this.#caps.get(database)?.waiters.wait(deadline);
  }

  wakeOne(database: string | undefined): void {
    this.#caps.get(database)?.waiters.wakeOne();
  }

  clear(): void {
    for (const database of this.#caps.keys()) this.#lift(database);
  }

  #lift(database: string | undefined): void {
    this.#caps.get(database)?.waiters.wakeAll();
    this.#caps.delete(database);
  }
}
