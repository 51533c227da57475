import type { Clock } from '../base/clock.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { MemberStatement } from '../protocol/statement-statistics.ts';
import type { Replica } from '../replica/replica.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import type { Connection } from '../sql/engine.ts';
import { StatementMeter } from './statement-meter.ts';
import { StatementStatistics, type StatementTable, statementsOf } from './statement-statistics.ts';

export interface ServerStatisticsDependencies {
  readonly clock: Clock;
  readonly machine: Pick<SqlStateMachine, 'replicas'>;
  /** The memory for the statistics of all databases. 0 disables them. */
  readonly maxBytes: number;
}

/** The statistics on the statements that this server has executed, by database. */
export class ServerStatistics {
  readonly #deps: ServerStatisticsDependencies;
  readonly #statistics: StatementStatistics;
  readonly #tables = new WeakMap<Replica, StatementTable>();

  constructor(deps: ServerStatisticsDependencies) {
    this.#deps = deps;
    this.#statistics = new StatementStatistics(deps.maxBytes, () =>
      this.#select().map(([, table]) => table),
    );
  }

  /** Returns the meter for a new session, unless the statistics are disabled. */
  readonly observe = (replica: Replica, connection: Connection): StatementMeter | undefined => {
    const { clock, maxBytes } = this.#deps;
    if (maxBytes === 0) return undefined;
    const table = this.#tables.get(replica) ?? this.#createTable(replica);
    return new StatementMeter({ clock, connection, statistics: this.#statistics, table });
  };

  /** Describes the statements of one database, or of all. */
  *statementsOf(name: string | undefined): Generator<MemberStatement> {
    const { clock } = this.#deps;
    const epochOffsetMs = (clock.wallMs?.() ?? 0) - clock.now();
    for (const [database, table] of this.#select(name)) {
      yield* statementsOf(table, textOfName(database), epochOffsetMs);
    }
  }

  reset(name: string | undefined): void {
    for (const [, table] of this.#select(name)) table.clear();
  }

  #createTable(replica: Replica): StatementTable {
    const table: StatementTable = new Map();
    this.#tables.set(replica, table);
    // The name may go to another tenant next.
    replica.onDeleted = () => table.clear();
    return table;
  }

  #select(only?: string): [name: string, table: StatementTable][] {
    const tables: [string, StatementTable][] = [];
    for (const [name, replica] of this.#deps.machine.replicas) {
      const table = this.#tables.get(replica);
      if (table !== undefined && (only ?? name) === name) tables.push([name, table]);
    }
    return tables;
  }
}
