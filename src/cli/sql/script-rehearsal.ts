import { Failure, isExpected } from '../../base/errors.ts';
import { internalHint } from '../../base/sql-hints.ts';
import { statementKindOf } from '../../base/sql-kinds.ts';
import { signalOf } from '../../wire/deadline.ts';
import type { NewSession } from '../each-database.ts';
import { explain } from '../failure.ts';
import { lostData, takeCensus } from '../migrate/census.ts';
import { forkSessions } from '../migrate/fork-sessions.ts';
import type { Rehearsal } from '../migrate/rehearsal.ts';
import { scriptRehearsalText } from '../migrate/rehearsal-text.ts';
import { schemaEditsOf } from '../migrate/schema-edits.ts';
import { listObjects, vanishedIn } from '../migrate/vanished-objects.ts';
import { say, type Terminal } from '../output/terminal.ts';
import type { SqlRunner } from '../sql-runner.ts';
import type { Statement } from './script-reader.ts';

/**
 * Runs a script in a session.
 * @param onRan in a rehearsal, must be awaited after each statement that is not a plain INSERT
 */
export type RunScript = (runner: SqlRunner, onRan?: OnRan) => Promise<void>;
export type OnRan = (statement: Statement) => Promise<void>;

/**
 * Runs a script on a private fork of a database, and reports what happened to it. The script's
 * session can only ever get the fork's connection. Nothing is retried, since results have been printed.
 * @throws ForkLost
 */
export async function rehearseScript(
  database: string,
  newSession: NewSession,
  timeoutMs: number,
  run: RunScript,
): Promise<Rehearsal> {
  const onFork = forkSessions(database, newSession);
  const queryIn = (runner: SqlRunner) => (sql: string) =>
    runner.texts(internalHint + sql, signalOf({ timeoutMs }));
  // A session of its own sees neither the script's temporary tables nor its open transaction.
  const inspect = async () => {
    const query = queryIn(onFork());
    return { census: await takeCensus(query), objects: await query(listObjects) };
  };
  const before = await inspect();
  const runner = onFork();
  const tally = new Tally(async () => Number(await queryIn(runner)('SELECT total_changes()')));
  let ending: Pick<Rehearsal, 'outcome' | 'changedRows' | 'error'>;
  try {
    await run(runner, (statement) => tally.add(statement));
    ending = { outcome: 'migrates', changedRows: await tally.end() };
  } catch (error) {
    if (!isExpected(error)) throw error;
    ending = { outcome: 'fails', error: explain(error, {}).line ?? '' };
  }
  // If the script has failed because the fork has ended, this throws.
  const after = await inspect();
  const file = { name: 'the script', schemaStatements: tally.committedSchemaStatements };
  const lost = [
    ...lostData(before.census, after.census, schemaEditsOf(file)),
    ...vanishedIn([{ file, before: before.objects, after: after.objects }], []),
  ];
  return { database, ...ending, lost };
}

/**
 * Prints the findings on stderr, because stdout has the script's results.
 * @throws Failure if any rehearsal has failed
 */
export function reportRehearsals(terminal: Terminal, all: Rehearsal[], isEach: boolean): void {
  say(terminal, `\n${scriptRehearsalText(all, isEach)}`);
  const summary = 'this was a rehearsal, and nothing was changed';
  if (all.some(({ error }) => error !== undefined)) throw new Failure(summary);
  say(terminal, summary);
}

/** Follows a session's transactions, to leave out what it has rolled back. */
class Tally {
  readonly #totalChanges: () => Promise<number>;
  readonly #schemaStatements: Statement[] = [];
  /** How much had been done when the transaction and each of its savepoints began. */
  readonly #marks: { name: string | undefined; rows: number; statements: number }[] = [];
  #undoneRows = 0;

  constructor(totalChanges: () => Promise<number>) {
    this.#totalChanges = totalChanges;
  }

  get committedSchemaStatements(): Statement[] {
    return this.#schemaStatements.slice(0, this.#marks[0]?.statements);
  }

  async add(statement: Statement): Promise<void> {
    const [statements, marks] = [this.#schemaStatements, this.#marks];
    if (statementKindOf(statement.sql) === 'schema') statements.push(statement);
    const { control } = statement.effects;
    if (control === undefined) return;
    const { action } = control;
    const name = 'name' in control ? control.name : undefined;
    const at = name === undefined ? 0 : marks.findLastIndex((mark) => mark.name === name);
    const mark = marks[at];
    if (action === 'begin' || action === 'savepoint') {
      marks.push({ name, rows: await this.#rows(), statements: statements.length });
    } else if (mark !== undefined) {
      marks.length = action === 'rollback-to' ? at + 1 : at;
      if (action === 'commit' || action === 'release') return;
      this.#undoneRows = (await this.#totalChanges()) - mark.rows;
      statements.length = mark.statements;
    }
  }

  /** Returns the number of rows that committed statements, their triggers and cascades have changed. */
  async end(): Promise<number> {
    return this.#marks[0]?.rows ?? this.#rows();
  }

  async #rows(): Promise<number> {
    return (await this.#totalChanges()) - this.#undoneRows;
  }
}
