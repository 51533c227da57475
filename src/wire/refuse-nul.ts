import { firstZero } from '../protocol/kinds.ts';
import { ClientError } from './client-error.ts';

/**
 * Rejects a string that contains NUL, because the protocol's strings are NUL-terminated.
 * @throws ClientError `misuse`
 */
export function refuseNul(text: string | Uint8Array): void {
  const isWhole = typeof text === 'string' ? !text.includes('\0') : firstZero(text) < 0;
  if (isWhole) return;
  throw new ClientError(
    'misuse',
    'cannot send a string that contains a NUL character: send it as a Buffer, and write CAST(? AS TEXT) to store it as text',
  );
}
