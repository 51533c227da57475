import { generateKeyPairSync, sign } from 'node:crypto';
import { writeFileSync } from 'node:fs';

/** Signs tokens independently of the library that verifies them. */
export class TokenSigner {
  readonly #pair = generateKeyPairSync('ed25519');
  readonly pem = String(this.#pair.publicKey.export({ type: 'spki', format: 'pem' }));
  /** The 32-byte public key in base64url. */
  readonly raw = String(this.#pair.publicKey.export({ format: 'jwk' }).x);

  /** Writes the public key to `path`, and returns the matching flags for `dqlited start`. */
  flagsWith(path: string): string[] {
    writeFileSync(path, this.pem);
    return ['--jwt-key-file', path];
  }

  token(claims: object | string = { a: 'rw' }): string {
    const signed = unsignedToken('EdDSA', claims);
    return `${signed}.${sign(null, Buffer.from(signed), this.#pair.privateKey).toString('base64url')}`;
  }
}

/** Returns a token's header and payload, without a signature. A string is the payload's JSON. */
export function unsignedToken(alg: string, claims: object | string): string {
  const payload = typeof claims === 'string' ? claims : JSON.stringify(claims);
  const parts = [JSON.stringify({ alg, typ: 'JWT' }), payload];
  return parts.map((part) => Buffer.from(part).toString('base64url')).join('.');
}

/** Returns a timestamp for the `exp` and `nbf` claims. */
export function inSeconds(seconds: number): number {
  return Math.ceil(Date.now() / 1000) + seconds;
}
