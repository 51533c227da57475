import { askAboutLease, LeasesUnknown } from '../admin/leases.ts';
import { errorTable } from '../base/errors.ts';
import { nameOfText } from '../protocol/kinds.ts';
import type { ResponseOf } from '../protocol/responses.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import type { Deadline } from '../wire/deadline.ts';
import { LeaseMemory } from './lease-memory.ts';

/** The server keeps a snapshot for as long as the extension may reuse it, so that time is limited. */
const delegationMs = 60_000;

/**
 * Permission for the extension to start transactions on its snapshot without asking, like a read
 * delegation in NFS.
 */
export interface Delegation {
  readonly path: string;
  readonly slot: number;
  /** The permission ends when the shared generation differs from this. */
  readonly generation: bigint;
  readonly durationMs: number;
}

type Pinned = ResponseOf<'pinned'>;

/** One SQLite connection's part in the lease on its database. See docs/design/exclusive-leases.md. */
export class LeaseShare {
  readonly #database: string;
  /** True for the holder's own program, which never writes outside its lease. */
  readonly #isHolder: boolean;
  #memory: LeaseMemory | undefined;
  #slot: number | undefined;
  /** The generation under which the current snapshot is the newest version, if that is known. */
  #currentAt: bigint | undefined;
  #granted: { readonly generation: bigint; readonly untilMs: number } | undefined;
  #transaction = 0n;

  /** @param memory the shared memory of this process's own lease, if it has one */
  constructor(database: string, memory?: LeaseMemory) {
    this.#database = database;
    this.#isHolder = memory !== undefined;
    this.#memory = memory;
    this.#slot = memory?.takeSlot();
  }

  /** Prepares a connection that has just opened the database. */
  async join(connection: Connection, deadline: Deadline): Promise<void> {
    if (this.#memory !== undefined) await this.#sendJoin(connection, deadline);
  }

  /** Asks for the write lock. If a lease is in the way, tries to share it, and asks again. */
  async lock<Result>(
    connection: Connection,
    deadline: Deadline,
    ask: () => Promise<Result>,
  ): Promise<Result> {
    try {
      return await ask();
    } catch (error) {
      const isRefused = error instanceof ClientError && error.wire === errorTable.leased.wire;
      if (this.#isHolder || !isRefused || !(await this.#follow(connection, deadline))) throw error;
      return ask();
    }
  }

  /** Takes a snapshot. */
  async pin(ask: () => Promise<Pinned>): Promise<Pinned> {
    this.end();
    const generation = this.#slot === undefined ? undefined : this.#memory?.generation;
    const pinned = await ask();
    // The snapshot stays current until the generation changes, unless a commit was already in flight.
    // Such a commit has changed the generation, but may be missing from the snapshot.
    if (generation?.isIdle === true || pinned.isIdle === 1) this.#currentAt = generation?.value;
    return pinned;
  }

  /** Sends the last part of a commit, on a connection that has the write lock. */
  async commit(ask: () => Promise<Pinned>): Promise<Pinned> {
    this.#currentAt = undefined;
    const generation = this.#memory?.beginCommit();
    const pinned = await ask();
    if (generation !== undefined) this.#memory?.finishCommit(generation);
    this.#currentAt = generation;
    return pinned;
  }

  get offersDelegation(): boolean {
    return this.#slot !== undefined && this.#currentAt !== undefined && !!this.#memory?.isShared;
  }

  /** Called during a transaction. The extension then no longer reports the end of a transaction. */
  grantDelegation(): Delegation | undefined {
    const [memory, slot, generation] = [this.#memory, this.#slot, this.#currentAt];
    if (memory === undefined || slot === undefined || generation === undefined) return undefined;
    memory.markInTransaction(slot);
    this.#granted = { generation, untilMs: performance.now() + delegationMs };
    return { path: memory.path, slot, generation, durationMs: delegationMs };
  }

  /**
   * Returns what the extension has done under its delegation since the previous call: `abandoned` its
   * snapshot for good, or `moved on` from the transaction that it was in.
   */
  activity(): 'abandoned' | 'moved on' | undefined {
    const [memory, slot, granted] = [this.#memory, this.#slot, this.#granted];
    if (memory === undefined || slot === undefined || granted === undefined) return undefined;
    // The extension marks its slot before it checks the delegation, so the order here must be the reverse.
    const hasEnded =
      performance.now() > granted.untilMs || memory.generation.value !== granted.generation;
    const previous = this.#transaction;
    this.#transaction = memory.transactionIn(slot);
    if (this.#transaction === 0n) return hasEnded ? 'abandoned' : 'moved on';
    return this.#transaction === previous ? undefined : 'moved on';
  }

  /** Called when the snapshot is given up. */
  end(): void {
    this.#currentAt = undefined;
    this.#granted = undefined;
  }

  close(): void {
    if (this.#slot !== undefined) this.#memory?.freeSlot(this.#slot);
    this.#slot = undefined;
    if (!this.#isHolder) this.#memory?.close();
  }

  /** Switches to the current lease if its holder is on this machine. Returns false if nothing has changed. */
  async #follow(connection: Connection, deadline: Deadline): Promise<boolean> {
    const question = { kind: 'leaseOf', format: 0n, filename: nameOfText(this.#database) } as const;
    const { id } = await askAboutLease(connection, question, deadline).catch((error) => {
      if (error instanceof LeasesUnknown) return { id: '' };
      throw error;
    });
    if (id === (this.#memory?.id ?? '')) return false;
    const memory = LeaseMemory.find(id, this.#database);
    if (memory === undefined && id !== '') return false;
    this.#memory?.close();
    this.#memory = memory;
    await this.#sendJoin(connection, deadline);
    return true;
  }

  async #sendJoin(connection: Connection, deadline: Deadline): Promise<void> {
    const request = { kind: 'joinLease', database: 0n, id: this.#memory?.id ?? '' } as const;
    // The connection must not stay in a lease whose shared memory this client does not update.
    await connection.ask(request, 'empty', deadline).catch((error) => {
      connection.giveUp('it has not joined the lease');
      throw error;
    });
  }
}
