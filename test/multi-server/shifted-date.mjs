/** A server loads this first. Its calendar is ahead by the days in the file `days` beside its data. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isMainThread } from 'node:worker_threads';

if (isMainThread) {
  const directory = process.argv[process.argv.indexOf('--data-dir') + 1];
  const { now } = Date;
  Date.now = () => now() + Number(readFileSync(join(directory, '../days'), 'utf8')) * 86_400_000;
}
