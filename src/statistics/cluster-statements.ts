import type { Shared } from '../gateway/sessions/shared.ts';
import { nameOfText } from '../protocol/kinds.ts';
import type {
  MemberStatement,
  StatementQuery,
  StatementReport,
  UnreachableMember,
} from '../protocol/statement-statistics.ts';
import { stepWork, yieldIfSliceExpired } from '../runtime/slices/time-slice.ts';
import { Connection } from '../wire/connection.ts';
import { isUnknownRequest } from '../wire/queries/cluster.ts';
import type { Dial } from '../wire/socket.ts';
import type { ServerStatistics } from './server-statistics.ts';
import { StatementSums } from './statement-report.ts';

const timeoutMs = 3000;

/** Selects databases by name. */
type Filter = (database: string) => boolean;

/** Reads and resets the statement statistics of all members. */
export class ClusterStatements {
  readonly #own: ServerStatistics;
  readonly #shared: Shared;
  readonly #dial: Dial;

  constructor(own: ServerStatistics, shared: Shared, dial: Dial) {
    this.#own = own;
    this.#shared = shared;
    this.#dial = dial;
  }

  async report(
    query: StatementQuery,
    isVisible: (statement: MemberStatement) => boolean = () => true,
  ): Promise<StatementReport> {
    const sums = new StatementSums();
    const unanswered = await this.#collect(query.database, (statement) => {
      if (isVisible(statement)) sums.add(statement);
    });
    return { ...sums.report(query), unanswered };
  }

  /** Resets one database, or else all that `owns` selects. */
  async reset(database?: string, owns?: Filter): Promise<Pick<StatementReport, 'unanswered'>> {
    const names = new Set<string | undefined>();
    const unanswered: UnreachableMember[] = [];
    if (database !== undefined || owns === undefined) names.add(database && nameOfText(database));
    else {
      // Ask all members for the names, because this one may be a witness or lag behind.
      const missing = await this.#collect(undefined, (statement) => {
        if (owns(statement.database)) names.add(nameOfText(statement.database));
      });
      unanswered.push(...missing);
    }
    for (const name of names) this.#own.reset(name);
    const failed = await this.#withOthers(async (ask) => {
      for (const name of names) await ask(name, true);
    }, unanswered);
    return { unanswered: [...unanswered, ...failed] };
  }

  async #collect(
    database: string | undefined,
    take: (statement: MemberStatement) => void,
  ): Promise<UnreachableMember[]> {
    const name = database && nameOfText(database);
    const takeAll = async (statements: Iterable<MemberStatement>): Promise<void> => {
      for (const statement of statements) {
        take(statement);
        const pause = yieldIfSliceExpired(stepWork + statement.sql.length);
        if (pause !== undefined) await pause;
      }
    };
    const [unanswered] = await Promise.all([
      this.#withOthers(async (ask) => takeAll(parsed(await ask(name, false)))),
      this.#shared
        .provesCurrent()
        .then((isCurrent) => takeAll(this.#own.statementsOf(name, isCurrent))),
    ]);
    return unanswered;
  }

  /** Runs `use` for every other member at once, and returns the members for which it failed. */
  async #withOthers(
    use: (ask: (name: string | undefined, resets: boolean) => Promise<string>) => Promise<void>,
    skipped: readonly UnreachableMember[] = [],
  ): Promise<UnreachableMember[]> {
    const { consensus, server } = this.#shared;
    const others = consensus.latest.configuration.servers.filter(
      ({ address, id }) => id !== server.id && !skipped.some((one) => one.address === address),
    );
    const signal = AbortSignal.timeout(timeoutMs);
    const failures = others.map(async ({ address }): Promise<UnreachableMember[]> => {
      let connection: Connection | undefined;
      try {
        const open = await Connection.open(address, signal, this.#dial);
        connection = open;
        await use(async (filename = '', resets) => {
          const request = { format: 0n, filename, resets: BigInt(resets) };
          return (await open.ask({ kind: 'statistics', ...request }, 'report', signal)).report;
        });
        return [];
      } catch (error) {
        return [{ address, reason: reasonOf(error, signal) }];
      } finally {
        connection?.close();
      }
    });
    return (await Promise.all(failures)).flat();
  }
}

function* parsed(lines: string): Generator<MemberStatement> {
  for (const line of lines.split('\n')) if (line !== '') yield JSON.parse(line);
}

function reasonOf(error: unknown, signal: AbortSignal): string {
  if (isUnknownRequest(error)) return 'it runs C dqlite, which keeps no statistics';
  return signal.aborted ? `no response within ${timeoutMs} ms` : (error as Error).message;
}
