import { hash } from 'node:crypto';
import { pageHashBytes } from '../../protocol/snapshot-messages.ts';

/**
 * The hash by which two servers find out whether they have the same page. Clients write the pages, so nobody must be able to make
 * two different ones with the same hash.
 */
export function pageHash(page: Uint8Array): Buffer {
  return hash('sha256', page, 'buffer').subarray(0, pageHashBytes);
}
