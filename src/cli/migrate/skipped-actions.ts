// A DROP TABLE turns foreign keys off for its whole file, so no ON DELETE or ON UPDATE action runs.
// That normally leaves orphans, and the file fails. But if a later statement gives the old keys to
// other rows, the children change parents unnoticed, so the orphans are counted before it can.

import { Failure } from '../../base/errors.ts';
import { SqlLexer } from '../../base/sql-lexer.ts';
import { foldedName, quotedText } from '../../base/sql-names.ts';
import type { Statement } from '../sql/script-reader.ts';
import type { Migration } from './migration-files.ts';
import { ignoreMismatch } from './orphans.ts';

/** Finds a statement that takes away the parent of rows whose foreign key has an action. */
export class SkippedActions {
  readonly #file: Migration;
  readonly #query: (sql: string) => Promise<string[][]>;
  #problem: string | undefined;

  constructor(file: Migration, query: (sql: string) => Promise<string[][]>) {
    this.#file = file;
    this.#query = query;
  }

  /** Runs a part of the file's statements with `runAll`. */
  async run(
    statements: readonly Statement[],
    runAll: (statements: readonly Statement[]) => Promise<void>,
  ): Promise<void> {
    let next = 0;
    for (const [at, statement] of statements.entries()) {
      const tables = tablesLosingRows(statement);
      if (tables.length === 0) continue;
      const count = (): Promise<string[][] | undefined> =>
        this.#query(countOrphansOf(tables)).catch(ignoreMismatch);
      await runAll(statements.slice(next, at));
      const before = await count();
      await runAll([statement]);
      next = at + 1;
      const [child, parent] =
        (await count())?.find((row, key) => Number(row[2]) > Number(before?.[key]?.[2])) ?? [];
      if (child !== undefined)
        this.#problem ??= `line ${statement.line} deletes or renumbers rows of ${parent} to which rows of ${child} refer`;
    }
    await runAll(statements.slice(next));
  }

  /** @throws Failure if an action was skipped */
  check(): void {
    if (this.#problem === undefined) return;
    throw new Failure(
      `${this.#problem}, but the DROP TABLE in line ${this.#file.keysOffBy?.line} keeps their ON DELETE or ON UPDATE action from running. To have it run, move the DROP to a file of its own, or leave it out if its table is temporary. If the file is right without the action, add PRAGMA foreign_keys=OFF`,
    );
  }
}

/** Lists child, parent and number of orphans for each foreign key to these tables that has an action. */
function countOrphansOf(parents: readonly string[]): string {
  return `SELECT child.name, fk."table",
      (SELECT count(*) FROM pragma_foreign_key_check(child.name) WHERE fkid = fk.id)
    FROM main.sqlite_master child, pragma_foreign_key_list(child.name, 'main') fk
    WHERE child.type = 'table' AND fk.seq = 0 AND fk."table" COLLATE NOCASE IN (${parents.map(quotedText)})
      AND NOT (fk.on_delete IN ('NO ACTION', 'RESTRICT') AND fk.on_update IN ('NO ACTION', 'RESTRICT'))
    ORDER BY child.name, fk.id`;
}

/** Returns the target of a DELETE, UPDATE or REPLACE, and possibly some words that name no table. */
function tablesLosingRows({ row, sql }: Statement): string[] {
  if (row !== undefined && !/replace/i.test(row.form.head)) return [];
  const words: string[] = [];
  for (const lexer = new SqlLexer(Buffer.from(sql).toString()); lexer.next(); ) {
    if (lexer.kind === 'word' || lexer.kind === 'name') words.push(foldedName(lexer.unquoted()));
  }
  if (!['delete', 'update', 'replace', 'insert', 'with'].includes(words[0] ?? '')) return [];
  // The longest form is `UPDATE OR IGNORE main.t`.
  return words.flatMap((word, at) =>
    ['delete', 'update', 'replace'].includes(word) ? words.slice(at + 1, at + 5) : [],
  );
}
