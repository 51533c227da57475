// Preloaded into a server. At each SIGUSR2, it logs how many blocks of JavaScript the main thread has
// run since the previous one. Unlike a time, that count does not depend on the machine.
import { writeSync } from 'node:fs';
import { Session } from 'node:inspector';
import { isMainThread } from 'node:worker_threads';

if (isMainThread) {
  const session = new Session();
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  process.on('SIGUSR2', () => {
    session.post('Profiler.takePreciseCoverage', (_error, { result }) => {
      const ranges = result.flatMap(({ functions }) => functions.flatMap((one) => one.ranges));
      writeSync(2, `blocks: ${ranges.reduce((sum, { count }) => sum + count, 0)}\n`);
    });
  });
}
