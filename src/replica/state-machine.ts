import { assert } from '../base/assert.ts';
import type { Index, Term } from '../base/ids.ts';
import type { CheckpointedMachine, HeldCheckpoint } from '../pages/checkpoint-port.ts';
import type { EntryName } from '../protocol/log.ts';
import type { Applied, Transition } from '../raft/events.ts';
import type { Snapshot, SnapshotData } from '../raft/types.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { Applier } from './applier.ts';
import { Catalog } from './catalog.ts';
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

/**
 * The replicated databases of this server, as Raft and the gateway see them. `Catalog` has the databases, `Applier` applies the committed
 * entries, `Restorer` the snapshots, and `Leadership` knows who may execute SQL.
 */
export class SqlStateMachine implements CheckpointedMachine {
  readonly settings: DatabaseSettings = new DatabaseSettings(this);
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
        for (const replica of catalog.replicas.values()) catalog.disposeOf(replica);
      },
    });
    this.#deps = deps;
    this.#catalog = catalog;
    this.#leadership = leadership;
    this.#applier = new Applier({ ...deps, catalog, commits, leadership, onBadEntry: stop });
    this.#deleted = new DeletedData(deps);
    this.#checkpointing = new Checkpointing(deps, this.#deleted.freed, () => {
      for (const replica of catalog.replicas.values()) replica.wakeCommitted();
    });
    this.#restorer = new Restorer({
      catalog,
      checkpointing: this.#checkpointing,
      leadership,
      apply: (entries) => this.apply(entries),
      onRestored: (entry, databases) => {
        this.#applier.skipTo(entry);
        this.#marks.set(entry, databases);
        commits.replaced(entry);
      },
      onBadSnapshot: stop,
    });
    freeInLaterTurns(deps.store.freeing, deps.clock);
  }

  /** Sets where transactions are proposed. Call this before the first session opens a database. */
  proposeTo(proposer: Proposer): void {
    this.#applier.own.proposeTo(proposer);
  }

  /** The stream of commits. */
  get commits(): Commits {
    return this.#commits;
  }

  /** Adds a listener, and returns the function that removes it. */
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

  /** This server does not lead, and has databases that may be read. */
  get follows(): boolean {
    return this.#leadership.follows;
  }

  /** The reason why the state machine applies no more entries; undefined while it works. */
  get stopped(): string | undefined {
    return this.#leadership.stopped;
  }

  /** The term in which this server leads and may execute SQL; undefined when it may not. */
  get leadingTerm(): Term | undefined {
    return this.#leadership.leadingTerm;
  }

  /** This server is elected, but has not applied all entries of earlier leaders yet. SQL has to wait. */
  get leadershipPending(): boolean {
    return this.#leadership.electedTerm !== undefined && this.leadingTerm === undefined;
  }

  /** This server hands its leadership over to another one, and refuses writes. */
  get transferring(): boolean {
    return this.#leadership.latest?.transferring === true;
  }

  /** The disk of this server is full, or too many disks of the cluster are: this server refuses writes. */
  get refusesWrites(): boolean {
    return this.#leadership.latest?.refusesWrites === true;
  }

  /** A snapshot is being restored: do not read the databases, they are partly overwritten. */
  get restoring(): boolean {
    return this.#leadership.restoring;
  }

  /** Raft works on transactions of this server's clients. Transactions in a commit delay do not count. */
  get committing(): boolean {
    return this.#applier.own.proposals.underWay;
  }

  /** No transaction begins to go into the log in parts until `PageStore.takesParts` is set again. */
  holdParts(): void {
    this.#deps.store.takesParts = false;
  }

  /** The databases of this server, by name. */
  get replicas(): ReadonlyMap<string, Replica> {
    return this.#catalog.replicas;
  }

  /** The same without the database of the settings. */
  visibleReplicas(): ReadonlyMap<string, Replica> {
    return this.#catalog.visible();
  }

  /** Whether clients may write to another new database: see `maxDatabases`. */
  get mayCreate(): boolean {
    return this.#catalog.mayCreate;
  }

  /**
   * Opens the database with this name for a session; the session calls `close` at its end. A database that does not exist is
   * created in memory, and removed again at `close` if it is still empty.
   */
  open(name: string): Replica {
    const replica = this.#catalog.obtain(name, false);
    replica.users++;
    return replica;
  }

  /** The counterpart of `open`. */
  close(replica: Replica): void {
    replica.users--;
    this.#catalog.disposeOf(replica);
  }

  /**
   * Proposes a new speculative transaction to Raft. To wait for its commit use `Replica.whenCommitted`. `by` names the session
   * in the trace. `encoded`: the command, if another thread has made it.
   */
  submit(transaction: SpeculativeTransaction, by?: string, encoded?: Uint8Array): void {
    this.settings.beforeProposal(transaction);
    this.#applier.own.submit(transaction, by, encoded);
    this.settings.afterProposal(transaction);
  }

  apply(entries: readonly Applied[]): void {
    if (this.#restorer.hold(entries) || this.stopped !== undefined) return;
    const touched = this.#applier.apply(entries);
    const { proposals } = this.#applier.own;
    proposals.goOn();
    this.#checkpointing.watch();
    if (!proposals.pending) this.#deleted.look(touched);
  }

  untilCapacity(): Promise<void> | undefined {
    return this.#applier.untilCapacity();
  }

  transition(transition: Transition): void {
    this.#leadership.change(transition);
    this.#applier.own.fullDisks.changed();
    this.#applier.own.proposals.goOn();
  }

  takeSnapshot(): SnapshotData {
    assert(!this.restoring, 'a snapshot is taken between restores');
    if (this.stopped !== undefined) return unreadableSnapshot(this.stopped);
    const databases = this.#catalog.replicated;
    this.#marks.set(this.newestEntry, databases);
    this.#deleted.snapshotTaken(databases);
    const ready = this.#commits.beforeSnapshot(this.appliedIndex);
    return snapshotOf(databases, this.#deps.clock, {
      marks: this.#marks,
      checkpointing: this.#checkpointing,
      ready,
    });
  }

  async restore(snapshot: Snapshot, checkpoint?: HeldCheckpoint): Promise<void> {
    assert(this.leadingTerm === undefined, 'a leader needs no snapshot');
    await this.#restorer.restore(snapshot, checkpoint);
  }

  /** Applies no more entries, and serves no databases. */
  stop(reason: string): void {
    this.#leadership.stop(reason);
    this.#deps.onStopped(reason);
  }
}
