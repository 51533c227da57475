/** Preloading this module makes SIGUSR2 alternately allocate and release 256 MiB in a server. */
import { isMainThread } from 'node:worker_threads';

let ballast;

if (isMainThread) {
  process.on('SIGUSR2', () => {
    ballast = ballast === undefined ? Buffer.alloc(256 * 1024 ** 2, 1) : undefined;
  });
}
