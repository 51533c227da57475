import { assert } from '../base/assert.ts';
import { counted } from '../base/trace.ts';
import { addTime } from '../protocol/commands.ts';
import { describeEntryId } from '../raft/describe.ts';
import type { Ticket } from '../raft/events.ts';
import type { Entry } from '../raft/types.ts';
import type { UnencodedPart } from '../vfs/checkpoint/unencoded-part.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import type { Catalog } from './catalog.ts';
import { FullDisks } from './full-disks.ts';
import type { Leadership } from './leadership.ts';
import { Outgoing } from './outgoing.ts';
import { Proposals } from './proposals.ts';
import type { Proposer } from './proposer.ts';
import type { Completed } from './remote-entries.ts';
import type { StateMachineDependencies } from './state-machine-dependencies.ts';

export interface OwnEntriesDependencies
  extends Pick<
    StateMachineDependencies,
    'clock' | 'deltaCodec' | 'freeDiskBytes' | 'limits' | 'store' | 'trace' | 'wallClockMs'
  > {
  readonly catalog: Catalog;
  readonly leadership: Pick<Leadership, 'latest' | 'leadingTerm'>;
  readonly onCompleted: Completed;
}

/**
 * Tracks the transactions of this server's own clients from proposal to commit. These transactions
 * are executed before they are proposed, so applying their log entries only has to mark a version
 * as committed.
 */
export class OwnEntries {
  readonly proposals: Proposals;
  readonly fullDisks: FullDisks;
  /** The number of pending membership changes during which pages must be logged whole. */
  deltaHolds = 0;
  readonly #deps: OwnEntriesDependencies;
  /**
   * The timestamps of the uncommitted proposals, oldest first. They are kept here because Raft
   * returns our own entries without their data.
   */
  #timesMs: number[] = [];
  #proposer: Proposer | undefined;

  constructor(deps: OwnEntriesDependencies) {
    this.#deps = deps;
    const { leadership } = deps;
    this.fullDisks = new FullDisks(deps);
    this.proposals = new Proposals({
      clock: deps.clock,
      commitDelay: deps.limits.commitDelay,
      mayPropose: () => {
        const { latest, leadingTerm } = leadership;
        return leadingTerm !== undefined && !latest?.transferring;
      },
      takePart: (partsLeft) => this.fullDisks.takePart(partsLeft),
      deltaCodec: () =>
        this.deltaHolds === 0 && deps.store.takesDeltas() ? deps.deltaCodec : undefined,
      propose: (command) => this.#propose(command),
      batches: () => this.#proposer?.batches,
      onProposed: (ticket, by) => deps.trace?.(`${by}: sent as proposal ${ticket}`),
    });
  }

  proposeTo(proposer: Proposer): void {
    this.#proposer = proposer;
  }

  /**
   * Queues a transaction that has been executed on this server, to be proposed to Raft. See
   * `SqlStateMachine.submit`.
   */
  submit(
    transaction: SpeculativeTransaction,
    by?: string,
    encoded?: Uint8Array,
    standsAlone?: boolean,
  ): void {
    const { catalog, leadership, trace } = this.#deps;
    assert(leadership.leadingTerm !== undefined, 'only a leader has transactions');
    assert(!leadership.latest?.transferring, 'nothing is proposed while leadership is handed over');
    const { database } = transaction;
    const replica = catalog.use(database.name);
    assert(replica.database === database, 'the database was not replaced');
    replica.captured(transaction);
    trace?.(`${by}: changed ${counted(transaction.changedPages, 'page')}`);
    this.proposals.add(new Outgoing(replica, transaction, by, encoded, standsAlone));
  }

  #propose(command: Buffer | UnencodedPart): Ticket {
    const proposer = this.#proposer;
    const term = this.#deps.leadership.leadingTerm;
    assert(proposer !== undefined && term !== undefined, 'only a leader proposes');
    const timeMs = this.#deps.wallClockMs?.() ?? 0;
    this.#timesMs.push(timeMs);
    if (!(command instanceof Uint8Array)) return proposer.propose(term, { ...command, timeMs });
    addTime(command, timeMs);
    return proposer.propose(term, command);
  }

  /** Applies the oldest proposal, which Raft has committed. */
  take(ticket: Ticket, entry: Entry): void {
    this.fullDisks.committed();
    const complete = this.proposals.committed(ticket);
    const timeMs = this.#timesMs.shift() ?? 0;
    // More entries of the transaction are still to come.
    if (complete === undefined) return;
    for (const by of complete.sessions) {
      complete.replica.commitOldest();
      this.#deps.trace?.(`${by}: committed as entry ${describeEntryId(entry)}`);
    }
    this.#deps.onCompleted(complete.replica, entry.index, timeMs);
  }

  /**
   * Call this after leadership is lost. Drops the transactions that were executed but not yet
   * committed, and fails the sessions waiting for them.
   */
  drop(): void {
    const { catalog, store } = this.#deps;
    const begun = this.proposals.clear();
    this.#timesMs = [];
    // Drop the uncommitted transactions of all databases before failing any waiting session. A
    // session may react by starting another request immediately, and must not see them.
    const active = catalog.active();
    for (const replica of active) {
      replica.dropSpeculative(begun.get(replica) ?? 0, store.limits.entryPages);
    }
    for (const replica of active) replica.failWaiters();
  }
}
