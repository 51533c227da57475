import type { Replica } from '../../replica/replica.ts';
import type { Connection } from '../../sql/engine.ts';
import type { Steps, Task } from '../waiting/task.ts';
import type { ReadProof } from './read-proof.ts';

/** The dependencies of `AnswerConditions`. */
export interface AnswerConditionsDependencies {
  readonly connection: Pick<Connection, 'takeDependency'>;
  readonly replica: Replica;
  readonly proof: ReadProof;
  readonly task: Task;
}

/**
 * An answer may leave under two conditions: everything that it shows is committed, and it was new enough when this server looked.
 * Otherwise a client could see what is lost with the leadership, or what another leader has already changed.
 */
export class AnswerConditions {
  readonly #deps: AnswerConditionsDependencies;
  /** The newest version that the answer shows. */
  #version = 0;
  /** The data was new enough after the request began, or after its transaction chose the version that it reads: see `ReadProof`. */
  #proven = false;
  #awaitedCommit = false;
  /** The request has committed something itself. */
  #hasWritten = false;
  /** The newest version that earlier answers have shown: see `tryOwe`. */
  #owed = 0;

  constructor(deps: AnswerConditionsDependencies) {
    this.#deps = deps;
  }

  /** Resets the state of a request. A transaction reads one version, so leadership is checked once for it. */
  reset(hasSnapshot: boolean): void {
    this.#version = 0;
    this.#hasWritten = false;
    this.#awaitedCommit = false;
    if (!hasSnapshot) this.#proven = false;
  }

  /** The answer shows something of this version. */
  dependOn(version: number): void {
    if (version > this.#version) this.#version = version;
  }

  /** The number of the newest version that the answer shows. 0: none. */
  get shownVersion(): number {
    return this.#version;
  }

  /** The request has written this version. Its commit proves leadership, too: it was proposed after the request began. */
  dependOnOwn(version: number): void {
    this.#version = version;
    this.#hasWritten = true;
    this.#proven = true;
  }

  /**
   * For the counts of a write in a transaction that stays open: they may leave before the transactions on which it builds are committed. If
   * those are lost, this one is, too, and its client finds out. Otherwise all writers would wait for the disks in turn. Returns false if the
   * answer has to wait. The next answers wait instead: rows, and the end of the transaction.
   */
  tryOwe(): boolean {
    if (this.#hasWritten || !this.proven || !this.#deps.proof.mayShow(this.#version)) return false;
    this.#owed = Math.max(this.#owed, this.#version);
    return true;
  }

  /** Everything that this answer and the earlier ones show is committed. */
  get committed(): boolean {
    return this.#newest() <= this.#deps.replica.database.committedVersion;
  }

  #newest(): number {
    return Math.max(this.#version, this.#owed);
  }

  /** The request had to wait until its answer was committed. */
  get awaitedCommit(): boolean {
    return this.#awaitedCommit;
  }

  /** The data is new enough, or proves to be so now, without a question to others. */
  get proven(): boolean {
    this.#proven ||= this.#deps.proof.held();
    return this.#proven;
  }

  /** The answer may leave now. */
  get met(): boolean {
    return this.#proven && this.committed && this.#deps.proof.mayShow(this.#version);
  }

  /** The same, with what the session's own connection has read since the last call. When false, wait with `untilMet`. */
  get mayAnswer(): boolean {
    this.dependOn(this.#deps.connection.takeDependency());
    return this.met;
  }

  /** Waits until the answer may leave. @throws DqliteError `leadershipLost`, `notLeader` */
  *untilMet(): Steps {
    if (!this.committed) yield* this.untilCommitted();
    if (!this.proven) yield* this.untilProven();
    while (!this.#deps.proof.mayShow(this.#version)) yield* this.#untilAsked();
  }

  /** @throws DqliteError `leadershipLost` */
  *untilCommitted(): Steps {
    if (this.committed) return;
    const { replica, task } = this.#deps;
    const version = this.#newest();
    this.#awaitedCommit = true;
    if (!this.#hasWritten) replica.onCommitNeeded?.();
    yield* task.pause((waiter) => replica.whenCommitted(version, waiter), 'leadershipLost');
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
