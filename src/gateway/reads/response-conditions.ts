import type { Replica } from '../../replica/replica.ts';
import type { Connection } from '../../sql/engine.ts';
import type { Steps, Task } from '../waiting/task.ts';
import type { ReadProof } from './leader-proof.ts';

export interface ResponseConditionsDependencies {
  readonly connection: Pick<Connection, 'takeDependency'>;
  readonly replica: Replica;
  readonly proof: ReadProof;
  readonly task: Task;
}

/**
 * Decides when a response may be sent. Everything that the response reveals must be committed, and
 * the data must have been fresh enough when this server read it. Otherwise a client could see data
 * that is later lost in a leadership change, or that another leader has already overwritten.
 */
export class ResponseConditions {
  /** The version whose commit the request is waiting for, and whether it wrote that version. */
  pendingCommit: { readonly version: number; readonly isOwn: boolean } | undefined;
  readonly #deps: ResponseConditionsDependencies;
  /** The newest database version that the response depends on. */
  #version = 0;
  /**
   * True if the data was known to be fresh at some point after the request started, or after its
   * transaction took its snapshot. See `ReadProof`.
   */
  #proven = false;
  #awaitedCommit = false;
  /** True if the request has committed a write of its own. */
  #hasWritten = false;
  /**
   * The newest database version that an earlier response depended on but did not wait for. A later
   * response has to wait for it to commit. See `tryDeferWait`.
   */
  #deferredVersion = 0;
  /** A further wait, which begins once the other conditions are met. */
  #delay: Steps | undefined;

  constructor(deps: ResponseConditionsDependencies) {
    this.#deps = deps;
  }

  /**
   * Resets the state for a new request. If the open transaction already has a snapshot, the
   * freshness check made for an earlier request remains valid, because all the transaction's
   * statements read that snapshot.
   */
  reset(hasSnapshot: boolean): void {
    this.#version = 0;
    this.#hasWritten = false;
    this.#awaitedCommit = false;
    this.#delay = undefined;
    if (!hasSnapshot) this.#proven = false;
  }

  /** Holds the response back until `steps` have run. */
  delayBy(steps: Steps): void {
    this.#delay = steps;
  }

  get isDelayed(): boolean {
    return this.#delay !== undefined;
  }

  /** Records that the response reveals data from `version`. */
  dependOn(version: number): void {
    if (version > this.#version) this.#version = version;
  }

  /**
   * Records that the request wrote `version`. No separate leadership check is then needed: the
   * write was proposed after the request started, so its commit proves that this server was still
   * the leader.
   */
  dependOnOwn(version: number): void {
    this.#version = version;
    this.#hasWritten = true;
    this.#proven = true;
  }

  /**
   * Allows a write inside an open transaction to report its change counts before the earlier
   * transactions that it builds on are committed. Otherwise each writer would have to wait for the
   * previous writer's fsync. This is safe because if the earlier transactions are lost, this one is
   * lost too, and the client receives an error. The wait is deferred to the next response that
   * carries rows or ends the transaction. Returns false if the wait cannot be deferred.
   */
  tryDeferWait(): boolean {
    if (
      this.isDelayed ||
      this.#hasWritten ||
      !this.proven ||
      !this.#deps.proof.mayShow(this.#version)
    )
      return false;
    this.#deferredVersion = Math.max(this.#deferredVersion, this.#version);
    return true;
  }

  /** True if everything that this response and earlier ones depend on is committed. */
  get committed(): boolean {
    return this.#newest() <= this.#deps.replica.database.committedVersion;
  }

  #newest(): number {
    return Math.max(this.#version, this.#deferredVersion);
  }

  /** True if the request had to wait for a commit before responding. */
  get awaitedCommit(): boolean {
    return this.#awaitedCommit;
  }

  /** True if the data is known to be fresh enough without contacting other servers. */
  get proven(): boolean {
    this.#proven ||= this.#deps.proof.held();
    return this.#proven;
  }

  /** True if the response may be sent now. */
  get met(): boolean {
    const isReady = this.#proven && this.#delay === undefined;
    return isReady && this.committed && this.#deps.proof.mayShow(this.#version);
  }

  /**
   * True if the response may be sent now. Unlike `met`, this first records that the response
   * depends on any data that the session's own connection has read since the last call. If this is
   * false, the caller must wait in `untilMet`.
   */
  get mayRespond(): boolean {
    this.dependOn(this.#deps.connection.takeDependency());
    return this.met;
  }

  /**
   * Waits until the response may be sent.
   * @throws DqliteError `leadershipLost`, `notLeader`
   */
  *untilMet(): Steps {
    if (!this.committed) yield* this.untilCommitted();
    if (!this.proven) yield* this.untilProven();
    while (!this.#deps.proof.mayShow(this.#version)) yield* this.#untilAsked();
    if (this.#delay !== undefined) yield* this.#delay;
    this.#delay = undefined;
  }

  /** @throws DqliteError `leadershipLost` */
  *untilCommitted(): Steps {
    if (this.committed) return;
    const { replica, task } = this.#deps;
    const version = this.#newest();
    this.#awaitedCommit = true;
    if (!this.#hasWritten) replica.onCommitNeeded?.();
    this.pendingCommit = { version, isOwn: this.#hasWritten };
    try {
      yield* task.pause((waiter) => replica.whenCommitted(version, waiter), 'leadershipLost');
    } finally {
      this.pendingCommit = undefined;
    }
  }

  /** @throws DqliteError `notLeader` */
  *untilProven(): Steps {
    if (this.proven) return;
    yield* this.#untilAsked();
    this.#proven = true;
  }

  *#untilAsked(): Steps {
    const { proof, task } = this.#deps;
    yield* task.pause((waiter) => proof.wait(waiter), 'notLeader');
  }
}
