import { isMainThread } from 'node:worker_threads';

// Simulates a bug that hangs the server: the main thread never returns from this handler.
if (isMainThread) {
  process.on('SIGUSR2', () => {
    for (;;);
  });
}
