import { importTargetOf } from '../../protocol/internal-files.ts';
import { nameOfText } from '../../protocol/kinds.ts';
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
  readonly #rights: Rights;
  readonly #isValid: () => boolean;

  /**
   * @param isValid called before each request to check that the token has not expired and that its
   * key is still trusted
   */
  constructor(grant: Grant, isValid: () => boolean, tokenId?: string) {
    this.tokenId = tokenId;
    this.name = grant.name;
    this.grant = JSON.stringify(grant);
    this.#isValid = isValid;
    const byName = new Map<string, DatabaseRight>();
    for (const right of ['read', 'write'] as const) {
      for (const name of grant[right]) byName.set(nameOfText(name), right);
    }
    const rightTo = (name: string) => byName.get(name) ?? grant.all ?? undefined;
    this.#rights = { ...databaseRights(rightTo), commitsPages: () => grant.pages === true };
  }

  get rights(): Rights {
    return this.#isValid() ? this.#rights : noRights;
  }
}

/**
 * Returns a copy of a token identity without its expiry time and signing key, so that sessions
 * opened under it survive when the client renews its token. Because the copy never expires, the
 * caller must close those sessions once the client's latest token is no longer valid. Other kinds
 * of identity are returned unchanged.
 */
export function renewable(identity: Identity): Identity {
  const grant = identity.grant === undefined ? undefined : parseGrant(identity.grant);
  if (grant === undefined) return identity;
  return new TokenIdentity({ ...grant, expiresAtMs: null, key: '' }, () => true);
}

/** Parses `Identity.grant`. Returns undefined if `text` is not a valid grant. */
export function parseGrant(text: string): Grant | undefined {
  try {
    const { all, expiresAtMs, key, name, pages, read, write }: Grant = JSON.parse(text);
    const isValid =
      Array.isArray(read) &&
      Array.isArray(write) &&
      [name, key, ...read, ...write].every((one) => typeof one === 'string') &&
      (all === null || all === 'read' || all === 'write') &&
      (expiresAtMs === null || typeof expiresAtMs === 'number');
    return isValid
      ? { name, all, read, write, expiresAtMs, key, ...(pages === true && { pages }) }
      : undefined;
  } catch {
    return undefined;
  }
}

export function hasExpired({ expiresAtMs }: Grant, nowMs: number): boolean {
  return expiresAtMs !== null && nowMs >= expiresAtMs;
}
