import { createHash } from 'node:crypto';
import { dumpFiles } from '../../src/admin/dump.ts';

/** Dumps a database from one server, and returns a hash of its bytes. */
export async function dumpHash(address: string, database = 'app'): Promise<string> {
  const hash = createHash('sha256');
  for await (const { chunks } of dumpFiles(address, database)) {
    for await (const bytes of chunks) hash.update(bytes);
  }
  return hash.digest('hex');
}
