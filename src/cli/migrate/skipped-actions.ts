// A DROP TABLE turns foreign keys off for its whole file, so the file's DELETE and UPDATE statements
// run no actions. That normally leaves orphans, and the file fails. But if the file gives the old keys
// to other rows, the children silently change parents.

import { Failure } from '../../base/errors.ts';
import { firstKeyword } from '../../base/sql-kinds.ts';
import { SqlLexer } from '../../base/sql-lexer.ts';
import { foldedName, quotedName, quotedText } from '../../base/sql-names.ts';
import type { Statement } from '../sql/script-reader.ts';
import type { Migration } from './migration-files.ts';

type Query = (sql: string) => Promise<string[][]>;

/** Lists each foreign key that has an action: child, parent, event, and pairs of columns as JSON. */
const listActions = `SELECT child.name, parent.name, event.value, json_group_array(json_array(fk."from",
    coalesce(fk."to", (SELECT name FROM pragma_table_xinfo(parent.name, 'main') WHERE pk = fk.seq + 1), 'rowid')))
  FROM main.sqlite_master child, pragma_foreign_key_list(child.name, 'main') fk,
    main.sqlite_master parent, json_each('["DELETE","UPDATE"]') event
  WHERE child.type = 'table' AND parent.type = 'table' AND parent.name = fk."table" COLLATE NOCASE
    AND iif(event.value = 'DELETE', fk.on_delete, fk.on_update) NOT IN ('NO ACTION', 'RESTRICT')
  GROUP BY child.name, fk.id, event.value`;

const createLog = 'CREATE TEMP TABLE dqlited_skipped (line, event, child, parent)';

/** Finds the actions that a file skips for child tables which it does not take care of itself. */
export class SkippedActions {
  readonly #file: Migration;
  readonly #query: Query;
  #names: ReadonlySet<string> | undefined;
  #hasLog = false;

  constructor(file: Migration, query: Query) {
    this.#file = file;
    this.#query = query;
  }

  /** Runs the file's statements. Triggers would obstruct a schema change, so only the others have them. */
  async run(runAll: (statements: readonly Statement[]) => Promise<void>): Promise<void> {
    const { statements } = this.#file;
    for (let start = 0, end = 0; start < statements.length; start = end) {
      const isWatched = mayRemoveKeys(statements[start]);
      while (end < statements.length && mayRemoveKeys(statements[end]) === isWatched) end++;
      const triggers = isWatched ? await this.#createTriggers(statements[start]?.line) : [];
      await runAll(statements.slice(start, end));
      for (const name of triggers) await this.#query(`DROP TRIGGER temp.${name}`);
    }
  }

  /** @throws Failure if an action was skipped */
  async check(): Promise<void> {
    const [skipped] = this.#hasLog ? await this.#query('SELECT * FROM temp.dqlited_skipped') : [];
    if (skipped === undefined) return;
    const [line, event, child, parent] = skipped;
    throw new Failure(
      `rows of ${child} would refer to other rows of ${parent} than before: the DROP TABLE in line ${this.#file.keysOffBy?.line} turns foreign keys off for the whole file, so their ON ${event} action does not run from line ${line} on. Move the DROP to a file of its own, or leave it out if its table is temporary. If ${child} is meant to stay as it is, add PRAGMA foreign_keys=OFF`,
    );
  }

  async #createTriggers(line = 0): Promise<string[]> {
    const triggers: string[] = [];
    for (const [child = '', parent = '', event = '', json = ''] of await this.#query(listActions)) {
      const columns: [from: string, to: string][] = JSON.parse(json);
      const needed = event === 'DELETE' ? [child] : [child, ...columns.map(([from]) => from)];
      if (needed.every((name) => this.#mentions(name))) continue;
      const pairs = columns.map((pair) => pair.map(quotedName));
      const refers = pairs.map(([from, to]) => `old.${to} = c.${from}`).join(' AND ');
      const changes = pairs.map(([, to]) => `old.${to} IS NOT new.${to}`).join(' OR ');
      const name = `dqlited_skips_${triggers.length}`;
      if (!this.#hasLog) await this.#query(createLog);
      this.#hasLog = true;
      await this.#query(`CREATE TEMP TRIGGER ${name} AFTER ${event} ON main.${quotedName(parent)}
        WHEN (${event === 'DELETE' || changes}) AND NOT EXISTS (SELECT 1 FROM dqlited_skipped)
          AND EXISTS (SELECT 1 FROM main.${quotedName(child)} c WHERE ${refers})
        BEGIN INSERT INTO dqlited_skipped VALUES (${line}, ${[event, child, parent].map(quotedText)}); END`);
      triggers.push(name);
    }
    return triggers;
  }

  #mentions(name: string): boolean {
    this.#names ??= new Set(this.#file.statements.flatMap(namesIn));
    return this.#names.has(foldedName(name));
  }
}

function mayRemoveKeys(statement: Statement | undefined): boolean {
  return /^(DELETE|UPDATE|WITH)$/.test(firstKeyword(statement?.sql ?? ''));
}

function namesIn({ sql }: Statement): string[] {
  const names: string[] = [];
  for (const lexer = new SqlLexer(Buffer.from(sql).toString()); lexer.next(); ) {
    if (lexer.kind === 'word' || lexer.kind === 'name') names.push(foldedName(lexer.unquoted()));
  }
  return names;
}
