import { assert } from '../base/assert.ts';
import type { Index, ServerId, Term } from '../base/ids.ts';
import type { CapabilityReport } from '../protocol/capabilities.ts';
import type { EntryName } from '../protocol/log.ts';
import type { Applied, Transition } from '../raft/events.ts';
import type { Snapshot, SnapshotData } from '../raft/types.ts';
import type { CheckpointedMachine, HeldCheckpoint } from '../vfs/checkpoint/checkpoint-port.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { Cut } from '../vfs/versions/cut.ts';
import { Applier } from './applier.ts';
import { Catalog, type NameRange } from './catalog.ts';
import { Checkpointing } from './checkpointing.ts';
import { CommitStream, type Commits } from './commit-stream.ts';
import { DatabaseSettings } from './database-settings.ts';
import { DeletedData } from './deleted-data.ts';
import { freeInLaterTurns } from './free-in-later-turns.ts';
import { Leadership, type LeadershipListener } from './leadership.ts';
import type { Proposer } from './proposer.ts';
import type { Replica } from './replica.ts';
import { Restorer } from './restorer.ts';
import { SnapshotMarks } from './snapshot-marks.ts';
import { snapshotOf, unreadableSnapshot } from './snapshot-writer.ts';
import type { StateMachineDependencies } from './state-machine-dependencies.ts';
import { StoredUsage } from './stored-usage.ts';

/**
 * This server's replicated databases, as seen by Raft and the gateway. `Catalog` holds the
 * databases, `Applier` applies committed entries, `Restorer` restores snapshots, and `Leadership`
 * tracks whether SQL may be executed.
 */
export class SqlStateMachine implements CheckpointedMachine {
  readonly settings: DatabaseSettings = new DatabaseSettings(this);
  readonly usage: StoredUsage = new StoredUsage(this);
  readonly #deps: StateMachineDependencies;
  readonly #commits = new CommitStream();
  readonly #marks = new SnapshotMarks();
  readonly #catalog: Catalog;
  readonly #leadership: Leadership;
  readonly #applier: Applier;
  readonly #restorer: Restorer;
  readonly #checkpointing: Checkpointing;
  readonly #deleted: DeletedData;

  constructor(deps: StateMachineDependencies) {
    const commits = this.#commits;
    const stop = (reason: string): void => this.stop(reason);
    const catalog = new Catalog(deps);
    const leadership = new Leadership({
      store: deps.store,
      dropUncommitted: (tell) => {
        this.#applier.own.drop();
        tell();
        catalog.disposeOfUnused();
      },
    });
    this.#deps = deps;
    this.#catalog = catalog;
    this.#leadership = leadership;
    this.#applier = new Applier({ ...deps, catalog, commits, leadership, onBadEntry: stop });
    this.#deleted = new DeletedData(deps);
    this.#checkpointing = new Checkpointing(deps, this.#deleted.freed, () => {
      for (const replica of catalog.active()) replica.wakeCommitted();
    });
    this.#restorer = new Restorer({
      clock: deps.clock,
      catalog,
      checkpointing: this.#checkpointing,
      leadership,
      apply: (entries) => this.apply(entries),
      onRestored: (entry, versions) => {
        this.#applier.skipTo(entry);
        this.#marks.set(entry, versions);
        this.settings.restored();
        this.usage.restored();
        commits.replaced(entry, versions);
      },
      onBadSnapshot: stop,
    });
    freeInLaterTurns(deps.store.freeing, deps.clock);
  }

  /**
   * Sets the `Proposer` that submits transactions to Raft. Must be called before the first session
   * opens a database.
   */
  proposeTo(proposer: Proposer): void {
    this.#applier.own.proposeTo(proposer);
  }

  /** See `PageStore.memberCapabilities`. */
  get memberCapabilities(): Map<ServerId, CapabilityReport> {
    return this.#deps.store.memberCapabilities;
  }

  get commits(): Commits {
    return this.#commits;
  }

  /** Adds a listener, and returns a function that removes it. */
  listen(listener: LeadershipListener): () => void {
    return this.#leadership.listen(listener);
  }

  /** The index of the last applied entry. */
  get appliedIndex(): Index {
    return this.#applier.index;
  }

  /** The last applied entry. */
  get newestEntry(): EntryName {
    return this.#applier.newestEntry;
  }

  /** True if this server is a follower whose databases may be read. */
  get follows(): boolean {
    return this.#leadership.follows;
  }

  /**
   * The reason why the state machine has stopped applying entries, or undefined while it is
   * running.
   */
  get stopped(): string | undefined {
    return this.#leadership.stopped;
  }

  /**
   * The term in which this server is the leader and may execute SQL, or undefined if it may not.
   */
  get leadingTerm(): Term | undefined {
    return this.#leadership.leadingTerm;
  }

  /**
   * True if this server has been elected but has not yet applied all entries from earlier leaders,
   * so SQL has to wait.
   */
  get leadershipPending(): boolean {
    return this.#leadership.electedTerm !== undefined && this.leadingTerm === undefined;
  }

  /** True while this server is transferring leadership, and therefore rejects writes. */
  get transferring(): boolean {
    return this.#leadership.latest?.transferring === true;
  }

  /**
   * True if this server rejects writes because its own disk is full, or too many disks in the
   * cluster are.
   */
  get refusesWrites(): boolean {
    return this.#leadership.latest?.refusesWrites === true;
  }

  /**
   * True while a snapshot is being restored. The databases are partly overwritten and must not be
   * read.
   */
  get restoring(): boolean {
    return this.#leadership.restoring;
  }

  /**
   * True while Raft is replicating transactions from this server's clients. Transactions that are
   * being held back so that they can be batched with later ones (the commit delay) do not count.
   */
  get committing(): boolean {
    return this.#applier.own.proposals.inFlight;
  }

  /**
   * Stops splitting large transactions into several log entries until `PageStore.takesParts` is set
   * again, and stops writing deltas until `change` settles. Call this when adding a member, which
   * may be unable to decode such entries.
   */
  holdFormats(change: Promise<unknown>): void {
    const { own } = this.#applier;
    const release = (): void => void own.deltaHolds--;
    this.#deps.store.takesParts = false;
    own.deltaHolds++;
    change.then(release, release);
  }

  /** If the state machine has stopped at a delta that does not match its pages, its index. */
  get mismatchIndex(): Index | undefined {
    return this.#applier.mismatchIndex;
  }

  /** This server's databases, by name. */
  get replicas(): ReadonlyMap<string, Replica> {
    return this.#catalog.replicas;
  }

  /** See `Catalog.visible`. */
  visibleReplicas(range?: NameRange): Generator<Replica, void> {
    return this.#catalog.visible(range);
  }

  /** See `Replica.isActive`. */
  activeReplicas(): Replica[] {
    return this.#catalog.active();
  }

  get visibleCount(): number {
    return this.#catalog.visibleCount;
  }

  /** Returns the committed versions of all databases. The caller must release the cut. */
  cut(): Cut {
    return new Cut(this.#catalog.replicated);
  }

  /** Whether clients may create another database without exceeding the `maxDatabases` limit. */
  get mayCreate(): boolean {
    return this.#catalog.mayCreate;
  }

  /**
   * Opens the named database for a session, which must call `close` when it is done. A database
   * that does not exist is created in memory, and removed again by `close` if it is still empty.
   */
  open(name: string): Replica {
    const replica = this.#catalog.use(name);
    replica.users++;
    return replica;
  }

  /** Releases a database that was opened with `open`. */
  close(replica: Replica): void {
    replica.users--;
    this.#catalog.disposeOf(replica);
  }

  /**
   * Proposes to Raft a transaction that has just been executed on this server. Use
   * `Replica.whenCommitted` to wait for it to commit. `by` names the session in trace output, and
   * `encoded` is the transaction's log command, if another thread has already encoded it. With
   * `standsAlone`, no other transaction shares its log entry.
   */
  submit(
    transaction: SpeculativeTransaction,
    by?: string,
    encoded?: Uint8Array,
    standsAlone?: boolean,
  ): void {
    this.settings.beforeProposal(transaction);
    this.usage.beforeProposal(transaction);
    this.#applier.own.submit(transaction, by, encoded, standsAlone);
    this.settings.afterProposal(transaction);
    this.usage.afterProposal(transaction);
  }

  apply(entries: readonly Applied[]): void {
    if (this.#restorer.hold(entries) || this.stopped !== undefined) return;
    const touched = this.#applier.apply(entries);
    this.#commits.applied();
    const { proposals } = this.#applier.own;
    proposals.proposeReady();
    this.#checkpointing.watch();
    if (!proposals.pending) this.#deleted.check(touched);
  }

  untilCapacity(): Promise<void> | undefined {
    return this.#applier.untilCapacity();
  }

  transition(transition: Transition): void {
    this.#leadership.change(transition);
    this.#applier.own.fullDisks.changed();
    this.#applier.own.proposals.proposeReady();
  }

  takeSnapshot(): SnapshotData {
    assert(!this.restoring, 'a snapshot is taken between restores');
    if (this.stopped !== undefined) return unreadableSnapshot(this.stopped);
    const databases = this.#catalog.replicated;
    this.#deleted.snapshotTaken(databases);
    const ready = this.#commits.beforeSnapshot(this.appliedIndex);
    return snapshotOf(databases, this.#deps.clock, {
      marks: this.#marks,
      versions: this.#marks.add(this.newestEntry),
      checkpointing: this.#checkpointing,
      ready,
    });
  }

  async restore(snapshot: Snapshot, checkpoint?: HeldCheckpoint): Promise<void> {
    assert(this.leadingTerm === undefined, 'a leader needs no snapshot');
    await this.#restorer.restore(snapshot, checkpoint);
  }

  /** Stops applying entries and serving databases. */
  stop(reason: string): void {
    this.#leadership.stop(reason);
    this.#deps.onStopped(reason);
  }
}
