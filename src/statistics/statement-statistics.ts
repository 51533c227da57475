import {
  durationBucket,
  durationBuckets,
  type MemberStatement,
} from '../protocol/statement-statistics.ts';
import type { Work } from '../sql/engine.ts';
import type { StatementFingerprint } from '../sql/statement-fingerprint.ts';

/** An upper bound on the heap memory of an entry, apart from its text. */
const entryBytes = 1536;
/** The share of the memory that is reserved for the statements with the highest total time. */
const protectedShare = 1 / 2;
/** Eviction has to sort all entries, so it frees a good part of the memory at once. */
const keptShare = 3 / 4;

/** One execution of a statement. */
export interface Call extends Readonly<Work> {
  readonly failed: boolean;
  readonly durationMs: number;
  readonly endedAt: number;
  readonly lockWaitMs: number;
  readonly rowsReturned: number;
  readonly rowsChanged: number;
}

class Entry {
  readonly fingerprint: StatementFingerprint;
  readonly table: StatementTable;
  calls = 0;
  errors = 0;
  totalMs = 0;
  maxMs = 0;
  lockWaitMs = 0;
  rowsReturned = 0;
  rowsChanged = 0;
  fullScanSteps = 0;
  sorts = 0;
  autoIndexRows = 0;
  vmSteps = 0;
  endedAt = 0;
  readonly durations = new Array<number>(durationBuckets).fill(0);

  constructor(fingerprint: StatementFingerprint, table: StatementTable) {
    this.fingerprint = fingerprint;
    this.table = table;
  }

  add(call: Call): void {
    const { durationMs } = call;
    this.calls++;
    if (call.failed) this.errors++;
    this.totalMs += durationMs;
    if (durationMs > this.maxMs) this.maxMs = durationMs;
    this.lockWaitMs += call.lockWaitMs;
    this.rowsReturned += call.rowsReturned;
    this.rowsChanged += call.rowsChanged;
    this.fullScanSteps += call.fullScanSteps;
    this.sorts += call.sorts;
    this.autoIndexRows += call.autoIndexRows;
    this.vmSteps += call.vmSteps;
    this.endedAt = call.endedAt;
    (this.durations[durationBucket(durationMs)] as number)++;
  }
}

/** The statements of one database, by `StatementFingerprint.id`. */
export type StatementTable = Map<number, Entry> & { readonly database: string };

/**
 * Keeps the statistics of all databases within one memory limit. The statements with the highest
 * total time are never evicted, so a flood of cheap ones cannot displace them. The others are
 * evicted in LRU order, so a new statement that keeps running can work its way up.
 */
export class StatementStatistics {
  /** Includes the name of each table that has an entry. The owner of the tables removes the others. */
  readonly databases = new Set<string>();
  readonly #maxBytes: number;
  readonly #tables: () => Iterable<StatementTable>;
  /** Includes entries that have been reset or deleted since the last eviction. */
  #bytes = 0;

  /** @param tables returns the tables of all databases that currently exist */
  constructor(maxBytes: number, tables: () => Iterable<StatementTable>) {
    this.#maxBytes = maxBytes;
    this.#tables = tables;
  }

  record(table: StatementTable, fingerprint: StatementFingerprint, call: Call): void {
    (table.get(fingerprint.id) ?? this.#create(table, fingerprint))?.add(call);
  }

  #create(table: StatementTable, fingerprint: StatementFingerprint): Entry | undefined {
    const bytes = bytesOf(fingerprint);
    if (bytes > this.#maxBytes * (1 - keptShare)) return undefined;
    if (this.#bytes + bytes > this.#maxBytes) this.#evict();
    const entry = new Entry(fingerprint, table);
    table.set(fingerprint.id, entry);
    this.databases.add(table.database);
    this.#bytes += bytes;
    return entry;
  }

  #evict(): void {
    const entries = Array.from(this.#tables(), (table) => [...table.values()]).flat();
    this.#bytes = 0;
    /** Keeps the leading entries up to a share of the memory, and returns the rest. */
    const keep = (sorted: Entry[], share: number): Entry[] => {
      let count = 0;
      for (const { fingerprint } of sorted) {
        if (this.#bytes + bytesOf(fingerprint) > this.#maxBytes * share) break;
        this.#bytes += bytesOf(fingerprint);
        count++;
      }
      return sorted.slice(count);
    };
    const cheap = keep(
      entries.sort((a, b) => b.totalMs - a.totalMs),
      protectedShare,
    );
    const stale = keep(
      cheap.sort((a, b) => b.endedAt - a.endedAt),
      keptShare,
    );
    for (const { fingerprint, table } of stale) table.delete(fingerprint.id);
  }
}

function bytesOf({ sql }: StatementFingerprint): number {
  return entryBytes + 2 * sql.length;
}

/**
 * Describes the statements of a database, one at a time.
 * @param epochOffsetMs converts `Call.endedAt` to milliseconds since the epoch
 */
export function* statementsOf(
  table: StatementTable,
  database: string,
  epochOffsetMs: number,
): Generator<MemberStatement> {
  // Copy the entries, because an eviction during a pause could make one statement appear twice.
  for (const { durations, endedAt, fingerprint, table: _, ...totals } of [...table.values()]) {
    const used: [number, number][] = [];
    for (let bucket = 0; bucket < durationBuckets; bucket++) {
      if (durations[bucket] !== 0) used.push([bucket, durations[bucket] as number]);
    }
    yield {
      id: fingerprint.id.toString(16).padStart(14, '0'),
      database,
      sql: fingerprint.sql,
      canExplain: fingerprint.canExplain,
      ...totals,
      lastAt: Math.round(endedAt + epochOffsetMs),
      durations: used,
    };
  }
}
