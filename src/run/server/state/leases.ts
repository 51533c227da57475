import type { Clock } from '../../../base/clock.ts';
import { leasesDatabase } from '../../../protocol/internal-files.ts';
import { type InternalStore, writeInternal } from '../../../replica/internal-databases.ts';
import type { Version } from '../../../vfs/versions/version.ts';
import {
  noLeases,
  pagesOfLeases,
  readLeases,
  type StoredClaim,
  type StoredLeases,
} from './lease-file.ts';

export interface LeaseTable extends StoredLeases {
  /** The claim that holds each leased database. */
  readonly holders: ReadonlyMap<string, StoredClaim>;
}

const emptyTable = tableOf(noLeases);

/**
 * The replicated state of the leases of `dqlited run --exclusive`, which is kept in an internal
 * database. The leader's `LeaseKeeper` changes it.
 */
export class Leases {
  readonly #store: InternalStore;
  readonly #clock: Clock;
  readonly #tables = new WeakMap<Version, LeaseTable>();
  #applied = emptyTable;
  /** When this server first saw each report of a silent holder. */
  #silences = new Map<string, number>();

  constructor(store: InternalStore, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** The state that includes the leader's proposals, which precede every later write in the log. */
  get newest(): LeaseTable {
    return this.#at('head');
  }

  get committed(): LeaseTable {
    return this.#at('committed');
  }

  /** Proposes a new state. This server must be a leader that accepts writes. */
  write(leases: StoredLeases): void {
    const pages = pagesOfLeases(leases).map((content, at) => ({ number: at + 1, content }));
    writeInternal(this.#store, leasesDatabase, pages, pages.length);
  }

  /** Called after entries have been applied. */
  applied(): void {
    const table = this.committed;
    if (table === this.#applied) return;
    this.#applied = table;
    const keys = table.claims.filter(({ silentAt }) => silentAt > 0).map(silenceKey);
    this.#silences = new Map(
      keys.map((key) => [key, this.#silences.get(key) ?? this.#clock.now()]),
    );
  }

  /** Returns when this server applied the report that the claim's holder is silent, if it has. */
  silenceReportedAt(claim: StoredClaim): number | undefined {
    return this.#silences.get(silenceKey(claim));
  }

  #at(which: 'committed' | 'head'): LeaseTable {
    const database = this.#store.replicas.get(leasesDatabase)?.database;
    if (database === undefined) return emptyTable;
    const version = database[which];
    let table = this.#tables.get(version);
    if (table === undefined) {
      table = tableOf(readLeases((page) => database.page(page, version)));
      this.#tables.set(version, table);
    }
    return table;
  }
}

function silenceKey({ id, silentAt }: StoredClaim): string {
  return `${id} ${silentAt}`;
}

function tableOf(leases: StoredLeases): LeaseTable {
  const holders = new Map<string, StoredClaim>();
  for (const claim of leases.claims) {
    if (claim.state !== 'standby') for (const name of claim.databases) holders.set(name, claim);
  }
  return { ...leases, holders };
}
