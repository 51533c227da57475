import { assert } from '../base/assert.ts';
import { WireError } from '../base/errors.ts';
import type { Index, Term } from '../base/ids.ts';
import { counted } from '../base/trace.ts';
import { addTime, pageBytes } from '../protocol/commands.ts';
import type { EntryName } from '../protocol/log.ts';
import { fingerprintStep } from '../protocol/report.ts';
import type { UnencodedPart } from '../protocol/unencoded-part.ts';
import { describePlace } from '../raft/describe.ts';
import type { Applied, Ticket, Transition } from '../raft/events.ts';
import type { Proposer, StateMachine } from '../raft/ports.ts';
import type { Entry, Snapshot, SnapshotData } from '../raft/types.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import type { Database } from '../vfs/versions/database.ts';
import { DeletedData } from './deleted-data.ts';
import { freeInLaterTurns } from './free-in-later-turns.ts';
import { Outgoing } from './outgoing.ts';
import { PageFiling } from './page-filing.ts';
import { Proposals } from './proposals.ts';
import { RemoteEntries } from './remote-entries.ts';
import { Replica } from './replica.ts';
import { SnapshotMarks } from './snapshot-marks.ts';
import { snapshotOf, unreadableSnapshot } from './snapshot-writer.ts';
import type {
  StateMachineDependencies,
  StateMachineListener,
} from './state-machine-dependencies.ts';

/**
 * The replicated databases of this server. It applies the committed entries of the log.
 *
 * The transactions of this server's own clients were executed before they were proposed: to apply such an entry, the state
 * machine marks the version as committed. Entries of other leaders contain the changed pages.
 */
export class SqlStateMachine implements StateMachine {
  /**
   * Called after each entry whose index is a multiple of `fingerprintStep`: the databases are now as they are after this entry on all servers.
   */
  onApplied: ((index: Index) => void) | undefined;
  readonly #deps: StateMachineDependencies;
  readonly #marks = new SnapshotMarks();
  readonly #filing: PageFiling;
  readonly #deleted: DeletedData;
  #replicas = new Map<string, Replica>();
  #proposer: Proposer | undefined;
  #listener: StateMachineListener | undefined;
  /** The transactions of this server's clients that Raft has not committed yet. */
  readonly #proposals: Proposals;
  readonly #remote: RemoteEntries;
  #transition: Transition | undefined;
  #appliedIndex = 0 as Index;
  #appliedTerm = 0 as Term;
  #stopped: string | undefined;
  /** The entries that have arrived while a snapshot is being restored. A newer snapshot begins a new list. */
  #held: (readonly Applied[])[] | undefined;
  /** Settles when the last snapshot is restored, or has failed. */
  #restored: Promise<void> = Promise.resolve();

  constructor(deps: StateMachineDependencies) {
    this.#deps = deps;
    this.#proposals = new Proposals({
      clock: deps.clock,
      commitDelay: deps.limits.commitDelay,
      mayPropose: () => this.leadingTerm !== undefined && !this.transferring && !this.refusesWrites,
      propose: (command, replica) => this.#propose(command, replica),
      proposer: () => this.#proposer,
      onProposed: (ticket, by) => deps.trace?.(`${by}: leaves as proposal ${ticket}`),
    });
    this.#deleted = new DeletedData(deps);
    this.#filing = new PageFiling(deps, this.#deleted.freed, () => {
      for (const replica of this.#replicas.values()) replica.wakeCommitted();
    });
    this.#remote = new RemoteEntries({
      open: (name, replicated) => this.#replicas.get(name) ?? this.#create(name, replicated),
      trace: deps.trace,
    });
    freeInLaterTurns(deps.store.freeing, deps.clock);
  }

  /** Sets where transactions are proposed. Call this before the first session opens a database. */
  proposeTo(proposer: Proposer): void {
    this.#proposer = proposer;
  }

  /** Sets the only listener: the gateway. */
  listen(listener: StateMachineListener): void {
    assert(this.#listener === undefined, 'one listener');
    this.#listener = listener;
  }

  /** The index of the last applied entry. */
  get appliedIndex(): Index {
    return this.#appliedIndex;
  }

  /** The last applied entry. */
  get newestEntry(): EntryName {
    return { index: this.#appliedIndex, term: this.#appliedTerm };
  }

  /** This server does not lead, and has databases that may be read. */
  get follows(): boolean {
    if (this.#held !== undefined || this.#stopped !== undefined) return false;
    const transition = this.#transition;
    return transition !== undefined && transition.state !== 'leader' && !transition.isWitness;
  }

  /** The reason why the state machine applies no more entries; undefined while it works. */
  get stopped(): string | undefined {
    return this.#stopped;
  }

  /** The term in which this server leads and may execute SQL; undefined when it may not. */
  get leadingTerm(): Term | undefined {
    // `ready` is not enough: for Raft the entries in `#held` are applied already.
    if (this.#held !== undefined) return undefined;
    return this.#transition?.ready === true ? this.#electedTerm() : undefined;
  }

  /** This server is elected, but has not applied all entries of earlier leaders yet. SQL has to wait. */
  get leadershipPending(): boolean {
    return this.#electedTerm() !== undefined && this.leadingTerm === undefined;
  }

  /** This server hands its leadership over to another one, and refuses writes. */
  get transferring(): boolean {
    return this.#transition?.transferring === true;
  }

  /** The disk of this server is full, or too many disks of the cluster are: this server refuses writes. */
  get refusesWrites(): boolean {
    return this.#transition?.refusesWrites === true;
  }

  /** A snapshot is being restored: do not read the databases, they are partly overwritten. */
  get restoring(): boolean {
    return this.#held !== undefined;
  }

  /** Raft works on transactions of this server's clients. Transactions in a commit delay do not count. */
  get committing(): boolean {
    return this.#proposals.underWay;
  }

  /** No transaction begins to go into the log in parts until `PageStore.takesParts` is set again. */
  holdParts(): void {
    this.#deps.store.takesParts = false;
  }

  /** The databases of this server, by name. */
  get replicas(): ReadonlyMap<string, Replica> {
    return this.#replicas;
  }

  /**
   * Opens the database with this name for a session; the session calls `close` at its end. A database that does not exist is
   * created in memory, and removed again at `close` if it is still empty.
   */
  open(name: string): Replica {
    const replica = this.#replicas.get(name) ?? this.#create(name, false);
    replica.users++;
    return replica;
  }

  /** Whether clients may write to another new database: see `maxDatabases`. */
  get mayCreate(): boolean {
    const { maxDatabases } = this.#deps.limits;
    if (this.#replicas.size <= maxDatabases) return true;
    return [...this.#replicas.values()].filter(({ written }) => written).length < maxDatabases;
  }

  /** The counterpart of `open`. */
  close(replica: Replica): void {
    replica.users--;
    this.#disposeOf(replica);
  }

  /**
   * Proposes a new speculative transaction to Raft. To wait for its commit use `Replica.whenCommitted`. `by` names the session
   * in the trace. `encoded`: the command, if another thread has made it.
   */
  submit(transaction: SpeculativeTransaction, by?: string, encoded?: Uint8Array): void {
    assert(this.leadingTerm !== undefined, 'only a leader has transactions');
    assert(!this.transferring, 'nothing is proposed while leadership is handed over');
    const { database } = transaction;
    const replica = this.#replicas.get(database.name);
    assert(replica?.database === database, 'the database was not replaced');
    replica.captured(transaction);
    this.#deps.trace?.(`${by}: changed ${counted(transaction.changedPages, 'page')}`);
    this.#proposals.add(new Outgoing(replica, transaction, by, encoded));
  }

  #propose(command: Buffer | UnencodedPart, replica: Replica): Ticket {
    const proposer = this.#proposer;
    const term = this.leadingTerm;
    assert(proposer !== undefined && term !== undefined, 'only a leader proposes');
    const { wallClockMs } = this.#deps;
    if (wallClockMs === undefined) return proposer.propose(term, command);
    const timeMs = wallClockMs();
    replica.lastWriteMs = timeMs;
    if (!(command instanceof Uint8Array)) return proposer.propose(term, { ...command, timeMs });
    addTime(command, timeMs);
    return proposer.propose(term, command);
  }

  apply(entries: readonly Applied[]): void {
    if (this.#held !== undefined) {
      this.#held.push(entries);
      return;
    }
    // Apply all entries before any waiter is resumed: a waiter may execute SQL and propose at once.
    const touched = new Set<Replica>();
    for (const applied of entries) {
      if (this.#stopped !== undefined) break;
      const { entry } = applied;
      if (entry.term !== this.#appliedTerm) this.#dropParts();
      try {
        const replica = this.#applyOne(applied);
        if (replica !== undefined) {
          replica.changedIndex = entry.index;
          touched.add(replica);
        }
        this.#appliedIndex = entry.index;
        this.#appliedTerm = entry.term;
        if (entry.index % fingerprintStep === 0) {
          this.#remote.finish();
          this.onApplied?.(entry.index);
        }
      } catch (error) {
        if (!(error instanceof WireError)) throw error;
        this.stop(`log entry ${entry.index} cannot be applied: ${error.message}`);
      }
    }
    this.#remote.finish();
    for (const replica of touched) {
      replica.wakeCommitted();
      this.#disposeOf(replica);
    }
    this.#proposals.goOn();
    this.#filing.watch();
    if (!this.#proposals.pending) this.#deleted.look(touched);
  }

  untilCapacity(): Promise<void> | undefined {
    return this.#remote.untilCapacity();
  }

  /** The leader of the term before cannot complete its transactions any more. All servers see this at the same entry. */
  #dropParts(): void {
    for (const replica of this.#replicas.values())
      if (replica.dropParts()) this.#disposeOf(replica);
  }

  transition(transition: Transition): void {
    const electedBefore = this.#electedTerm();
    const leadingBefore = this.leadingTerm;
    this.#transition = transition;
    this.#deps.store.leading = this.leadingTerm !== undefined;
    const hasLeader = transition.leader !== undefined && transition.state !== 'leader';
    if (transition.ready || hasLeader) this.#deps.store.repeatedLog.end();
    if (electedBefore !== undefined && electedBefore !== this.#electedTerm())
      this.#loseLeadership();
    const leading = this.leadingTerm;
    if (leading !== undefined && leading !== leadingBefore) this.#listener?.leadershipReady();
    this.#listener?.transition();
    this.#proposals.goOn();
  }

  takeSnapshot(): SnapshotData {
    assert(this.#held === undefined, 'a snapshot is taken between restores');
    if (this.#stopped !== undefined) return unreadableSnapshot(this.#stopped);
    const replicas = [...this.#replicas.values()].filter(({ replicated }) => replicated);
    const databases = replicas.map(({ database }) => database);
    this.#marks.set(this.newestEntry, databases);
    this.#deleted.snapshotTaken(databases);
    return snapshotOf(databases, this.#deps.clock, { marks: this.#marks, filing: this.#filing });
  }

  async restore(snapshot: Snapshot): Promise<void> {
    assert(this.leadingTerm === undefined, 'a leader needs no snapshot');
    // Drop the entries that wait for an older snapshot: this snapshot includes them.
    const held: (readonly Applied[])[] = [];
    this.#held = held;
    this.#listener?.followingEnded();
    const restored = this.#restored.then(() => this.#restoreNow(snapshot, held));
    this.#restored = restored.catch(() => {});
    try {
      await restored;
    } finally {
      if (this.#held === held) this.#goOn(held);
    }
  }

  /** Restores a snapshot, unless a newer one has arrived: then `#held` is another list than `held`. */
  async #restoreNow({ data, meta }: Snapshot, held: readonly unknown[]): Promise<void> {
    if (this.#held !== held) return;
    this.#dropParts();
    try {
      const open = (name: string): Database =>
        (this.#replicas.get(name) ?? this.#create(name, true)).database;
      const restored = await this.#filing.restore(data, open);
      this.#replaceBy(restored, meta.index);
      this.#appliedIndex = meta.index;
      this.#appliedTerm = meta.term;
      this.#marks.set(meta, restored);
    } catch (error) {
      // A newer snapshot has arrived. Its file may have replaced that of this one: the error does not matter.
      if (this.#held !== held) return;
      // At a start Raft may find another snapshot. Later it has replaced the log by this one, and entries cannot do without it.
      if (this.#transition) this.stop(`snapshot of entry ${meta.index} cannot be read: ${error}`);
      throw error;
    }
  }

  /** After the newest snapshot is restored: applies the entries after it. This server may have become leader meanwhile. */
  #goOn(held: readonly (readonly Applied[])[]): void {
    this.#held = undefined;
    for (const entries of held) this.apply(entries);
    if (this.leadingTerm === undefined) return;
    this.#deps.store.leading = true;
    this.#listener?.leadershipReady();
  }

  #electedTerm(): Term | undefined {
    const transition = this.#transition;
    const leads =
      transition?.state === 'leader' && !transition.isWitness && this.#stopped === undefined;
    return leads ? transition.term : undefined;
  }

  #create(name: string, replicated: boolean): Replica {
    const database = this.#deps.store.create(name);
    const replica = new Replica(database, this.#deps.limits, replicated);
    this.#replicas.set(name, replica);
    return replica;
  }

  /** After a restore: removes the databases that are not in the snapshot. */
  #replaceBy(restored: ReadonlySet<Database>, index: Index): void {
    const previous = this.#replicas;
    this.#replicas = new Map();
    for (const [name, { database }] of previous) {
      if (restored.has(database)) {
        const replica = new Replica(database, this.#deps.limits, true);
        replica.changedIndex = index;
        this.#replicas.set(name, replica);
      } else if (database.pinCount === 0) {
        database.close();
      } else {
        // A DUMP request still reads this database. Delete its content: the old pages are freed when the dump ends.
        database.applyRemote([{ number: 1, content: new Uint8Array(pageBytes) }]);
      }
    }
  }

  #applyOne(applied: Applied): Replica | undefined {
    const { entry, ticket } = applied;
    if (entry.type !== 'command') return undefined;
    if (ticket === undefined) return this.#remote.take(applied);
    this.#remote.finish();
    return this.#commitOwn(ticket, entry);
  }

  /** Returns undefined when other parts of the transaction have to follow. */
  #commitOwn(ticket: Ticket, entry: Entry): Replica | undefined {
    const complete = this.#proposals.committed(ticket);
    for (const by of complete?.sessions ?? []) {
      complete?.replica.commitOldest();
      this.#deps.trace?.(`${by}: committed as entry ${describePlace(entry)}`);
    }
    return complete?.replica;
  }

  #loseLeadership(): void {
    const begun = this.#proposals.clear();
    const { entryPages } = this.#deps.store.limits;
    // Drop the speculative transactions of all databases before any waiter fails: a waiter may start another request at once.
    for (const replica of this.#replicas.values()) {
      replica.dropSpeculative(begun.get(replica) ?? 0, entryPages);
    }
    for (const replica of this.#replicas.values()) replica.failWaiters();
    this.#listener?.leadershipLost();
    for (const replica of this.#replicas.values()) this.#disposeOf(replica);
  }

  /** Removes a database that is empty and not in use. Otherwise clients could fill the memory by opening new names. */
  #disposeOf(replica: Replica): void {
    const { database } = replica;
    if (!replica.disposable || this.#replicas.get(database.name) !== replica) return;
    this.#replicas.delete(database.name);
    database.close();
  }

  /** Applies no more entries, and serves no databases. */
  stop(reason: string): void {
    const led = this.#electedTerm() !== undefined;
    this.#stopped = reason;
    this.#deps.store.leading = false;
    if (led) this.#loseLeadership();
    else this.#listener?.followingEnded();
    this.#deps.onStopped(reason);
  }
}
