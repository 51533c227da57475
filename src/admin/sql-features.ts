import { labelOf, replacedPragma } from '../base/missing-sql.ts';
import { internalHint } from '../base/sql-hints.ts';
import { quotedName } from '../base/sql-names.ts';
import { ClientError } from '../wire/client-error.ts';
import type { LeaderAccess } from './leader-access.ts';

/** What a server's SQLite has. See `labelOf`. */
export interface SqlFeatures {
  readonly all: readonly string[];
  /** The definitions of SQLite and dqlited that an extension has replaced. */
  readonly replaced: readonly string[];
}

/** Asks the leader with plain SQL, which every release and C dqlite answer. Creates no database. */
export function askForSqlFeatures(leader: LeaderAccess, database: string): Promise<SqlFeatures> {
  return leader.withRetries(() =>
    leader.withDatabase(database, async (opened) => {
      const list = async (pragma: string): Promise<string[][]> => {
        const found: string[][] = [];
        try {
          for await (const { rows } of opened.query(internalHint + pragma, [], leader.signal)) {
            for (const row of rows) {
              found.push(row.map((one) => (one.type === 'null' ? '' : String(one.value))));
            }
          }
        } catch (error) {
          // The database may be corrupt, or the server's SQLite may lack the pragma.
          if (!(error instanceof ClientError && error.code === 'refused')) throw error;
        }
        return found;
      };
      const functions = (await list('PRAGMA function_list')).map(([name = '']) =>
        labelOf('function', name),
      );
      const collations = await usableCollations(await list('PRAGMA collation_list'), list);
      const modules = (await list('PRAGMA module_list')).map(([name = '']) =>
        labelOf('module', name),
      );
      const [[listed] = []] = await list(`PRAGMA ${replacedPragma}`);
      return {
        all: [...functions, ...collations, ...modules],
        replaced: listed ? JSON.parse(listed) : [],
      };
    }),
  );
}

/** SQLite also lists the collations that the database's present schema merely mentions. */
async function usableCollations(
  rows: readonly string[][],
  list: (sql: string) => Promise<string[][]>,
): Promise<string[]> {
  const usable: string[] = [];
  for (const [, name = ''] of rows) {
    const results = await list(`SELECT NULL = '' COLLATE ${quotedName(name)}`);
    if (results.length > 0) usable.push(labelOf('collation', name));
  }
  return usable;
}
