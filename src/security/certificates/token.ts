import { createHash } from 'node:crypto';

/**
 * Everything that a new server needs to get its certificate. The text form is one word, which begins with `TOKEN_PREFIX`.
 */
export interface JoinToken {
  /** The server that has made the token. */
  readonly address: string;
  /** SHA-256 of the certificate of the CA, by which the new server knows that it speaks with the cluster. 32 bytes. */
  readonly authority: Buffer;
  /** Names the invitation. It is no secret. 8 bytes. */
  readonly id: Buffer;
  /** 16 random bytes. */
  readonly secret: Buffer;
}

/** No address begins like this. */
const TOKEN_PREFIX = 'dqlited-join:';

const lengths = { check: 4, authority: 32, id: 8, secret: 16 } as const;

/** Whether a text was meant to be a token. */
export function isToken(text: string): boolean {
  return text.startsWith(TOKEN_PREFIX);
}

/** The text form of a token. */
export function formatToken({ address, authority, id, secret }: JoinToken): string {
  const content = Buffer.concat([authority, id, secret, Buffer.from(address)]);
  return TOKEN_PREFIX + Buffer.concat([checkOf(content), content]).toString('base64url');
}

/** Reads the text form. Undefined when a part is missing or was changed, as after an incomplete copy. */
export function parseToken(text: string): JoinToken | undefined {
  const bytes = Buffer.from(text.slice(TOKEN_PREFIX.length), 'base64url');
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
