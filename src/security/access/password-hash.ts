import { randomBytes, scryptSync, timingSafeEqual } from 'node:crypto';

/** A salted scrypt hash of a password, with its parameters. */
export interface PasswordHash {
  /** The form used in the access file: `scrypt:15:8:3:SALT:HASH`. */
  readonly text: string;
  /** The base-2 logarithm of scrypt's cost parameter N. */
  readonly cost: number;
  readonly blockSize: number;
  readonly parallelism: number;
  readonly salt: Buffer;
  readonly hash: Buffer;
}

/** The scrypt parameters that determine how expensive a hash is. */
export type HashCosts = Pick<PasswordHash, 'cost' | 'blockSize' | 'parallelism'>;

/**
 * One of the settings recommended by OWASP's Password Storage Cheat Sheet. It takes 32 MB and about
 * a quarter of a second.
 */
const defaultCosts: HashCosts = { cost: 15, blockSize: 8, parallelism: 3 };

const saltBytes = 16;
const hashBytes = 32;

/** The maximum scrypt cost. A higher one would use too much memory per login. */
const maxCost = 17;
const maxFactor = 16;

const form = /^scrypt:(\d{1,2}):(\d{1,2}):(\d{1,2}):([\w-]{16,}):([\w-]{16,})$/;

/** Hashes a password for the access file. The result needs no quoting in YAML. */
export function hashPassword(password: string, costs = defaultCosts): string {
  const salt = randomBytes(saltBytes);
  const hash = scryptSync(normalized(password), salt, hashBytes, optionsFor(costs));
  const { cost, blockSize, parallelism } = costs;
  const parts = [cost, blockSize, parallelism, salt.toString('base64url')];
  return `scrypt:${parts.join(':')}:${hash.toString('base64url')}`;
}

/**
 * Parses the output of `hashPassword`. Returns undefined if the string is malformed or its
 * parameters are out of range.
 */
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
    parsed.cost > maxCost || Math.max(parsed.blockSize, parsed.parallelism) > maxFactor;
  const isEmpty = Math.min(parsed.cost, parsed.blockSize, parsed.parallelism) < 1;
  return isCostly || isEmpty ? undefined : parsed;
}

/**
 * Returns true if the password matches the hash. This blocks for a quarter of a second, so servers
 * call it through `PasswordThread`.
 */
export function isPassword(password: string, stored: PasswordHash): boolean {
  const { hash, salt } = stored;
  const computed = scryptSync(normalized(password), salt, hash.length, optionsFor(stored));
  return timingSafeEqual(computed, hash);
}

/**
 * Normalizes to NFC, because keyboards can encode the same letter differently, for example with a
 * combining accent.
 */
function normalized(password: string): string {
  return password.normalize('NFC');
}

function optionsFor({ cost, blockSize, parallelism }: HashCosts) {
  const scryptCost = 2 ** cost;
  return { N: scryptCost, r: blockSize, p: parallelism, maxmem: 256 * scryptCost * blockSize };
}
