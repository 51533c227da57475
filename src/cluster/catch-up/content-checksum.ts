import type { XXHash } from 'xxhash-wasm';
import { loadHashing } from '../../base/hashing.ts';

/**
 * Starts a checksum over a snapshot's entire contents. It is independent of the page hashes, so it
 * catches a page that was wrongly assumed to be identical.
 */
export async function startChecksum(): Promise<XXHash<bigint>> {
  return (await loadHashing()).create64();
}
