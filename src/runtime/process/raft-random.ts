import { randomBytes } from 'node:crypto';
import { type Random, seededRandom } from '../../base/random.ts';

/**
 * Random numbers that differ between servers and between starts. Otherwise servers would start elections at the same time.
 */
export function randomFromSystem(): Random {
  return seededRandom(randomBytes(4).readUInt32LE());
}
