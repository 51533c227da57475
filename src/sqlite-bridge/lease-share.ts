import { ClientError, type Connection, type Deadline } from '../../packages/client/src/internal.ts';
import { askAboutLease, LeasesUnknown } from '../admin/leases.ts';
import { errorTable } from '../base/errors.ts';
import { nameOfText } from '../protocol/kinds.ts';
import type { ResponseOf } from '../protocol/responses.ts';
import { LeaseBoard } from './lease-board.ts';

/** The server keeps a snapshot for as long as the extension may reuse it, so that time is limited. */
const trustMs = 60_000;

/** Permission for the extension to start transactions on its snapshot without asking. */
export interface Trust {
  readonly path: string;
  readonly slot: number;
  /** The permission ends when the board's stamp differs from this. */
  readonly stamp: bigint;
  readonly durationMs: number;
}

type Pinned = ResponseOf<'pinned'>;

/** One SQLite connection's part in the lease on its database. See docs/design/exclusive-leases.md. */
export class LeaseShare {
  readonly #database: string;
  /** True for the holder's own program, which never writes outside its lease. */
  readonly #isHolder: boolean;
  #board: LeaseBoard | undefined;
  #slot: number | undefined;
  /** The stamp under which the current snapshot is the newest version, if that is known. */
  #currentAt: bigint | undefined;
  #granted: { readonly stamp: bigint; readonly untilMs: number } | undefined;
  #transaction = 0n;

  /** @param board the board of this process's own lease, if it has one */
  constructor(database: string, board?: LeaseBoard) {
    this.#database = database;
    this.#isHolder = board !== undefined;
    this.#board = board;
    this.#slot = board?.takeSlot();
  }

  /** Prepares a connection that has just opened the database. */
  async join(connection: Connection, deadline: Deadline): Promise<void> {
    if (this.#board !== undefined) await this.#sendJoin(connection, deadline);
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
    const stamp = this.#slot === undefined ? undefined : this.#board?.stamp;
    const pinned = await ask();
    // A commit that the snapshot lacks must change the stamp. One that was in flight has done so too early.
    if (stamp?.isQuiet === true || pinned.isIdle === 1) this.#currentAt = stamp?.value;
    return pinned;
  }

  /** Sends the last part of a commit, on a connection that has the write lock. */
  async commit(ask: () => Promise<Pinned>): Promise<Pinned> {
    this.#currentAt = undefined;
    const stamp = this.#board?.beginCommit();
    const pinned = await ask();
    if (stamp !== undefined) this.#board?.finishCommit(stamp);
    this.#currentAt = stamp;
    return pinned;
  }

  get offersTrust(): boolean {
    return this.#slot !== undefined && this.#currentAt !== undefined && !!this.#board?.isShared;
  }

  /** Called during a transaction. The extension then no longer reports the end of a transaction. */
  grantTrust(): Trust | undefined {
    const [board, slot, stamp] = [this.#board, this.#slot, this.#currentAt];
    if (board === undefined || slot === undefined || stamp === undefined) return undefined;
    board.markInTransaction(slot);
    this.#granted = { stamp, untilMs: performance.now() + trustMs };
    return { path: board.path, slot, stamp, durationMs: trustMs };
  }

  /**
   * Tells what a trusted extension has done since the previous call: `abandoned` its snapshot for good,
   * or `moved on` from the transaction that it was in.
   */
  activity(): 'abandoned' | 'moved on' | undefined {
    const [board, slot, granted] = [this.#board, this.#slot, this.#granted];
    if (board === undefined || slot === undefined || granted === undefined) return undefined;
    // The extension marks its slot before it checks the trust, so the order here must be the reverse.
    const hasEnded = performance.now() > granted.untilMs || board.stamp.value !== granted.stamp;
    const previous = this.#transaction;
    this.#transaction = board.transactionIn(slot);
    if (this.#transaction === 0n) return hasEnded ? 'abandoned' : 'moved on';
    return this.#transaction === previous ? undefined : 'moved on';
  }

  /** Called when the snapshot is given up. */
  end(): void {
    this.#currentAt = undefined;
    this.#granted = undefined;
  }

  close(): void {
    if (this.#slot !== undefined) this.#board?.freeSlot(this.#slot);
    this.#slot = undefined;
    if (!this.#isHolder) this.#board?.close();
  }

  /** Switches to the current lease if its holder is on this machine. Returns false if nothing has changed. */
  async #follow(connection: Connection, deadline: Deadline): Promise<boolean> {
    const question = { kind: 'leaseOf', format: 0n, filename: nameOfText(this.#database) } as const;
    const { id } = await askAboutLease(connection, question, deadline).catch((error) => {
      if (error instanceof LeasesUnknown) return { id: '' };
      throw error;
    });
    if (id === (this.#board?.id ?? '')) return false;
    const board = LeaseBoard.find(id, this.#database);
    if (board === undefined && id !== '') return false;
    this.#board?.close();
    this.#board = board;
    await this.#sendJoin(connection, deadline);
    return true;
  }

  async #sendJoin(connection: Connection, deadline: Deadline): Promise<void> {
    const request = { kind: 'joinLease', database: 0n, id: this.#board?.id ?? '' } as const;
    // The connection must not stay in a lease whose board this client does not update.
    await connection.ask(request, 'empty', deadline).catch((error) => {
      connection.giveUp('it has not joined the lease');
      throw error;
    });
  }
}
