import { hash } from 'node:crypto';
import { pageHashBytes } from '../../protocol/snapshot-messages.ts';

/**
 * Computes the hash that two servers compare to determine whether they have the same page. Clients
 * control page contents, so the hash must be collision-resistant.
 */
export function pageHash(page: Uint8Array): Buffer {
  return hash('sha256', page, 'buffer').subarray(0, pageHashBytes);
}
