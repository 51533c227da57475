import { isMainThread } from 'node:worker_threads';

// Makes a server hang as a bug would: its main thread never ends this handler.
if (isMainThread) {
  process.on('SIGUSR2', () => {
    for (;;);
  });
}
