import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { JWSSignatureVerificationFailed } from 'jose/errors';
import { compactVerify } from 'jose/jws/compact/verify';
import { LRUCache } from 'lru-cache';
import { DqliteError, UsageError } from '../../base/errors.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { accessDeniedError, hasNoAccess, type Identity } from '../../gateway/access/access.ts';
import {
  type Grant,
  hasExpired,
  type Revocations,
  TokenIdentity,
} from '../../gateway/access/grant.ts';
import { FileWatcher } from '../../runtime/process/file-watcher.ts';
import type { AccessDependencies } from './access.ts';
import { checkClaims, claimsOf, grantOf, InvalidClaim, issuerLeadMs } from './token-claims.ts';
import { readTokenKeys, rereadTokenKeys, type TokenKeys } from './token-keys.ts';

/**
 * The accepted values of a JWT's `alg` header. Both names denote the same algorithm, the one for
 * Ed25519 keys.
 */
const algorithms = ['EdDSA', 'Ed25519'];

/** The maximum token length, which is the most that fits in the headers of an HTTP request. */
const maxTokenLength = 16 * 1024;
/** The number of verified tokens to cache, so that their signatures are not checked again. */
const maxRemembered = 1000;

/** The reason for rejecting a token. `isForged` is set if no trusted key signed it. */
interface Refusal {
  readonly reason: string;
  readonly isForged: boolean;
}

/** The values of --jwt-key-file and --jwt-audience, and the cluster's revocations. */
export interface TokenSettings {
  readonly paths: readonly string[];
  readonly audiences: readonly string[];
  readonly revoked: Revocations;
}

/**
 * Verifies signed tokens (JWTs). The keys are reloaded when their files change, and removing a key
 * invalidates its tokens immediately.
 */
export class Tokens {
  readonly #paths: readonly string[];
  readonly #audiences: readonly string[];
  readonly #revoked: Revocations;
  readonly #deps: AccessDependencies;
  readonly #watch: FileWatcher;
  /** Serializes reloads, so that a slow one cannot overwrite the result of a later one. */
  readonly #reloads = new SerialQueue();
  readonly #checked = new LRUCache<string, Identity>({ max: maxRemembered });
  /** The keys that this server used to trust and that have since been removed. */
  readonly #removed = new Set<string>();
  /** The last valid set of keys read from each file. */
  readonly #byFile: Map<string, TokenKeys>;
  #keys: TokenKeys;

  /** @throws UsageError if a key file is unreadable or invalid */
  static async open(settings: TokenSettings, deps: AccessDependencies): Promise<Tokens> {
    const byFile = new Map<string, TokenKeys>();
    for (const path of settings.paths) byFile.set(path, await readTokenKeys([path]));
    return new Tokens(settings, byFile, deps);
  }

  private constructor(
    { audiences, paths, revoked }: TokenSettings,
    byFile: Map<string, TokenKeys>,
    deps: AccessDependencies,
  ) {
    this.#audiences = audiences;
    this.#paths = paths;
    this.#revoked = revoked;
    this.#byFile = byFile;
    this.#keys = this.#allKeys();
    this.#deps = deps;
    this.#watch = new FileWatcher(paths, () => void this.reload());
  }

  /**
   * Verifies a token and returns the identity of its holder.
   * @param client the client's address
   * @throws DqliteError `wrongToken`, `tokenRevoked`
   */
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
    if (found !== known && hasNoAccess(found)) {
      const error = accessDeniedError(found);
      audit.record('refused', { name: found.name, proof: 'token', client, reason: error.message });
      throw error;
    }
    lockout.recordLogin(client);
    audit.connected({ name: found.name, proof: found.proof, client });
    return found;
  }

  /** Returns true if the key was removed from the files since the server started. */
  hasRemoved(key: string): boolean {
    return this.#removed.has(key);
  }

  /**
   * Reloads the key files. An error in one file doesn't prevent changes to the others from taking
   * effect.
   */
  reload(): Promise<void> {
    return this.#reloads.run(() => this.#reload());
  }

  async #reload(): Promise<void> {
    for (const path of this.#paths) {
      try {
        this.#byFile.set(path, await rereadTokenKeys(path));
      } catch (error) {
        if (!(error instanceof UsageError)) throw error;
        const message = 'cannot load the token keys: keeping the previous ones';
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
    if (token.length > maxTokenLength) return { reason: 'it is too long', isForged: true };
    for (const [name, key] of this.#keys) {
      try {
        await compactVerify(token, key, { algorithms });
        const claims = claimsOf(token);
        const leadMs = issuerLeadMs(claims, Date.now());
        if (leadMs > 0) await sleep(leadMs);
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
    const identity = new TokenIdentity(grant, isValid, this.#revoked, tokenId);
    this.#checked.set(token, identity);
    return identity;
  }
}

/**
 * Classifies a token verification error. Claims are checked only after the signature, so an
 * `InvalidClaim` implies that the token is authentic.
 */
function refusalOf(error: unknown): Refusal {
  if (error instanceof InvalidClaim) return { reason: error.message, isForged: false };
  return { reason: 'it is not a JWT signed with EdDSA', isForged: true };
}
