import type { DatabaseRight } from '../../gateway/ports/access.ts';
import type { Grant } from '../../gateway/ports/grant.ts';

/** A claim rules the token out, or has the wrong form: its maker may have meant a limit. */
export class ClaimMistake extends Error {}

/** The payload of a token. */
export type Claims = { readonly [claim: string]: unknown };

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
 * Checks the registered claims of RFC 7519, section 4.1. As in libSQL's server, a claim that is
 * null counts as absent: its own tools write `"exp": null` for a token that never expires.
 * @param audiences the value of --jwt-audience
 * @throws ClaimMistake
 */
export function checkClaims(claims: Claims, audiences: readonly string[], nowMs: number): void {
  if (nowMs >= (timeIn(claims, 'exp') ?? Number.POSITIVE_INFINITY)) {
    throw new ClaimMistake('it has expired');
  }
  if (nowMs < (timeIn(claims, 'nbf') ?? 0)) throw new ClaimMistake('it is not valid yet');
  if (!isGiven(claims.aud)) return;
  const intended = typeof claims.aud === 'string' ? [claims.aud] : claims.aud;
  if (!isListOfStrings(intended)) throw mistake('aud', 'a string, or a list of strings');
  if (!intended.some((audience) => audiences.includes(audience))) {
    throw new ClaimMistake('its claim "aud" names no audience that --jwt-audience lists');
  }
}

/**
 * What the claims of a token allow, as libSQL's server reads them. `p` lists databases by right:
 * `{"ro": {"ns": ["app"]}}`. Without it, `a` is the right to the database `id`, or to all. A token
 * without these claims may read and write every database.
 * @throws ClaimMistake
 */
export function grantOf(claims: Claims, key: string): Grant {
  const { sub } = claims;
  // `a` and `id` must be well-formed even where `p` overrides them.
  const legacy = byAccess(claims);
  const { all, read, write } = isGiven(claims.p) ? byScopes(claims.p) : legacy;
  const databases = all === null ? [...write, ...read].join(',') : '*';
  const holder = typeof sub === 'string' ? sub : databases;
  const name = `token:${holder.slice(0, MAX_NAME_LENGTH).replace(/[\p{Cc}\p{Cs}]/gu, '?')}`;
  return { name, all, read, write, expiresAtMs: timeIn(claims, 'exp') ?? null, key };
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
    const { ns, tags } = fieldsOf(fieldsOf(given)[word] ?? {});
    const names = ns ?? [];
    // Tags name groups of databases in Turso's service, and match no database here.
    if (!isListOfStrings(names) || !isListOfStrings(tags ?? [])) throw wrong();
    return names;
  };
  const { read, write } = scopeWords;
  return { all: null, read: read.flatMap(namesIn), write: write.flatMap(namesIn) };
}

/** A NumericDate, in milliseconds since 1970. */
function timeIn(claims: Claims, claim: 'exp' | 'nbf'): number | undefined {
  const seconds = claims[claim];
  if (!isGiven(seconds)) return undefined;
  if (typeof seconds !== 'number') throw mistake(claim, 'a number of seconds since 1970');
  return seconds * 1000;
}

function isListOfStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}

function isGiven(claim: unknown): boolean {
  return claim !== undefined && claim !== null;
}

function mistake(claim: string, expected: string): ClaimMistake {
  return new ClaimMistake(`its claim "${claim}" must be ${expected}`);
}
