import { DqliteError } from '../../base/errors.ts';
import { importTargetOf } from '../../protocol/internal-files.ts';
import { nameOfText, textOfName } from '../../protocol/kinds.ts';
import { type DatabaseRight, type Identity, noRights, type Rights } from './access.ts';

/**
 * The permissions in a signed token. A follower forwards them to the leader as JSON, in the
 * `actForToken` request.
 */
export interface Grant {
  /** The name shown in messages and in the audit trail. */
  readonly name: string;
  /**
   * The access level that applies to all databases. If null, the token grants access only to the
   * databases listed in `read` and `write`.
   */
  readonly all: DatabaseRight | null;
  readonly read: readonly string[];
  readonly write: readonly string[];
  /** Set if the token may commit raw pages to the databases that it may write. */
  readonly pages?: true;
  /** The expiry time in milliseconds since the Unix epoch, or null if the token never expires. */
  readonly expiresAtMs: number | null;
  /** The public key of the token's signer, in Base64. */
  readonly key: string;
  /** The claim `iat`, in seconds. Without it, every revocation that concerns the token ends it. */
  readonly issuedAt?: number;
  /** The claim `sub`. */
  readonly holder?: string;
}

/** The cluster's revocations. */
export interface Revocations {
  /** An object that is replaced whenever `validFrom` may have changed. */
  readonly revocations: object;
  /** Returns the first `iat` that is valid for a database or a holder, if it has been revoked. */
  validFrom(scope: 'database' | 'holder', name: string): number | undefined;
}

/** How far the clock of a token's issuer may be from a server's, in either direction. */
const maxIssuerSkewMs = 250;

/**
 * Returns the first `iat` that a revocation at this time leaves valid. No token is accepted unless
 * its `iat` is lower, so a revocation ends every token that has ever worked.
 */
export function firstValidSecondAt(nowMs: number): number {
  return Math.floor((nowMs + maxIssuerSkewMs) / 1000) + 1;
}

/** Returns how long it takes until every issuer's tokens have an `iat` of at least `second`. */
export function msUntilIssuedFrom(second: number, nowMs: number): number {
  // Bounded, because the wall clock may have been set back in the meantime.
  return Math.min(second * 1000 + maxIssuerSkewMs - nowMs, 1000 + 2 * maxIssuerSkewMs);
}

/**
 * Returns the rights of a client that has access to certain databases. The scratch database of an
 * import belongs to those who may write its target, and to no other such client.
 */
export function databaseRights(rightTo: Rights['rightTo']): Rights {
  return {
    ...noRights,
    known: true,
    rightTo(name) {
      const target = importTargetOf(name);
      if (target === undefined) return rightTo(name);
      return rightTo(target) === 'write' ? 'write' : undefined;
    },
  };
}

/** The identity of a token holder. Tokens grant access to databases only, never to the cluster. */
export class TokenIdentity implements Identity {
  readonly name: string;
  readonly proof = 'token';
  readonly grant: string;
  readonly tokenId: string | undefined;
  readonly #grant: Grant;
  readonly #named = new Map<string, DatabaseRight>();
  readonly #isValid: () => boolean;
  readonly #revoked: Revocations;
  #rights = noRights;
  /** The state of the revocations that `#rights` reflects. */
  #reflected: Revocations['revocations'] | undefined;

  /**
   * @param isValid called before each request to check that the token has not expired and that its
   * key is still trusted
   */
  constructor(grant: Grant, isValid: () => boolean, revoked: Revocations, tokenId?: string) {
    this.tokenId = tokenId;
    this.name = grant.name;
    this.grant = JSON.stringify(grant);
    this.#grant = grant;
    this.#isValid = isValid;
    this.#revoked = revoked;
    for (const right of ['read', 'write'] as const) {
      for (const name of grant[right]) this.#named.set(nameOfText(name), right);
    }
  }

  get rights(): Rights {
    if (!this.#isValid()) return noRights;
    const { revocations } = this.#revoked;
    if (revocations !== this.#reflected) this.#rights = this.#remainingRights();
    this.#reflected = revocations;
    return this.#rights;
  }

  revocation(database?: string): DqliteError | undefined {
    const { holder, issuedAt } = this.#grant;
    const note =
      issuedAt === undefined ? ', and a token without a valid "iat" claim counts as old' : '';
    const refusal = (whose: string): DqliteError =>
      DqliteError.of('tokenRevoked', `the earlier tokens ${whose} have ended${note}`);
    if (holder !== undefined && this.#predates('holder', nameOfText(holder)))
      return refusal(`of ${JSON.stringify(holder)}`);
    const names = [...this.#named.keys()].filter((name) => name === (database ?? name));
    const hasEnded = names.length > 0 && names.every((name) => this.#predates('database', name));
    return hasEnded ? refusal(`for "${names.map(textOfName).join('", "')}"`) : undefined;
  }

  /** See `renewable`. */
  withoutExpiry(): TokenIdentity {
    const grant = { ...this.#grant, expiresAtMs: null, key: '' };
    return new TokenIdentity(grant, () => true, this.#revoked);
  }

  #remainingRights(): Rights {
    if (this.revocation() !== undefined) return noRights;
    const { all, pages } = this.#grant;
    const byName = new Map([...this.#named].filter(([name]) => !this.#predates('database', name)));
    return {
      ...databaseRights((name) => byName.get(name) ?? all ?? undefined),
      commitsPages: () => pages === true,
      dropsAll: all === 'write',
    };
  }

  #predates(scope: 'database' | 'holder', name: string): boolean {
    const validFrom = this.#revoked.validFrom(scope, name);
    return validFrom !== undefined && (this.#grant.issuedAt ?? 0) < validFrom;
  }
}

/**
 * Returns a copy of a token identity without its expiry time and signing key, so that sessions
 * opened under it survive when the client renews its token. Because the copy never expires, the
 * caller must close those sessions once the client's latest token is no longer valid. Other kinds
 * of identity are returned unchanged.
 */
export function renewable(identity: Identity): Identity {
  return identity instanceof TokenIdentity ? identity.withoutExpiry() : identity;
}

/** Parses `Identity.grant`. Returns undefined if `text` is not a valid grant. */
export function parseGrant(text: string): Grant | undefined {
  try {
    const { all, expiresAtMs, holder, issuedAt, key, name, pages, read, write }: Grant =
      JSON.parse(text);
    const isValid =
      Array.isArray(read) &&
      Array.isArray(write) &&
      [name, key, ...read, ...write].every((one) => typeof one === 'string') &&
      (all === null || all === 'read' || all === 'write') &&
      (expiresAtMs === null || typeof expiresAtMs === 'number');
    if (!isValid) return undefined;
    return {
      ...{ name, all, read, write, expiresAtMs, key },
      ...(pages === true && { pages }),
      ...(typeof issuedAt === 'number' && { issuedAt }),
      ...(typeof holder === 'string' && { holder }),
    };
  } catch {
    return undefined;
  }
}

export function hasExpired({ expiresAtMs }: Grant, nowMs: number): boolean {
  return expiresAtMs !== null && nowMs >= expiresAtMs;
}
