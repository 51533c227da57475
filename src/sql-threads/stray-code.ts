import { syncBuiltinESMExports } from 'node:module';

/**
 * Keeps extensions from ending this thread, which may hold other sessions' transactions.
 * `process.exit` throws instead, and what a timer or a promise throws is only reported.
 * @returns a function that runs the server's own code, whose errors still end the thread
 */
export function containStrayCode(
  report: (error: unknown) => void,
  runningName: () => string | undefined = () => undefined,
): (run: () => void) => void {
  const { exit } = process;
  process.exit = () => {
    throw new Error(`${runningName() ?? 'an extension'} cannot call process.exit()`);
  };
  syncBuiltinESMExports();
  process.on('uncaughtException', report);
  return (run) => {
    try {
      run();
    } catch (error) {
      process.exit = exit;
      process.removeAllListeners('uncaughtException');
      throw error;
    }
  };
}
