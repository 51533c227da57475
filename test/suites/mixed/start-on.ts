import type { Test } from 'tap';
import { daemonCommand } from '../../support/daemon.ts';
import { isFree } from '../../support/ports.ts';
import { type ServerProcess, startServer } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';

/** Runs `dqlited start` with exactly these flags, as soon as the port is free. */
export async function startOn(
  t: Test,
  port: number,
  flags: readonly string[],
): Promise<ServerProcess> {
  await until(
    () => isFree(port),
    () => `port ${port} is free`,
  );
  const { command } = daemonCommand({ directory: '', port });
  const daemon = await startServer({ command, args: ['start', ...flags], port, ready: 'ready' });
  t.teardown(() => daemon.kill());
  return daemon;
}
