import type { KeyObject } from 'node:crypto';
import { ClientError } from '../wire/client-error.ts';

/** Options for `signToken`. */
export interface TokenOptions {
  /**
   * The Ed25519 private key: the contents of the file that `dqlited access key` writes, or a
   * `KeyObject`. The type does not name that class, so that it needs no `@types/node`.
   */
  readonly key: string | Uint8Array | { readonly asymmetricKeyType?: string | undefined };
  /** The databases that the token may use, or `all`. */
  readonly databases: readonly string[] | 'all';
  readonly readOnly?: boolean | undefined;
  /** Also allows writes through `dqlited run`. */
  readonly pages?: boolean | undefined;
  /** How long the token is valid. Default: forever. */
  readonly expiresInSeconds?: number | undefined;
  /** The holder, which the audit trail names, and by which all of their tokens can be revoked. */
  readonly holder?: string | undefined;
}

const optionNames = ['key', 'databases', 'readOnly', 'pages', 'expiresInSeconds', 'holder'];

/**
 * Signs a token, without contacting a server. libSQL's server accepts the same claims.
 * @throws ClientError `misuse` if an option is invalid, since the token might grant too much
 */
export function signToken(options: TokenOptions): string {
  const { databases, expiresInSeconds: seconds, holder, pages, readOnly } = options;
  const unknown = Object.keys(options).find((name) => !optionNames.includes(name));
  if (unknown !== undefined) throw misuse(`${unknown} is not one of ${optionNames.join(', ')}`);
  const isName = (name: unknown): boolean => typeof name === 'string' && name !== '';
  if (databases !== 'all' && !(Array.isArray(databases) && databases[0] && databases.every(isName)))
    throw misuse("databases must be a list of names, or 'all'");
  if (seconds !== undefined && !(Number.isFinite(seconds) && seconds > 0))
    throw misuse('expiresInSeconds must be a positive number');
  if (holder !== undefined && !isName(holder)) throw misuse('holder must be a name');
  const right = readOnly ? 'ro' : 'rw';
  const now = Date.now() / 1000;
  const claims = {
    ...(databases === 'all' ? { a: right } : { p: { [right]: { ns: databases } } }),
    dqlited_pages: pages,
    sub: holder,
    iat: Math.floor(now),
    exp: seconds && Math.ceil(now + seconds),
  };
  const signed = [{ alg: 'EdDSA', typ: 'JWT' }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  const { sign } = process.getBuiltinModule('node:crypto');
  return `${signed}.${sign(null, Buffer.from(signed), keyOf(options.key)).toString('base64url')}`;
}

function keyOf(given: TokenOptions['key']): KeyObject {
  const { createPrivateKey, KeyObject } = process.getBuiltinModule('node:crypto');
  try {
    const key = given instanceof KeyObject ? given : createPrivateKey(Buffer.from(given as string));
    if (key.type === 'private' && key.asymmetricKeyType === 'ed25519') return key;
  } catch {}
  throw misuse('key must be an Ed25519 private key, as in the file of `dqlited access key`');
}

function misuse(problem: string): ClientError {
  return new ClientError('misuse', `cannot sign the token: ${problem}`);
}
