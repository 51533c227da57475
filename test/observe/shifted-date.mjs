/**
 * Preloading this module shifts a server's date forward by the number of days in the file `days`,
 * which is next to its data directory. SIGUSR2 advances the monotonic clock of the main thread by 55 s,
 * so that a stalled archive soon counts as lagging, whereas a working one does not.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isMainThread } from 'node:worker_threads';

if (isMainThread) {
  const directory = process.argv[process.argv.indexOf('--data-dir') + 1];
  const { now } = Date;
  Date.now = () => now() + Number(readFileSync(join(directory, '../days'), 'utf8')) * 86_400_000;
  process.on('SIGUSR2', () => {
    const before = performance.now.bind(performance);
    performance.now = () => before() + 55_000;
  });
}
