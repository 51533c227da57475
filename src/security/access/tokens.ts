import { JWSSignatureVerificationFailed, JWTClaimValidationFailed, JWTExpired } from 'jose/errors';
import { jwtVerify } from 'jose/jwt/verify';
import { DqliteError, UsageError } from '../../base/errors.ts';
import type { Identity } from '../../gateway/ports/access.ts';
import { type Grant, hasExpired, TokenIdentity } from '../../gateway/ports/grant.ts';
import { FileWatch } from '../../runtime/process/file-watch.ts';
import type { AccessDependencies } from './access.ts';
import { ClaimMistake, grantOf } from './token-claims.ts';
import { readTokenKeys, type TokenKeys } from './token-keys.ts';

/** Two names of the one algorithm for keys of the type Ed25519. */
const algorithms = ['EdDSA', 'Ed25519'];

/** As much as the head of an HTTP request can hold. */
const MAX_TOKEN_LENGTH = 16 * 1024;
/** The signatures of this many tokens are not checked again. */
const REMEMBERED = 1000;

/** Why a token is refused. `isForged`: no trusted key has signed it. */
interface Refusal {
  readonly reason: string;
  readonly isForged: boolean;
}

/** Checks signed tokens (JWT). The keys are read again when their files change, and the tokens of a removed key end at once. */
export class Tokens {
  readonly #paths: readonly string[];
  readonly #deps: AccessDependencies;
  readonly #watch: FileWatch;
  readonly #checked = new Map<string, Identity>();
  #keys: TokenKeys;

  /** @throws UsageError when a file cannot be used */
  static async open(paths: readonly string[], deps: AccessDependencies): Promise<Tokens> {
    return new Tokens(paths, await readTokenKeys(paths), deps);
  }

  private constructor(paths: readonly string[], keys: TokenKeys, deps: AccessDependencies) {
    this.#paths = paths;
    this.#keys = keys;
    this.#deps = deps;
    this.#watch = new FileWatch(paths, () => void this.reload());
  }

  /** @param client its address @throws DqliteError `wrongToken` */
  async logIn(token: string, client: string): Promise<Identity> {
    const { audit, lockout } = this.#deps;
    const known = this.#checked.get(token);
    const found = known?.rights?.known === true ? known : await this.#check(token);
    if ('reason' in found) {
      const error = DqliteError.of('wrongToken', found.reason);
      audit.record('refused', { name: '(unknown)', proof: 'token', client, reason: error.message });
      if (found.isForged) lockout.wrongPassword(client);
      throw error;
    }
    lockout.letIn(client);
    audit.connected({ name: found.name, proof: found.proof, client });
    return found;
  }

  /** Reads the files again. */
  async reload(): Promise<void> {
    try {
      const after = await readTokenKeys(this.#paths);
      const added = [...after.keys()].filter((key) => !this.#keys.has(key));
      const removed = [...this.#keys.keys()].filter((key) => !after.has(key));
      if (added.length + removed.length === 0) return;
      this.#keys = after;
      this.#deps.audit.record('access changed', { file: this.#paths.join(), added, removed });
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      const message = 'the keys for tokens cannot be used: the old ones stay';
      this.#deps.logger.error({ err: error }, message);
    }
  }

  close(): void {
    this.#watch.close();
  }

  async #check(token: string): Promise<Identity | Refusal> {
    if (token.length > MAX_TOKEN_LENGTH) return { reason: 'it is too long', isForged: true };
    for (const [name, key] of this.#keys) {
      try {
        const { payload } = await jwtVerify(token, key, { algorithms });
        return this.#remember(token, grantOf(payload, name));
      } catch (error) {
        if (!(error instanceof JWSSignatureVerificationFailed)) return refusalOf(error);
      }
    }
    return { reason: 'no key of this server has signed it', isForged: true };
  }

  #remember(token: string, grant: Grant): Identity {
    const isValid = (): boolean => this.#keys.has(grant.key) && !hasExpired(grant, Date.now());
    const identity = new TokenIdentity(grant, isValid);
    this.#checked.set(token, identity);
    const [oldest] = this.#checked.keys();
    if (this.#checked.size > REMEMBERED && oldest !== undefined) this.#checked.delete(oldest);
    return identity;
  }
}

/** The library looks at the claims only when the signature is right. */
function refusalOf(error: unknown): Refusal {
  if (error instanceof JWTExpired) return { reason: 'it has expired', isForged: false };
  if (error instanceof ClaimMistake) return { reason: error.message, isForged: false };
  if (error instanceof JWTClaimValidationFailed) {
    const isEarly = error.claim === 'nbf' && error.reason === 'check_failed';
    const reason = isEarly ? 'it is not valid yet' : `its claim "${error.claim}" is wrong`;
    return { reason, isForged: false };
  }
  return { reason: 'it is no JWT with the algorithm EdDSA', isForged: true };
}
