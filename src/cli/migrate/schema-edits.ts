import { leadingTokens } from '../../base/sql-kinds.ts';
import { foldedName } from '../../base/sql-names.ts';
import type { Migration } from './migration-files.ts';

/** A DROP or ALTER statement. All words and names are case-folded. */
export interface SchemaEdit {
  readonly verb: 'drop' | 'alter';
  /** The kind of object, as in `sqlite_schema`. */
  readonly type: string;
  readonly name: string;
  /** The new name of the table or, if `column` is set, of that column. */
  readonly rename?: { readonly column: string | undefined; readonly to: string };
}

/** The length of `ALTER TABLE main.t RENAME COLUMN a TO b`. */
const maxTokens = 10;

/** Lists the statements of a file that may remove or rename an object. */
export function schemaEditsOf({ statements }: Migration): SchemaEdit[] {
  return statements.flatMap(({ sql }): SchemaEdit[] => {
    const [verb, type = '', ...tokens] = leadingTokens(sql, maxTokens).map(foldedName);
    if (verb !== 'drop' && verb !== 'alter') return [];
    if (tokens[0] === 'if' && tokens[1] === 'exists') tokens.splice(0, 2);
    if (tokens[1] === '.') tokens.splice(0, 2);
    const [name = '', action, ...rest] = tokens;
    if (action !== 'rename') return [{ verb, type, name }];
    return [{ verb, type, name, rename: { column: rest.at(-3), to: rest.at(-1) ?? '' } }];
  });
}
