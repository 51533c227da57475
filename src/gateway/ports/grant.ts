import { nameOfText } from '../../protocol/kinds.ts';
import { type DatabaseRight, type Identity, noRights, type Rights } from './access.ts';

/** What a signed token allows. A follower sends it to the leader as JSON: see the request `actForToken`. */
export interface Grant {
  /** For messages and the audit trail. */
  readonly name: string;
  /** The right to every database. Null: only `read` and `write` count. */
  readonly all: DatabaseRight | null;
  readonly read: readonly string[];
  readonly write: readonly string[];
  /** Milliseconds since 1970. Null: never. */
  readonly expiresAtMs: number | null;
  /** The public key that has signed the token, in Base64. */
  readonly key: string;
}

/** The holder of a token. A token gives rights to databases, and none to the cluster. */
export class TokenIdentity implements Identity {
  readonly name: string;
  readonly proof = 'token';
  readonly grant: string;
  readonly tokenId: string | undefined;
  readonly #rights: Rights;
  readonly #isValid: () => boolean;

  /** @param isValid asked before each request: the token has not expired, and its key is still trusted */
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
    this.#rights = { ...noRights, known: true, rightTo };
  }

  get rights(): Rights {
    return this.#isValid() ? this.#rights : noRights;
  }
}

/**
 * The rights of a token without its expiry and its key, for the sessions of a connection that can
 * renew its token. The connection itself must end them when its latest token ends. Other
 * identities are returned as they are.
 */
export function renewable(identity: Identity): Identity {
  const grant = identity.grant === undefined ? undefined : parseGrant(identity.grant);
  if (grant === undefined) return identity;
  return new TokenIdentity({ ...grant, expiresAtMs: null, key: '' }, () => true);
}

/** Reads `Identity.grant`. Undefined: the text is none. */
export function parseGrant(text: string): Grant | undefined {
  try {
    const { all, expiresAtMs, key, name, read, write }: Grant = JSON.parse(text);
    const isValid =
      Array.isArray(read) &&
      Array.isArray(write) &&
      [name, key, ...read, ...write].every((one) => typeof one === 'string') &&
      (all === null || all === 'read' || all === 'write') &&
      (expiresAtMs === null || typeof expiresAtMs === 'number');
    return isValid ? { name, all, read, write, expiresAtMs, key } : undefined;
  } catch {
    return undefined;
  }
}

export function hasExpired({ expiresAtMs }: Grant, nowMs: number): boolean {
  return expiresAtMs !== null && nowMs >= expiresAtMs;
}
