import { generateKeyPairSync, sign } from 'node:crypto';
import { writeFileSync } from 'node:fs';

/** Makes tokens without the library that checks them. */
export class TokenSigner {
  readonly #pair = generateKeyPairSync('ed25519');
  readonly pem = String(this.#pair.publicKey.export({ type: 'spki', format: 'pem' }));
  /** The 32 bytes of the public key in Base64. */
  readonly raw = String(this.#pair.publicKey.export({ format: 'jwk' }).x);

  /** Writes the public key. Returns the flags of `dqlited start`. */
  flagsWith(path: string): string[] {
    writeFileSync(path, this.pem);
    return ['--jwt-key-file', path];
  }

  token(claims: object = { a: 'rw' }): string {
    const signed = unsignedToken('EdDSA', claims);
    return `${signed}.${sign(null, Buffer.from(signed), this.#pair.privateKey).toString('base64url')}`;
  }
}

/** The first two parts of a token. */
export function unsignedToken(alg: string, claims: object): string {
  const parts = [{ alg, typ: 'JWT' }, claims];
  return parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
}

/** A value for the claims `exp` and `nbf`. */
export function inSeconds(seconds: number): number {
  return Math.ceil(Date.now() / 1000) + seconds;
}
