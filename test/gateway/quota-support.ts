import { frame, text, uint64 } from '../support/wire.ts';
import type { Client, HarnessOptions } from './harness.ts';

/** The places where a write can run. */
export const placements: Readonly<Record<string, HarnessOptions>> = {
  'on the main thread': { moving: 'none' },
  'on SQL threads': { moving: 'all' },
  'on either, with wa-sqlite': { moving: 'some', otherEngine: true },
};

/** Sets the `max-size` of the database that `Harness.open` opens by default. */
export async function limitPages(client: Client, pages: number): Promise<void> {
  const fields = ['test.db', 'max-size', `${4 * pages}kB`].map((field) => text(field));
  client.send(frame(18, Buffer.concat([uint64(0), ...fields]), 131));
  await client.expect('settings');
}

/** Returns a query for `count` blobs of `bytes` each. */
export function blobs(count: number, bytes: number): string {
  return `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count}) SELECT zeroblob(${bytes}) AS v FROM n`;
}
