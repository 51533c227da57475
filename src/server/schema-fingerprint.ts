import { createHash } from 'node:crypto';
import { SqlLexer } from '../base/sql-lexer.ts';
import { foldedName } from '../base/sql-names.ts';
import { textCache } from '../base/text-cache.ts';
import type { Database } from '../vfs/versions/database.ts';
import { storedSchemaOf } from './stored-schema.ts';

/** Tenants share their definitions, so a list of them all parses each definition once. */
const digests = textCache<string>(1024 ** 2);
const fingerprintLength = 12;

/**
 * Returns a short hash of a database's tables, indexes, views and triggers. It does not depend on
 * their order, on comments, whitespace, case or the quoting of names, or on the tables of SQLite
 * and dqlited. It is empty if the schema cannot be read.
 */
export function schemaFingerprintOf(database: Database): string {
  const definitions = storedSchemaOf(database, database.committed)
    ?.filter(({ name }) => !/^(sqlite|dqlited)_/.test(name))
    .map(({ sql }) => digestOf(sql));
  return definitions ? sha256(definitions.sort().join()).slice(0, fingerprintLength) : '';
}

function digestOf(sql: string): string {
  let digest = digests.get(sql);
  if (digest !== undefined) return digest;
  const tokens: string[] = [];
  for (const lexer = new SqlLexer(sql); lexer.next(); ) {
    const isName = lexer.kind === 'word' || lexer.kind === 'name';
    tokens.push(isName ? foldedName(lexer.unquoted()) : sql.slice(lexer.start, lexer.end));
  }
  digest = sha256(tokens.join('\0'));
  digests.set(sql, digest);
  return digest;
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
