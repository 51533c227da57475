import { createHash } from 'node:crypto';

/**
 * Everything that a new server needs to obtain its certificate. It is serialized as a single word
 * that starts with `tokenPrefix`.
 */
export interface JoinToken {
  /** The address of the server that issued the token. */
  readonly address: string;
  /**
   * The SHA-256 fingerprint (32 bytes) of the CA certificate, with which the new server
   * authenticates the cluster.
   */
  readonly authority: Buffer;
  /** Identifies the invitation (8 bytes). It is not secret. */
  readonly id: Buffer;
  /** The secret that authenticates the new server (16 random bytes). */
  readonly secret: Buffer;
}

/** No address starts with this prefix, so tokens and addresses cannot be confused. */
const tokenPrefix = 'dqlited-join:';

const lengths = { check: 4, authority: 32, id: 8, secret: 16 } as const;

/** Returns true if `text` has the token prefix, whether or not the rest is valid. */
export function isToken(text: string): boolean {
  return text.startsWith(tokenPrefix);
}

/** Serializes a token, including a checksum. */
export function formatToken({ address, authority, id, secret }: JoinToken): string {
  const content = Buffer.concat([authority, id, secret, Buffer.from(address)]);
  return tokenPrefix + Buffer.concat([checkOf(content), content]).toString('base64url');
}

/**
 * Parses a token. Returns undefined if the checksum doesn't match, for example after an incomplete
 * copy and paste.
 */
export function parseToken(text: string): JoinToken | undefined {
  const bytes = Buffer.from(text.slice(tokenPrefix.length), 'base64url');
  const [check, content] = [bytes.subarray(0, lengths.check), bytes.subarray(lengths.check)];
  if (!isToken(text) || !check.equals(checkOf(content))) return undefined;
  let offset = 0;
  const take = (length: number): Buffer => {
    offset += length;
    return content.subarray(offset - length, offset);
  };
  const authority = take(lengths.authority);
  const id = take(lengths.id);
  const secret = take(lengths.secret);
  return { authority, id, secret, address: content.subarray(offset).toString() };
}

function checkOf(content: Buffer): Buffer {
  return createHash('sha256').update(content).digest().subarray(0, lengths.check);
}
