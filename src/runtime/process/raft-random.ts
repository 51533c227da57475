import { randomBytes } from 'node:crypto';
import { type Random, seededRandom } from '../../base/random.ts';

/**
 * Returns a generator with a fresh seed for each server and each run, so that servers do not start
 * elections in lockstep.
 */
export function randomFromSystem(): Random {
  return seededRandom(randomBytes(4).readUInt32LE());
}
