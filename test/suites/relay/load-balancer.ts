import { execFile, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { startServer } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';

export const needsHaproxy = {
  skip:
    (spawnSync('haproxy', ['-v']).status !== 0 && 'no haproxy (apt install haproxy)') ||
    (process.getuid?.() !== 0 && 'network namespaces need root'),
};

interface BalancerOptions {
  readonly port: number;
  readonly servers: readonly string[];
  /** The network namespace to listen in. The servers stay out of its reach. */
  readonly network?: string;
  /** The servers' CA certificate, if they use TLS. */
  readonly ca?: string | undefined;
}

/** Runs HAProxy with the deployment guide's configuration, changing only addresses and paths. */
export async function startBalancer(t: Test, { ca, network, port, servers }: BalancerOptions) {
  const guide = readFileSync(
    join(import.meta.dirname, '../../../docs/operations/deploy.md'),
    'utf8',
  );
  const [, documented = ''] = /```haproxy\n(.*?)```/s.exec(guide) ?? [];
  const configuration = documented
    .replace(':9001', `127.0.0.1:${port}${network === undefined ? '' : ` namespace ${network}`}`)
    .replace(/(.*ca-file )\S+.*/, ca === undefined ? '' : `$1${ca}`)
    .replace(/( {2}server .*\n)+/, servers.map((one, i) => `  server s${i} ${one}\n`).join(''));
  const path = join(await temporaryDirectory(t), 'haproxy.cfg');
  writeFileSync(path, `${configuration}  option log-health-checks\n`);
  const args = ['-c', 'echo ready; exec haproxy -n 500 -f "$0"', path];
  const server = await startServer({ command: 'sh', args, port, ready: 'ready' });
  t.teardown(() => server.kill());
  await until(
    () => servers.every((_, i) => server.log().includes(`dqlited/s${i} succeeded`)),
    () => `the servers pass their health checks: ${server.log()}`,
  );
  return server;
}

/** Runs a program in a network namespace, and returns its output. Rejects if it fails. */
export function runIn(network: string, line: readonly string[], cwd?: string) {
  const command = outside('ip', ['netns', 'exec', network, ...line]);
  return promisify(execFile)(...command, { cwd, timeout: 300_000 });
}
