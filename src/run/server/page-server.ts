import type { Clock } from '../../base/clock.ts';
import type { ClusterView } from '../../gateway/ports/cluster-view.ts';
import type { LeaseHolder, WriteLeases } from '../../gateway/ports/write-leases.ts';
import type { OpenDatabase } from '../../gateway/sessions/open-database.ts';
import type { Session } from '../../gateway/sessions/session.ts';
import type { Server } from '../../protocol/log.ts';
import type { Replica } from '../../replica/replica.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { LeaseKeeper } from './lease-keeper.ts';
import { checkNewMember, checkPageAccess } from './member-checks.ts';
import type { LockReservation } from './page-lock.ts';
import { PageTransaction, type PageWriters } from './page-transaction.ts';
import { CommitLedger } from './state/commit-ledger.ts';
import { Leases } from './state/leases.ts';

/** The state that the page clients of one database share. */
interface Writing {
  readonly writers: PageWriters;
  readonly reservation: LockReservation;
}

/**
 * The server's half of `dqlited run`: page transactions, the commit ledger and leases. Create it
 * before the gateway, so that it learns of a new term before any waiting request resumes.
 */
export class PageServer implements WriteLeases {
  readonly ledger: CommitLedger;
  readonly leases: Leases;
  readonly leaseKeeper: LeaseKeeper;
  /** When this server last became ready to serve as the leader. */
  leadingSince = Number.NEGATIVE_INFINITY;
  /** The name of the cluster, once a request has needed it. Some clusters have none. */
  clusterName: string | undefined;
  readonly #machine: SqlStateMachine;
  readonly #writing = new WeakMap<Replica, Writing>();

  constructor(machine: SqlStateMachine, clock: Clock) {
    const leases = new Leases(machine, clock);
    const fence = (name: string, id: string): void => {
      const replica = machine.replicas.get(name);
      const writers = replica && this.#writing.get(replica)?.writers.values();
      for (const writer of [...(writers ?? [])]) writer.leaseEnded(id);
    };
    this.#machine = machine;
    this.ledger = new CommitLedger(machine);
    this.leases = leases;
    this.leaseKeeper = new LeaseKeeper({ clock, fence, leases, machine });
    machine.commits.subscribe({ applied: () => leases.applied() });
    machine.listen({
      leadershipReady: () => {
        this.leadingSince = clock.now();
        this.leaseKeeper.leadershipReady();
      },
    });
  }

  holderOf(database: string): LeaseHolder | undefined {
    return this.leases.newest.holders.get(database);
  }

  checkNewMember(
    server: Pick<Server, 'address' | 'id'>,
    cluster: ClusterView,
  ): Promise<void> | undefined {
    if (this.leases.newest.claims.length === 0) return undefined;
    return checkNewMember(this.#machine, cluster, server);
  }

  /** Returns the session's page transaction, which its first page request creates. */
  transactionOf({ shared, task }: Session, open: OpenDatabase): PageTransaction {
    if (open.external instanceof PageTransaction) return open.external;
    const { clock, consensus, machine } = shared;
    const { commits, conditions, replica } = open;
    const writing = this.#writing.get(replica) ?? { writers: new Map(), reservation: {} };
    this.#writing.set(replica, writing);
    const transaction = new PageTransaction({
      ...writing,
      clock,
      commits,
      conditions,
      machine,
      replica,
      task,
      ledger: this.ledger,
      // With their own claim on the write lock, page requests cannot interfere with an SQL
      // transaction even if a client mixes the two on one connection.
      writeAccess: open.createWriteAccess(),
      checkMembers: () => checkPageAccess(machine, consensus.latest.configuration.servers),
    });
    open.external = transaction;
    return transaction;
  }
}
