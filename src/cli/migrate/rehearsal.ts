import { isExpected } from '../../base/errors.ts';
import { isServerError } from '../../wire/client-error.ts';
import type { NewSession } from '../each-database.ts';
import { explain } from '../failure.ts';
import { type LostData, lostData, takeCensus } from './census.ts';
import { ForkLost, forkSessions } from './fork-sessions.ts';
import { Migrator, type MigratorOptions } from './migrator.ts';
import { schemaEditsOf } from './schema-edits.ts';
import type { VanishedObject } from './vanished-objects.ts';

/** What a real run would do to one database. This is also the format of `--json`. */
export interface Rehearsal {
  readonly database: string;
  readonly outcome: 'migrates' | 'fails' | 'current' | 'dropped' | 'unknown';
  /** Why the run would fail, or why the outcome is unknown. */
  readonly error?: string;
  /** The file and line that would fail, where the error has them. */
  readonly file?: string | undefined;
  readonly line?: number | undefined;
  /** The files that would be applied. Those before a failure stay applied, and have their effects. */
  readonly applied?: readonly string[];
  /** The file that would hold the write lock longest. */
  readonly longestLock?: { readonly file: string; readonly ms: number } | undefined;
  readonly sizeBytes?: BeforeAndAfter<number>;
  readonly usedBytes?: BeforeAndAfter<number>;
  /** The number of rows in each table. */
  readonly rows?: BeforeAndAfter<Record<string, number>>;
  /** Only for `dqlited sql`: the rows that the script would change, as `total_changes()` counts. */
  readonly changedRows?: number;
  readonly lost?: readonly (LostData | VanishedObject)[];
}

interface BeforeAndAfter<T> {
  readonly before: T;
  readonly after: T;
}

type Failed = Pick<Rehearsal, 'error' | 'file' | 'line'>;

/** Rehearsals that overlap queue for the leader, and each would report that wait as its own. */
export const rehearsalsAtOnce = 1;
/** How often a rehearsal is begun if failovers keep ending its fork. */
const maxAttempts = 5;

/** Migrates a private fork of a database, and reports what happened to it. */
export async function rehearse(
  database: string,
  newSession: NewSession,
  options: MigratorOptions,
): Promise<Rehearsal> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await rehearseOn(new Migrator(forkSessions(database, newSession), options), database);
    } catch (error) {
      if (!(error instanceof ForkLost) || attempt === maxAttempts) throw error;
    }
  }
}

async function rehearseOn(migrator: Migrator, database: string): Promise<Rehearsal> {
  const before = await migrator.read(takeCensus);
  let failure: Failed | undefined;
  try {
    await migrator.migrate(await migrator.plan());
  } catch (error) {
    if (error instanceof ForkLost || !isExpected(error)) throw error;
    failure = await failureOf(error, migrator);
  }
  const { applied, longestLock, vanished } = migrator;
  const after = failure && applied.length === 0 ? before : await migrator.read(takeCensus);
  if (await migrator.isDropped()) return { database, outcome: 'dropped' };
  const rowsOf = ({ tables }: typeof before): Record<string, number> =>
    Object.fromEntries(Array.from(tables.values(), ({ count, name }) => [name, count]));
  return {
    database,
    outcome: failure === undefined ? 'migrates' : 'fails',
    ...failure,
    applied: applied.map(({ name }) => name),
    longestLock,
    sizeBytes: { before: before.sizeBytes, after: after.sizeBytes },
    usedBytes: { before: before.usedBytes, after: after.usedBytes },
    rows: { before: rowsOf(before), after: rowsOf(after) },
    lost: [...lostData(before, after, applied.flatMap(schemaEditsOf)), ...vanished],
  };
}

async function failureOf(cause: Error, migrator: Migrator): Promise<Failed> {
  const { file, line } = migrator.position;
  const lacksLine = line === undefined && isServerError(cause, 'overMaxSize');
  const found = lacksLine ? await migrator.lineOverMaxSize() : undefined;
  if (found === undefined) return { error: explain(cause, {}).line ?? '', file, line };
  const error = cause.message.replace(`${file}:`, () => `${file}, line ${found}:`);
  return { error, file, line: found };
}
