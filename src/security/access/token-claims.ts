import { decodeJwt } from 'jose/jwt/decode';
import type { DatabaseRight } from '../../gateway/access/access.ts';
import { firstValidSecondAt, type Grant } from '../../gateway/access/grant.ts';

/**
 * Thrown when a claim invalidates the token or is malformed. A malformed claim cannot be ignored,
 * because the issuer may have meant it as a restriction.
 */
export class InvalidClaim extends Error {}

/** The payload of a token. */
export type Claims = { readonly [claim: string]: unknown };

/**
 * Map the access levels in libSQL's tokens to permissions here: `accessWords` for the token's `a`
 * claim, and `scopeWords` for its `p` claim. `ro` is read-only and `rw` is read-write. libSQL's
 * levels for ATTACH (`roa`, `rwa`) and for changes to a shared schema (`ddl`) grant plain read or
 * write access.
 */
const accessWords = new Map<unknown, DatabaseRight>([
  ['ro', 'read'],
  ['roa', 'read'],
  ['rw', 'write'],
]);
const scopeWords = { read: ['ro', 'roa'], write: ['rw', 'rwa', 'ddl'] } as const;

/** Longer names are truncated in messages and logs. */
const maxNameLength = 100;

/** A fresh token from an issuer whose clock is at most this far ahead is held back, not refused. */
const maxIssuerLeadMs = 5000;

/** Matches each string and each number in a JSON text. */
const jsonLiterals = /"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g;

/** Returns a token's claims. A `sub` that a double may not hold, such as a 64-bit id, keeps its digits. */
export function claimsOf(token: string): Claims {
  const claims: Claims = decodeJwt(token);
  if (typeof claims.sub !== 'number' || Number.isSafeInteger(claims.sub)) return claims;
  const json = new TextDecoder().decode(Buffer.from(token.split('.')[1] ?? '', 'base64url'));
  const quoted = json.replace(jsonLiterals, (one) => (one.startsWith('"') ? one : `"${one}"`));
  return { ...claims, sub: JSON.parse(quoted).sub };
}

/** Returns how long it takes until a token that was just issued is no longer in the future. */
export function issuerLeadMs({ iat }: Claims, nowMs: number): number {
  if (typeof iat !== 'number' || iat < firstValidSecondAt(nowMs)) return 0;
  const leadMs = iat * 1000 - nowMs;
  return leadMs <= maxIssuerLeadMs ? leadMs : 0;
}

/**
 * Validates the registered claims of RFC 7519, section 4.1. Like libSQL's server, it treats a null
 * claim as absent, because libSQL's tools write `"exp": null` for a token that never expires.
 * @param audiences the value of --jwt-audience
 * @throws InvalidClaim
 */
export function checkClaims(claims: Claims, audiences: readonly string[], nowMs: number): void {
  if (nowMs >= (timeIn(claims, 'exp') ?? Number.POSITIVE_INFINITY)) {
    throw new InvalidClaim('it has expired');
  }
  if (nowMs < (timeIn(claims, 'nbf') ?? 0)) throw new InvalidClaim('it is not valid yet');
  if (typeof claims.iat === 'number' && claims.iat >= firstValidSecondAt(nowMs)) {
    throw new InvalidClaim(
      'its claim "iat" is in the future, so it would outlast a revocation: sign it with the current time, in seconds since 1970',
    );
  }
  if (!isGiven(claims.aud)) return;
  const intended = typeof claims.aud === 'string' ? [claims.aud] : claims.aud;
  if (!isListOfStrings(intended)) throw mistake('aud', 'a string, or a list of strings');
  if (!intended.some((audience) => audiences.includes(audience))) {
    throw new InvalidClaim('its claim "aud" names no audience that --jwt-audience lists');
  }
}

/**
 * Derives a token's permissions from its JWT claims, in the same way as libSQL's server. The claim
 * `p` lists databases by access level: `{"ro": {"ns": ["app"]}}`. If there is no `p` claim, the
 * claim `a` gives the access level, either for the database named by the claim `id` or, without
 * `id`, for all databases. A token with none of these claims may read and write every database.
 * Committing raw pages also requires the claim `dqlited_pages`.
 * @throws InvalidClaim if a claim is malformed
 */
export function grantOf(claims: Claims, key: string): Grant {
  const { dqlited_pages: pages, iat, sub } = claims;
  // Parse the older claims `a` (access level) and `id` (database) even if the claim `p`
  // (per-database permissions) overrides them, so that a malformed value is still rejected.
  const legacy = byAccess(claims);
  const { all, read, write } = isGiven(claims.p) ? byScopes(claims.p) : legacy;
  const databases = all === null ? [...write, ...read].join(',') : '*';
  const holder = holderOf(sub);
  const shown = (holder ?? databases).slice(0, maxNameLength);
  const name = `token:${shown.replace(/[\p{Cc}\p{Cs}]/gu, '?')}`;
  const expiresAtMs = timeIn(claims, 'exp') ?? null;
  return {
    ...{ name, all, read, write, expiresAtMs, key },
    ...(pages === true && { pages }),
    ...(typeof iat === 'number' && { issuedAt: iat }),
    ...(holder !== undefined && { holder }),
  };
}

/** RFC 7519 requires a string, but libraries such as PyJWT sign a user's id as the number it is. */
function holderOf(sub: unknown): string | undefined {
  if (!isGiven(sub)) return undefined;
  if (typeof sub === 'string' || typeof sub === 'number') return String(sub);
  throw mistake('sub', 'a string or a number, or no revocation could name its holder');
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
    // Tags are validated but otherwise ignored. They name groups of databases in Turso's service,
    // and match no database here.
    if (!isListOfStrings(names) || !isListOfStrings(tags ?? [])) throw wrong();
    return names;
  };
  const { read, write } = scopeWords;
  return { all: null, read: read.flatMap(namesIn), write: write.flatMap(namesIn) };
}

/** Converts a NumericDate claim to milliseconds since the epoch. */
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

function mistake(claim: string, expected: string): InvalidClaim {
  return new InvalidClaim(`its claim "${claim}" must be ${expected}`);
}
