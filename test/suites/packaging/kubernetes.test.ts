// Plan: nightly 150s, downloads

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { freePort } from '../../support/server-process.ts';
import { ciOnly } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { condaPrograms } from '../interop/tools.ts';
import { command } from './machine.ts';

const file = join(import.meta.dirname, '../../../packaging/kubernetes.yaml');
/** The first run downloads the Kubernetes binaries. */
t.setTimeout(300_000);

const kubernetes = ciOnly.skip
  ? { missing: ciOnly.skip }
  : condaPrograms('kubernetes-server', 'kubernetes-client', 'etcd');

t.test(
  'an API server of Kubernetes takes the objects, without a warning',
  { skip: kubernetes.missing ?? false },
  async (t) => {
    if (kubernetes.missing !== undefined) return;
    const kubectl = await startKubernetes(t, kubernetes.command);
    // Make Kubernetes warn about anything that violates its strictest security profile.
    await kubectl('label', 'namespace', 'default', 'pod-security.kubernetes.io/warn=restricted');

    const report = await kubectl('apply', '--validate=strict', '--filename', file);

    t.strictSame(report.trim().split('\n').sort(), [
      'poddisruptionbudget.policy/dqlited created',
      'service/dqlited created',
      'statefulset.apps/dqlited created',
    ]);
  },
);

/**
 * Starts an API server and its database. Returns a function that runs kubectl and returns its
 * output.
 */
async function startKubernetes(t: Test, programs: string) {
  const directory = await temporaryDirectory(t);
  const start = (program: string, options: Readonly<Record<string, string>>): void => {
    const args = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
    const child = spawn(join(programs, program), args, { cwd: directory, stdio: 'ignore' });
    t.teardown(async () => {
      if (child.exitCode === null && child.kill('SIGKILL')) await once(child, 'exit');
    });
  };
  const url = async (scheme: string) => `${scheme}://127.0.0.1:${await freePort()}`;
  const [database, peers, server] = [await url('http'), await url('http'), await url('https')];
  start('etcd', {
    'data-dir': 'etcd',
    'listen-client-urls': database,
    'advertise-client-urls': database,
    'listen-peer-urls': peers,
  });
  await command('openssl', 'genrsa', '-out', join(directory, 'key'), '2048');
  await writeFile(join(directory, 'tokens'), 'token,admin,1,"system:masters"\n');
  start('kube-apiserver', {
    'etcd-servers': database,
    'bind-address': '127.0.0.1',
    'secure-port': new URL(server).port,
    'cert-dir': 'certificates',
    'token-auth-file': 'tokens',
    'service-account-issuer': server,
    'service-account-key-file': 'key',
    'service-account-signing-key-file': 'key',
    'service-cluster-ip-range': '10.96.0.0/16',
  });
  const login = ['--server', server, '--token', 'token', '--insecure-skip-tls-verify'];
  // Merge stderr into the output, because kubectl prints its warnings there.
  const kubectl = (...args: string[]): Promise<string> =>
    command('sh', '-c', 'exec "$0" "$@" 2>&1', join(programs, 'kubectl'), ...login, ...args);
  const isReady = () =>
    kubectl('get', 'namespace', 'default').then(
      () => true,
      () => false,
    );
  await until(isReady, () => 'the API server answers');
  return kubectl;
}
