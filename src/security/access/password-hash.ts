import { randomBytes, scryptSync, timingSafeEqual } from 'node:crypto';

/** What a server keeps of a password. */
export interface PasswordHash {
  /** As it stands in the access file: `scrypt:15:8:3:SALT:HASH`. */
  readonly text: string;
  /** Binary logarithm of scrypt's cost N. */
  readonly cost: number;
  readonly blockSize: number;
  readonly parallelism: number;
  readonly salt: Buffer;
  readonly hash: Buffer;
}

/** How much work a hash takes. */
export type HashCosts = Pick<PasswordHash, 'cost' | 'blockSize' | 'parallelism'>;

/** Costs 32 MB and about a quarter of a second: one of the settings that OWASP's Password Storage Cheat Sheet recommends. */
const present: HashCosts = { cost: 15, blockSize: 8, parallelism: 3 };

const SALT_BYTES = 16;
const HASH_BYTES = 32;

/** Higher costs would take too much memory for each login. */
const MAX_COST = 17;
const MAX_FACTOR = 16;

const form = /^scrypt:(\d{1,2}):(\d{1,2}):(\d{1,2}):([\w-]{16,}):([\w-]{16,})$/;

/** The text for the access file. It has no characters that YAML would need to have quoted. */
export function hashPassword(password: string, costs = present): string {
  const salt = randomBytes(SALT_BYTES);
  const hash = scryptSync(normalized(password), salt, HASH_BYTES, optionsFor(costs));
  const { cost, blockSize, parallelism } = costs;
  const parts = [cost, blockSize, parallelism, salt.toString('base64url')];
  return `scrypt:${parts.join(':')}:${hash.toString('base64url')}`;
}

/** Reads the text of `hashPassword`. Undefined: it is not one. */
export function parsePasswordHash(text: string): PasswordHash | undefined {
  const [, cost = '', blockSize = '', parallelism = '', salt = '', hash = ''] =
    form.exec(text) ?? [];
  const parsed = {
    text,
    cost: Number(cost),
    blockSize: Number(blockSize),
    parallelism: Number(parallelism),
    salt: Buffer.from(salt, 'base64url'),
    hash: Buffer.from(hash, 'base64url'),
  };
  const isCostly =
    parsed.cost > MAX_COST || Math.max(parsed.blockSize, parsed.parallelism) > MAX_FACTOR;
  const isEmpty = Math.min(parsed.cost, parsed.blockSize, parsed.parallelism) < 1;
  return isCostly || isEmpty ? undefined : parsed;
}

/** Whether this is the password. It computes for a quarter of a second: a server calls it through `PasswordThread`. */
export function isPassword(password: string, stored: PasswordHash): boolean {
  const { hash, salt } = stored;
  const computed = scryptSync(normalized(password), salt, hash.length, optionsFor(stored));
  return timingSafeEqual(computed, hash);
}

/** Keyboards write the same letter in different ways, for example an accent as a character of its own. */
function normalized(password: string): string {
  return password.normalize('NFC');
}

function optionsFor({ cost, blockSize, parallelism }: HashCosts) {
  const N = 2 ** cost;
  return { N, r: blockSize, p: parallelism, maxmem: 256 * N * blockSize };
}
