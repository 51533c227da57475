import { quotedName } from '../base/sql-names.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Parameter } from './values.ts';

/**
 * A value that can be interpolated into the `sql` template: a parameter, a list of parameters for
 * IN, or another `sql` fragment.
 */
export type SqlPart = Parameter | Sql | readonly Parameter[];

/** A statement or fragment together with its parameters. See `sql`. */
export class Sql {
  readonly text: string;
  readonly parameters: readonly Parameter[];

  /** @internal */
  constructor(text: string, parameters: readonly Parameter[]) {
    this.text = text;
    this.parameters = parameters;
  }
}

/**
 * A template tag for statements. Each interpolated value is bound as a parameter and never spliced
 * into the SQL text, which prevents SQL injection:
 *
 *     sql`SELECT * FROM notes WHERE author = ${name} AND id IN ${[1, 2, 3]}`
 *
 * A nested `sql` fragment is inlined along with its parameters.
 */
export function sql(texts: TemplateStringsArray, ...parts: readonly SqlPart[]): Sql {
  if (!Array.isArray(texts) || !('raw' in texts)) {
    throw new ClientError(
      'misuse',
      'write sql`…` and not sql(…), so that the values stay parameters',
    );
  }
  return joined(texts, parts);
}

/**
 * Quotes a table or column name. For example, `sql.id('notes', 'text')` produces "notes"."text".
 */
sql.id = (...names: readonly string[]): Sql => {
  return new Sql(names.map(quotedName).join('.'), []);
};

/**
 * Builds the column list and VALUES clause of an INSERT. All rows must have the same keys.
 *
 *     sql`INSERT INTO notes ${sql.values([{ text: 'a' }, { text: 'b' }])}`
 */
sql.values = (rows: readonly { readonly [column: string]: Parameter }[]): Sql => {
  const columns = Object.keys(rows[0] ?? {});
  if (columns.length === 0) throw new ClientError('misuse', 'sql.values needs a row with a column');
  const known = new Set(columns);
  for (const [index, row] of rows.entries()) {
    const odd =
      Object.keys(row).find((name) => !known.has(name)) ??
      columns.find((name) => !Object.hasOwn(row, name));
    if (odd === undefined) continue;
    const message = `only one of the rows 0 and ${index} has the key "${odd}": give all rows of sql.values the same keys, with null for a missing value`;
    throw new ClientError('misuse', message);
  }
  const placeholders = `(${columns.map(() => '?').join(', ')})`;
  const names = columns.map((name) => sql.id(name).text).join(', ');
  const text = `(${names}) VALUES ${rows.map(() => placeholders).join(', ')}`;
  return new Sql(
    text,
    rows.flatMap((row) => columns.map((name) => row[name])),
  );
};

function joined(texts: readonly string[], parts: readonly SqlPart[]): Sql {
  const parameters: Parameter[] = [];
  let text = texts[0] ?? '';
  for (const [i, part] of parts.entries()) {
    if (part instanceof Sql) {
      text += part.text;
      parameters.push(...part.parameters);
    } else if (isList(part)) {
      text += `(${part.map(() => '?').join(', ')})`;
      parameters.push(...part);
    } else {
      text += '?';
      parameters.push(part);
    }
    text += texts[i + 1] ?? '';
  }
  return new Sql(text, parameters);
}

function isList(part: SqlPart): part is readonly Parameter[] {
  return Array.isArray(part);
}
