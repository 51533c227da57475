import { createHash } from 'node:crypto';
import { JWSSignatureVerificationFailed } from 'jose/errors';
import { compactVerify } from 'jose/jws/compact/verify';
import { decodeJwt } from 'jose/jwt/decode';
import { DqliteError, UsageError } from '../../base/errors.ts';
import type { Identity } from '../../gateway/ports/access.ts';
import { type Grant, hasExpired, TokenIdentity } from '../../gateway/ports/grant.ts';
import { FileWatch } from '../../runtime/process/file-watch.ts';
import type { AccessDependencies } from './access.ts';
import { ClaimMistake, checkClaims, grantOf } from './token-claims.ts';
import { readTokenKeys, rereadTokenKeys, type TokenKeys } from './token-keys.ts';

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

/** The values of --jwt-key-file and --jwt-audience. */
export interface TokenSettings {
  readonly paths: readonly string[];
  readonly audiences: readonly string[];
}

/** Checks signed tokens (JWT). The keys are read again when their files change, and the tokens of a removed key end at once. */
export class Tokens {
  readonly #paths: readonly string[];
  readonly #audiences: readonly string[];
  readonly #deps: AccessDependencies;
  readonly #watch: FileWatch;
  readonly #checked = new Map<string, Identity>();
  /** Keys that this server trusted once, and trusts no more. */
  readonly #removed = new Set<string>();
  /** The keys of each file, as they were when it could last be used. */
  readonly #byFile: Map<string, TokenKeys>;
  #keys: TokenKeys;

  /** @throws UsageError when a file cannot be used */
  static async open(settings: TokenSettings, deps: AccessDependencies): Promise<Tokens> {
    const byFile = new Map<string, TokenKeys>();
    for (const path of settings.paths) byFile.set(path, await readTokenKeys([path]));
    return new Tokens(settings, byFile, deps);
  }

  private constructor(
    { audiences, paths }: TokenSettings,
    byFile: Map<string, TokenKeys>,
    deps: AccessDependencies,
  ) {
    this.#audiences = audiences;
    this.#paths = paths;
    this.#byFile = byFile;
    this.#keys = this.#allKeys();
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

  /** Whether this key was taken out of the files while the server ran. */
  hasRemoved(key: string): boolean {
    return this.#removed.has(key);
  }

  /** Reads the files again. A mistake in one of them does not hold back the changes in the others. */
  async reload(): Promise<void> {
    for (const path of this.#paths) {
      try {
        this.#byFile.set(path, await rereadTokenKeys(path));
      } catch (error) {
        if (!(error instanceof UsageError)) throw error;
        const message = 'the keys for tokens cannot be used: the old ones stay';
        this.#deps.logger.error({ err: error }, message);
      }
    }
    const after = this.#allKeys();
    const added = [...after.keys()].filter((key) => !this.#keys.has(key));
    const removed = [...this.#keys.keys()].filter((key) => !after.has(key));
    if (added.length + removed.length === 0) return;
    this.#keys = after;
    for (const key of added) this.#removed.delete(key);
    for (const key of removed) this.#removed.add(key);
    this.#deps.audit.record('access changed', { file: this.#paths.join(), added, removed });
  }

  #allKeys(): TokenKeys {
    return new Map([...this.#byFile.values()].flatMap((keys) => [...keys]));
  }

  close(): void {
    this.#watch.close();
  }

  async #check(token: string): Promise<Identity | Refusal> {
    if (token.length > MAX_TOKEN_LENGTH) return { reason: 'it is too long', isForged: true };
    for (const [name, key] of this.#keys) {
      try {
        await compactVerify(token, key, { algorithms });
        const claims = decodeJwt(token);
        checkClaims(claims, this.#audiences, Date.now());
        return this.#remember(token, grantOf(claims, name));
      } catch (error) {
        if (!(error instanceof JWSSignatureVerificationFailed)) return refusalOf(error);
      }
    }
    return { reason: 'no key of this server has signed it', isForged: true };
  }

  #remember(token: string, grant: Grant): Identity {
    const isValid = (): boolean => this.#keys.has(grant.key) && !hasExpired(grant, Date.now());
    const tokenId = createHash('sha256').update(token).digest('base64url').slice(0, 22);
    const identity = new TokenIdentity(grant, isValid, tokenId);
    this.#checked.set(token, identity);
    const [oldest] = this.#checked.keys();
    if (this.#checked.size > REMEMBERED && oldest !== undefined) this.#checked.delete(oldest);
    return identity;
  }
}

/** The claims are looked at only when the signature is right. */
function refusalOf(error: unknown): Refusal {
  if (error instanceof ClaimMistake) return { reason: error.message, isForged: false };
  return { reason: 'it is no JWT with the algorithm EdDSA', isForged: true };
}
