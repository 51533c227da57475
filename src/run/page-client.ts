import { randomBytes } from 'node:crypto';
import { nameOfText } from '../protocol/kinds.ts';
import type { VersionName } from '../protocol/page-access.ts';
import type { ResponseOf } from '../protocol/responses.ts';
import type { WatchedProcess } from '../runtime/native/operating-system.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import { Deadline, eitherOf, pause } from '../wire/deadline.ts';
import { connectToLeader, type ServerList } from '../wire/leader.ts';
import { isDefiniteRefusal, isTransient, OutcomeUnknown, SnapshotLost } from './failures.ts';
import type { LeaseMemory } from './lease-memory.ts';
import { LeaseShare } from './lease-share.ts';

export interface PageClientOptions {
  readonly servers: ServerList;
  readonly database: string;
  /** How long a request keeps trying while the cluster is unreachable. */
  readonly timeoutMs: number;
  /** How long a transaction is kept alive while its program neither reads nor writes pages. */
  readonly maxTransactionMs: number;
  /** Set for the program of a lease's holder. */
  readonly memory?: LeaseMemory | undefined;
  /** Returns true if the leader has responded recently on another connection. */
  readonly isReachable: () => boolean;
}

/** Some of the pages of a commit. See the request `commitPages`. */
export interface CommitPart {
  readonly numbers: readonly number[];
  readonly pages: Uint8Array;
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

/** An open transaction. */
interface Snapshot {
  /** Undefined if the transaction cannot be resumed on another connection. */
  version: VersionName | undefined;
  /** The connection whose server holds the snapshot, and the lock if there is one. */
  connection: Connection | undefined;
  /** Set while the transaction holds the write lock. */
  lock?: { readonly ledger: number } | undefined;
  /** The process that has asked for the write lock. */
  owner?: WatchedProcess | undefined;
  beganAt: number;
  /** When the next heartbeat is due. Infinity once heartbeats have ended. */
  heartbeatAt: number;
}

/** A commit whose pages are being sent. */
interface Upload {
  /** The connection that has received the earlier parts. */
  connection: Connection | undefined;
  pageCount: number;
  attempts: number;
}

const database = 0n;
const retryPauseMs = 20;
const heartbeatMs = 250;
/** A large commit gets this much additional time for each page, which allows for 4 MB/s. */
const commitMsPerPage = 1;
/** A commit that has been cut off this many times fails, in case it is itself the cause. */
const maxCommitAttempts = 10;

/**
 * Runs the transactions of one SQLite connection on the leader, and carries them over to the next
 * leader where possible. Calls must not overlap.
 */
export class PageClient {
  readonly lease: LeaseShare;
  readonly #options: PageClientOptions;
  readonly #writer = randomBytes(8).readBigUInt64LE() | 1n;
  readonly #closing = new AbortController();
  #connection: Connection | undefined;
  #snapshot: Snapshot | undefined;
  #upload: Upload | undefined;
  #sequence = 0;
  /** True if the server still holds the snapshot of a transaction that has ended. */
  #owesRelease = false;

  constructor(options: PageClientOptions) {
    this.#options = options;
    this.lease = new LeaseShare(options.database, options.memory);
  }

  /** How long the open transaction, or else the pending request, has relied on the same leader. */
  get activeMs(): number {
    const snapshot = this.#snapshot;
    const openMs = snapshot === undefined ? 0 : performance.now() - snapshot.beganAt;
    return Math.max(openMs, this.#connection?.silentMs ?? 0);
  }

  /** True if `tidyUp` has something to do. */
  get needsTidying(): boolean {
    return this.#owesRelease || this.#isStranded() || this.#isHeartbeatDue();
  }

  #isHeartbeatDue(): boolean {
    return this.#snapshot?.version !== undefined && performance.now() >= this.#snapshot.heartbeatAt;
  }

  #isStranded(): boolean {
    return this.#snapshot?.version !== undefined && this.#snapshot.connection?.closed === true;
  }

  /** Starts a transaction. */
  begin(): Promise<ResponseOf<'pinned'>> {
    this.#snapshot = undefined;
    this.#upload = undefined;
    this.#owesRelease = false;
    return this.#withRetries(async (connection, deadline) => {
      const pinned = await this.lease.pin(() =>
        connection.ask({ kind: 'pinPages', database }, 'pinned', deadline),
      );
      const beganAt = performance.now();
      const heartbeatAt = beganAt + heartbeatMs;
      this.#snapshot = { version: pinned.version, connection, beganAt, heartbeatAt };
      return pinned;
    });
  }

  read(first: number, count: number): Promise<Uint8Array> {
    return this.#inTransaction(async (connection, deadline) => {
      const request = { kind: 'readPages', database, first, count } as const;
      return (await connection.ask(request, 'page', deadline)).content;
    });
  }

  /** Takes the write lock. Heartbeats keep it for as long as `owner` is running. */
  lock(owner?: WatchedProcess): Promise<void> {
    return this.#inTransaction(async (connection, deadline, snapshot) => {
      const request = { kind: 'lockPages', database, writer: this.#writer } as const;
      snapshot.lock = await this.lease.lock(connection, deadline, () =>
        connection.ask(request, 'granted', deadline),
      );
      snapshot.owner = owner;
    });
  }

  /** Waits for this client's turn to write. See the request `queueForPages`. */
  async queue(waitMs: number, holdMs: number): Promise<void> {
    const request = { kind: 'queueForPages', database, waitMs, holdMs } as const;
    await this.#withRetries(
      (connection, deadline) =>
        this.lease.lock(connection, deadline, () => connection.ask(request, 'empty', deadline)),
      waitMs,
    );
  }

  /** Gives up the write lock, and keeps the snapshot. */
  async unlock(): Promise<void> {
    if (this.#snapshot !== undefined) this.#snapshot.lock = undefined;
    this.#upload = undefined;
    await this.#sendUnlock(1);
  }

  /**
   * Ends a transaction that holds no lock. The server is not told until `tidyUp`, because the next
   * transaction usually begins before that, and replaces the snapshot anyway.
   */
  end(): void {
    this.#snapshot = undefined;
    this.#owesRelease = true;
    this.lease.end();
  }

  /** Catches up with the transactions that the extension starts and ends without saying so. */
  observeDelegation(): void {
    const activity = this.lease.activity();
    if (activity === 'abandoned') this.end();
    else if (activity === 'moved on' && this.#snapshot !== undefined)
      this.#snapshot.beganAt = performance.now();
  }

  /**
   * Sends part of a commit. If the last part is `accepted`, a quorum has the commit. After `resend`,
   * nothing is stored, and the caller must start over with the first part.
   * @throws OutcomeUnknown, or any other error if the commit has not happened and never will
   */
  async commit({ isFirst, isLast, numbers, pages }: CommitPart): Promise<'accepted' | 'resend'> {
    this.#upload ??= { connection: undefined, pageCount: 0, attempts: 0 };
    const upload = this.#upload;
    if (isFirst) {
      if (++upload.attempts > maxCommitAttempts) {
        throw new ClientError(
          'connection',
          `the connection was lost ${maxCommitAttempts} times during a commit`,
        );
      }
      upload.pageCount = 0;
      upload.connection = await this.#inTransaction(async (connection) => connection);
    }
    const { connection } = upload;
    const snapshot = this.#snapshot;
    if (snapshot?.lock === undefined) throw new SnapshotLost();
    if (connection === undefined || connection.closed) return 'resend';
    upload.pageCount += numbers.length;
    const sequence = isLast ? ++this.#sequence : 0;
    const request = { kind: 'commitPages', database, sequence, numbers, pages } as const;
    const deadline = this.#deadline(isLast ? upload.pageCount * commitMsPerPage : 0);
    if (!isLast) return this.#sendPart(connection.ask(request, 'empty', deadline));
    try {
      const pinned = await this.lease.commit(() => connection.ask(request, 'pinned', deadline));
      snapshot.version = pinned.version;
    } catch (error) {
      if (isDefiniteRefusal(error)) throw error;
      this.#disconnect();
      // The old version must not be resumed unless the commit is known to have failed.
      const { version } = snapshot;
      snapshot.version = undefined;
      if (!(await this.#wasStored(snapshot.lock.ledger))) {
        snapshot.version = version;
        return 'resend';
      }
    }
    snapshot.lock = undefined;
    this.#upload = undefined;
    return 'accepted';
  }

  /**
   * Releases the snapshot of a finished transaction, sends the heartbeat of an open one, or resumes
   * it if its connection is lost. Resuming cannot wait for the application, because the database may
   * change in the meantime.
   * @returns `overdue`, once, when the transaction has outlasted `maxTransactionMs`
   */
  async tidyUp(): Promise<'overdue' | undefined> {
    const snapshot = this.#snapshot;
    if (this.#owesRelease) {
      this.#owesRelease = false;
      await this.#sendUnlock(0);
    } else if (this.#isStranded()) {
      if (this.#options.isReachable()) await this.keepAlive();
    } else if (snapshot !== undefined && this.#isHeartbeatDue()) {
      const isOverdue = performance.now() - snapshot.beganAt > this.#options.maxTransactionMs;
      snapshot.heartbeatAt = isOverdue ? Infinity : performance.now() + heartbeatMs;
      if (isOverdue) return 'overdue';
      // A snapshot alone blocks nobody, so even a frozen reader keeps it.
      if (snapshot.lock === undefined || snapshot.owner?.isRunning() === true)
        await this.#sendHeartbeat(snapshot);
    }
    return undefined;
  }

  /** Tells the server that the transaction is not idle. If it is lost, the next call reports that. */
  async keepAlive(): Promise<void> {
    try {
      await this.read(1, 0);
    } catch (error) {
      if (!(error instanceof ClientError || error instanceof SnapshotLost)) throw error;
    }
  }

  /** Abandons the connection unless it leads to `leader`. May be called during another call. */
  follow(leader: string): void {
    if (this.#connection?.address !== leader) this.#disconnect();
  }

  /** Rolls back any open transaction. May be called during another call. */
  close(): void {
    this.#closing.abort();
    this.#disconnect();
    this.lease.close();
  }

  /** Unlike `keepAlive`, this never waits for a new leader, which would delay the next request. */
  async #sendHeartbeat({ connection }: Snapshot): Promise<void> {
    const request = { kind: 'readPages', database, first: 1, count: 0 } as const;
    await connection?.ask(request, 'page', this.#deadline(0)).catch((error) => {
      // After any other error, the application's next request gets the same one.
      if (isTransient(error)) this.#disconnect();
    });
  }

  async #sendPart(response: Promise<unknown>): Promise<'accepted' | 'resend'> {
    try {
      await response;
      return 'accepted';
    } catch (error) {
      if (!isTransient(error)) throw error;
      this.#disconnect();
      return 'resend';
    }
  }

  /** Asks the cluster whether the latest commit has happened. */
  async #wasStored(ledger: number): Promise<boolean> {
    const id = { writer: this.#writer, sequence: this.#sequence };
    const request = { kind: 'commitOutcome', database, ...id, ledger } as const;
    const { outcome } = await this.#withRetries((connection, deadline) =>
      connection.ask(request, 'outcome', deadline),
    ).catch((error: Error) => {
      throw new OutcomeUnknown(
        `no quorum has confirmed it (${error.message}); see \`dqlited status\``,
      );
    });
    if (outcome === 'stored' || outcome === 'absent') return outcome === 'stored';
    throw new OutcomeUnknown('the cluster no longer remembers it');
  }

  async #sendUnlock(keepsSnapshot: number): Promise<void> {
    const request = { kind: 'unlockPages', database, keepsSnapshot } as const;
    // Closing the connection releases everything too, so this never has to fail.
    await this.#connection
      ?.ask(request, 'empty', this.#deadline(0))
      .catch(() => this.#disconnect());
  }

  /** Runs `work` on a connection whose server holds the transaction, resuming it if necessary. */
  #inTransaction<Result>(
    work: (connection: Connection, deadline: Deadline, snapshot: Snapshot) => Promise<Result>,
  ): Promise<Result> {
    const snapshot = this.#snapshot;
    if (snapshot?.version === undefined) return Promise.reject(new SnapshotLost());
    const { version } = snapshot;
    return this.#withRetries(async (connection, deadline) => {
      if (snapshot.connection !== connection)
        await this.#resume(snapshot, version, connection, deadline);
      return work(connection, deadline, snapshot);
    });
  }

  async #resume(
    snapshot: Snapshot,
    version: VersionName,
    connection: Connection,
    deadline: Deadline,
  ): Promise<void> {
    const writer = snapshot.lock === undefined ? 0n : this.#writer;
    try {
      const granted = await connection.ask(
        { kind: 'resumePages', database, writer, version },
        'granted',
        deadline,
      );
      snapshot.connection = connection;
      snapshot.lock &&= granted;
    } catch (error) {
      if (!isTransient(error)) snapshot.version = undefined;
      throw error;
    }
  }

  /** Runs `work` on a connection to the leader, and runs it again after each change of leader. */
  async #withRetries<Result>(
    work: (connection: Connection, deadline: Deadline) => Promise<Result>,
    extraMs = 0,
  ): Promise<Result> {
    const deadline = this.#deadline(extraMs);
    for (let attempt = 0; ; attempt++) {
      if (this.#connection?.closed === true) this.#disconnect();
      try {
        return await work(this.#connection ?? (await this.#connect(deadline)), deadline);
      } catch (error) {
        if (!isTransient(error)) throw error;
        this.#disconnect();
        if (deadline.hasPassed || this.#closing.signal.aborted) throw error;
      }
      if (attempt > 0) await pause(retryPauseMs, this.#closing.signal);
    }
  }

  async #connect(deadline: Deadline): Promise<Connection> {
    const signal = eitherOf(deadline.signal, this.#closing.signal);
    const connection = await connectToLeader(this.#options.servers, signal);
    this.#connection = connection;
    try {
      const filename = nameOfText(this.#options.database);
      await connection.ask({ kind: 'open', filename, flags: 0n, vfs: '' }, 'database', signal);
      await this.lease.join(connection, deadline);
      return connection;
    } catch (error) {
      this.#disconnect();
      throw error;
    }
  }

  #disconnect(): void {
    this.#connection?.giveUp('it no longer leads to the leader');
    this.#connection = undefined;
  }

  #deadline(extraMs: number): Deadline {
    return new Deadline(performance.now() + this.#options.timeoutMs + extraMs, undefined);
  }
}
