import type { Index, Term } from '../base/ids.ts';
import type { Lifetime } from '../base/lifetime.ts';
import { usageDatabase, usageSchema } from '../protocol/internal-files.ts';
import { addCounts, noCounts, type UsageBatch, type UsageCounts } from '../protocol/usage-batch.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { isReserved } from './internal-databases.ts';
import type { KeyedFormat } from './keyed-file.ts';
import { type KeyedStore, KeyedTable } from './keyed-table.ts';
import type { TextRow } from './text-table.ts';

/** A `database` row has that database's totals, and a `member` row names the member's last batch. */
type RowKind = 'database' | 'member';

const usageFormat: KeyedFormat = {
  database: usageDatabase,
  name: 'usage',
  schema: usageSchema,
  formatVersion: 1,
  keyOf: ([kind, name]) => `${kind} ${name}`,
};

export function usageKey(kind: RowKind, name: string): string {
  return usageFormat.keyOf([kind, name]);
}

export interface UsageStore extends KeyedStore {
  readonly leadingTerm: Term | undefined;
}

/**
 * The usage totals of all databases, in the internal database `usageDatabase`. As with the settings,
 * a leader deletes a database's row after its drop, and any leftover row before its creation.
 */
export class StoredUsage {
  readonly #store: UsageStore;
  readonly #table: KeyedTable;
  /** The term in which a database's drop was proposed. The proposal is void in any other term. */
  readonly #droppedIn = new WeakMap<Lifetime, Term | undefined>();

  constructor(store: UsageStore) {
    this.#store = store;
    this.#table = new KeyedTable(store, usageFormat);
  }

  /** Call this once a snapshot has replaced the databases. */
  restored(): void {
    this.#table.restored();
  }

  countsOf(database: string, which: 'committed' | 'head'): UsageCounts {
    const [statements = 0, rowsReturned = 0, rowsChanged = 0, executionUs = 0] = this.#fieldsOf(
      usageKey('database', database),
      which,
    ).map(Number);
    return { statements, rowsReturned, rowsChanged, executionUs };
  }

  /** Returns true if the newest state includes this batch. */
  includes({ member, run, sequence }: Omit<UsageBatch, 'entries'>): boolean {
    const [lastRun, lastSequence] = this.#fieldsOf(usageKey('member', member), 'head');
    return run === lastRun && sequence <= Number(lastSequence);
  }

  /**
   * Proposes to add a batch, unless that has been done. Counts of a database that has since been
   * dropped are left out. The conditions of `KeyedTable.write` apply.
   */
  add(batch: UsageBatch): void {
    if (this.includes(batch)) return;
    const sums = new Map<string, UsageCounts>();
    for (const { database, index, ...counts } of batch.entries) {
      if (!this.#hasLastedSince(database, index)) continue;
      const sum = sums.get(database) ?? this.countsOf(database, 'head');
      sums.set(database, addCounts(addCounts(noCounts(), sum), counts));
    }
    const rows: TextRow[] = [['member', batch.member, `${batch.run} ${batch.sequence}`]];
    for (const [database, { executionUs, rowsChanged, rowsReturned, statements }] of sums)
      rows.push([
        'database',
        database,
        [statements, rowsReturned, rowsChanged, executionUs].join(' '),
      ]);
    this.#table.write(new Map(rows.map((row) => [usageFormat.keyOf(row), [row]])));
  }

  /** Call this before the leader proposes a transaction. */
  beforeProposal({ before, database }: SpeculativeTransaction): void {
    const isNew = this.#store.replicas.get(database.name)?.replicated === false;
    if (isNew && before.number === database.committed.number) this.#delete(database.name);
  }

  /** Call this after the leader has proposed a transaction. */
  afterProposal({ database, deletes }: SpeculativeTransaction): void {
    const { leadingTerm, replicas } = this.#store;
    const replica = deletes ? replicas.get(database.name) : undefined;
    if (replica === undefined) return;
    this.#droppedIn.set(replica.lifetime, leadingTerm);
    this.#delete(database.name);
  }

  /** Returns true if the database that had this name at a log index still has it. */
  #hasLastedSince(name: string, index: Index): boolean {
    const { leadingTerm, replicas } = this.#store;
    const replica = replicas.get(name);
    if (replica?.replicated !== true || isReserved(name, replica)) return false;
    return replica.sinceIndex <= index && this.#droppedIn.get(replica.lifetime) !== leadingTerm;
  }

  #delete(database: string): void {
    // A user's database of the reserved name reads as an empty table, so this never writes to it.
    if (database !== usageDatabase)
      this.#table.write(new Map([[usageKey('database', database), []]]));
  }

  #fieldsOf(key: string, which: 'committed' | 'head'): string[] {
    return this.#table.at(which).get(key)[0]?.[2]?.split(' ') ?? [];
  }
}
