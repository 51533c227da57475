import { AttachedMap } from '../base/attached-map.ts';
import type { Clock } from '../base/clock.ts';
import type { Lifetime } from '../base/lifetime.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { MemberStatement } from '../protocol/statement-statistics.ts';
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
  readonly #tables = new AttachedMap<Lifetime, StatementTable>();

  constructor(deps: ServerStatisticsDependencies) {
    this.#deps = deps;
    this.#statistics = new StatementStatistics(deps.maxBytes, () =>
      this.#select().map(([, table]) => table),
    );
  }

  /** Returns the meter for a new session. */
  readonly observe = (
    name: string,
    lifetime: () => Lifetime,
    connection: Connection,
  ): StatementMeter => {
    const { clock, maxBytes } = this.#deps;
    const statistics = maxBytes === 0 ? undefined : this.#statistics;
    const table = (): StatementTable => this.#tableOf(name, lifetime());
    return new StatementMeter({ clock, connection, statistics, table });
  };

  /**
   * Describes the statements of one database, or of all.
   * @param isCurrent the result of `Shared.provesCurrent`
   */
  *statementsOf(name: string | undefined, isCurrent = true): Generator<MemberStatement> {
    const { clock } = this.#deps;
    const epochOffsetMs = (clock.wallMs?.() ?? 0) - clock.now();
    for (const [database, table] of this.#select(name)) {
      for (const statement of statementsOf(table, textOfName(database), epochOffsetMs))
        yield isCurrent ? statement : { ...statement, isOutdated: true };
    }
  }

  reset(name: string | undefined): void {
    for (const [, table] of this.#select(name)) table.clear();
  }

  #tableOf(database: string, lifetime: Lifetime): StatementTable {
    let table = this.#tables.get(lifetime);
    if (table === undefined) {
      table = Object.assign(new Map(), { database });
      this.#tables.set(lifetime, table);
    }
    return table;
  }

  #select(only?: string): [name: string, table: StatementTable][] {
    const tables: [string, StatementTable][] = [];
    const { replicas } = this.#deps.machine;
    const { databases } = this.#statistics;
    for (const name of only === undefined ? databases : [only]) {
      const replica = replicas.get(name);
      const table = replica && this.#tables.get(replica.lifetime);
      if (table !== undefined && table.size > 0) tables.push([name, table]);
      else databases.delete(name);
    }
    return tables;
  }
}
