import type { XXHash } from 'xxhash-wasm';
import { loadHashing } from '../../base/hashing.ts';

/**
 * Starts the checksum of the whole content of a snapshot. It does not depend on the hashes of pages: it finds a page that was
 * wrongly taken for equal.
 */
export async function startChecksum(): Promise<XXHash<bigint>> {
  return (await loadHashing()).create64();
}
