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
export function schemaEditsOf({
  schemaStatements,
}: Pick<Migration, 'schemaStatements'>): SchemaEdit[] {
  return schemaStatements.flatMap(({ sql }): SchemaEdit[] => {
    const [verb, type = '', ...tokens] = leadingTokens(sql, maxTokens).map(foldedName);
    if (verb !== 'drop' && verb !== 'alter') return [];
    const [name = '', action, ...rest] = fromName(tokens);
    if (action === 'add') return [];
    if (action !== 'rename') return [{ verb, type, name }];
    return [{ verb, type, name, rename: { column: rest.at(-3), to: rest.at(-1) ?? '' } }];
  });
}

/** Whether a file has a statement that creates this object. */
export function creates(file: Migration, type: string, name: string): boolean {
  return file.schemaStatements.some(({ sql }) => {
    const [verb, ...tokens] = leadingTokens(sql, maxTokens).map(foldedName);
    if (tokens[0] === 'unique') tokens.shift();
    return verb === 'create' && tokens.shift() === type && fromName(tokens)[0] === foldedName(name);
  });
}

/** Skips the `IF [NOT] EXISTS` and the schema that may precede an object's name. */
function fromName(tokens: readonly string[]): string[] {
  const rest = tokens.slice(tokens[0] === 'if' ? tokens.indexOf('exists') + 1 : 0);
  return rest.slice(rest[1] === '.' ? 2 : 0);
}
