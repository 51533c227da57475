import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { UsageError } from '../../base/errors.ts';
import { textOfFile } from '../../base/text-file.ts';

/** Public keys, indexed by the base64url encoding of their 32 bytes. */
export type TokenKeys = ReadonlyMap<string, KeyObject>;

const pemBlock = /-----BEGIN [A-Z ]+-----[^-]*-----END [A-Z ]+-----/g;
const advice = '`dqlited access key` generates a key pair';

/**
 * Reads the public keys that verify tokens. Each file holds one or more keys, either in PEM format
 * or as 32 base64-encoded bytes.
 * @throws UsageError
 */
export async function readTokenKeys(paths: readonly string[]): Promise<TokenKeys> {
  const keys = new Map<string, KeyObject>();
  for (const path of paths) {
    const found = keysIn(await textOf(path), path);
    if (found.size === 0) throw new UsageError(`${path} holds no key: ${advice}`);
    for (const [name, key] of found) keys.set(name, key);
  }
  return keys;
}

/**
 * Rereads a key file while the server is running. An empty or missing file is valid here, and
 * revokes its keys.
 * @throws UsageError
 */
export async function rereadTokenKeys(path: string): Promise<TokenKeys> {
  return keysIn(existsSync(path) ? await textOf(path) : '', path);
}

function keysIn(text: string, path: string): TokenKeys {
  if (text.includes('PRIVATE KEY-----')) {
    throw new UsageError(`${path} holds a private key: a server needs only the public key`);
  }
  const words =
    text
      .replace(pemBlock, '')
      .replace(/^[ \t]*#.*/gm, '')
      .match(/\S+/g) ?? [];
  const keys = new Map<string, KeyObject>();
  for (const one of [...(text.match(pemBlock) ?? []), ...words]) {
    const key = ed25519(() => publicKeyIn(one), `${path} holds something other than public keys`);
    keys.set(String(key.export({ format: 'jwk' }).x), key);
  }
  return keys;
}

/** Reads the private key that signs tokens. @throws UsageError */
export async function readSigningKey(path: string): Promise<KeyObject> {
  const text = await textOf(path);
  return ed25519(() => createPrivateKey(text), `${path} holds no private key in PEM form`);
}

function publicKeyIn(text: string): KeyObject {
  if (text.startsWith('-----BEGIN ')) return createPublicKey(text);
  const x = /^[\w+/-]{43}=?$/.test(text) ? Buffer.from(text, 'base64').toString('base64url') : '';
  return createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
}

function ed25519(parse: () => KeyObject, mistake: string): KeyObject {
  try {
    const key = parse();
    if (key.asymmetricKeyType === 'ed25519') return key;
  } catch {}
  throw new UsageError(`${mistake} of the type Ed25519: ${advice}`);
}

function textOf(path: string): Promise<string> {
  return readFile(path)
    .then(textOfFile)
    .catch((error: Error) => {
      throw new UsageError(`cannot read the key for tokens: ${error.message}`, { cause: error });
    });
}
