import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { environmentFor, type Target } from '../traffic/load.ts';

/** Returns the milliseconds from the start of `event` until a client's first successful write. */
export async function untilWrite(
  load: string,
  target: Target,
  event: () => Promise<void>,
): Promise<number> {
  const client = spawn(load, ['first', target.addresses.join()], {
    env: environmentFor(target),
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(client, 'exit');
  await once(client.stdout, 'data');
  const begin = performance.now();
  const happened = event();
  // Kill the client if the servers fail to start, since it would otherwise retry forever.
  happened.catch(() => client.kill());
  client.stdin.end('\n');
  await exited;
  const took = performance.now() - begin;
  await happened;
  return took;
}
