import type { DatabaseRight } from '../../gateway/ports/access.ts';
import type { Grant } from '../../gateway/ports/grant.ts';

/** A claim has the wrong form. The token then allows nothing: its maker may have meant a limit. */
export class ClaimMistake extends Error {}

type Claims = { readonly [claim: string]: unknown };

/** The words of libSQL's server for rights. Those for ATTACH and for changes of a shared schema include reading or writing. */
const accessWords = new Map<unknown, DatabaseRight>([
  ['ro', 'read'],
  ['roa', 'read'],
  ['rw', 'write'],
]);
const scopeWords = { read: ['ro', 'roa'], write: ['rw', 'rwa', 'ddl'] } as const;

/** Longer names are cut in messages and logs. */
const MAX_NAME_LENGTH = 100;

/**
 * What the claims of a token allow, as libSQL's server reads them. `p` lists databases by right: `{"ro": {"ns": ["app"]}}`. Without it, `a`
 * is the right to the database `id`, or to all. A token without these claims may read and write every database.
 * @throws ClaimMistake
 */
export function grantOf(claims: Claims, key: string): Grant {
  const { exp, sub } = claims;
  const { all, read, write } = isGiven(claims.p) ? byScopes(claims.p) : byAccess(claims);
  const databases = all === null ? [...write, ...read].join(',') : '*';
  const holder = typeof sub === 'string' ? sub : databases;
  const name = `token:${holder.slice(0, MAX_NAME_LENGTH).replace(/[\p{Cc}\p{Cs}]/gu, '?')}`;
  return { name, all, read, write, expiresAtMs: isGiven(exp) ? Number(exp) * 1000 : null, key };
}

/** The claims for these databases, or for all when there are none. libSQL's server understands them, too. */
export function claimsFor(databases: readonly string[], right: DatabaseRight): Claims {
  const word = right === 'read' ? 'ro' : 'rw';
  return databases.length === 0 ? { a: word } : { p: { [word]: { ns: databases } } };
}

type Scope = Pick<Grant, 'all' | 'read' | 'write'>;

function byAccess({ a, id }: Claims): Scope {
  const right = accessWords.get(a ?? 'rw');
  if (right === undefined) throw mistake('a', '"ro" or "rw"');
  if (!isGiven(id)) return { all: right, read: [], write: [] };
  if (typeof id !== 'string') throw mistake('id', 'the name of a database');
  return { all: null, read: [], write: [], [right]: [id] };
}

function byScopes(given: unknown): Scope {
  const wrong = () => mistake('p', 'like {"rw": {"ns": ["app"]}}');
  const fieldsOf = (value: unknown): Claims => {
    if (typeof value !== 'object' || Array.isArray(value)) throw wrong();
    return value as Claims;
  };
  const namesIn = (word: string): string[] => {
    const names = fieldsOf(fieldsOf(given)[word] ?? {}).ns ?? [];
    if (!Array.isArray(names) || names.some((name) => typeof name !== 'string')) throw wrong();
    return names;
  };
  const { read, write } = scopeWords;
  return { all: null, read: read.flatMap(namesIn), write: write.flatMap(namesIn) };
}

function isGiven(claim: unknown): boolean {
  return claim !== undefined && claim !== null;
}

function mistake(claim: string, expected: string): ClaimMistake {
  return new ClaimMistake(`its claim "${claim}" must be ${expected}`);
}
