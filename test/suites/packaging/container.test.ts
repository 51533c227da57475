// Plan: nightly "builds the container image and its base images", downloads

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { until } from '../../support/until.ts';
import { condaPrograms } from '../interop/tools.ts';
import { currentImage, podmanVariables, present } from './images.ts';
import { command } from './machine.ts';

const root = join(import.meta.dirname, '../../..');
const composeFile = join(root, 'packaging/compose.yaml');
t.setTimeout(1_800_000);

const composeProgram = join(
  present(condaPrograms('docker-compose=5.5.1')).command,
  'docker-compose',
);
const directory = await temporaryDirectory(t);
const engine = await startEngine(t);
const podman = (...args: string[]) => command('podman', '--remote', '--url', engine, ...args);
await podman('load', '--input', await currentImage());

t.test('the Compose file builds the image once, and outwaits a slow stop', async (t) => {
  const config = await command(composeProgram, '--file', composeFile, 'config', '--format=json');
  const { certificates, ...servers } = JSON.parse(config).services;
  t.match(certificates, { image: 'dqlited', build: { context: root } });
  t.strictSame(
    Object.values(servers).map((one) => [
      one.image,
      one.build,
      one.pull_policy,
      one.stop_grace_period,
    ]),
    Array(3).fill(['dqlited', undefined, 'never', '1m0s']),
  );
});

t.test('Compose builds a missing image before it creates the servers', async (t) => {
  // The real Dockerfile needs a registry, so Compose gets one that starts from its result.
  const context = await temporaryDirectory(t);
  await podman('tag', 'dqlited', 'localhost/prebuilt');
  await podman('rmi', 'docker.io/library/dqlited');
  await writeFile(join(context, 'Dockerfile'), 'FROM localhost/prebuilt\nLABEL built=compose\n');
  const override = join(context, 'build.yaml');
  await writeFile(override, `services: { certificates: { build: ${context} } }\n`);
  await project(t, '--file', override).compose('up', '--no-start');
  t.equal(await podman('ps', '--all', '--format={{.Labels.built}}'), 'compose\n'.repeat(4));
});

t.test('the Compose file starts a cluster, whose servers have only their own keys', async (t) => {
  const { compose, inServer, up } = project(t);
  await up();
  await inServer(1, 'dqlited sql app "CREATE TABLE notes AS SELECT 42 AS answer"');
  for (const at of [1, 2, 3]) {
    const keys = await inServer(at, 'find /var/lib/dqlited* -name "*.key"');
    t.equal(keys, '/var/lib/dqlited-tls/tls.key\n');
  }
  await compose('cp', 'certificates:/var/lib/dqlited-tls/ops', directory);
  t.match(await readFile(join(directory, 'ops/tls.key'), 'utf8'), 'PRIVATE KEY');

  await compose('stop');
  t.equal(await podman('ps', '--all', '--format={{.ExitCode}}'), '0\n'.repeat(4), 'a clean stop');
  await compose('down');
  await up();
  t.equal(await inServer(2, 'dqlited sql --format csv app "SELECT * FROM notes"'), 'answer\n42\n');
});

t.test('a cluster forms on a network that has only IPv6', async (t) => {
  await podman('network', 'create', '--subnet=fd00:9001::/64', 'ipv6');
  const override = join(directory, 'ipv6.yaml');
  await writeFile(override, 'networks: { default: { external: true, name: ipv6 } }\n');
  const { inServer, up } = project(t, '--file', override);
  await up();
  t.equal(await inServer(1, 'ip -4 address show scope global'), '');
  await inServer(1, 'dqlited sql app "CREATE TABLE notes AS SELECT 6 AS answer"');
  t.equal(await inServer(2, 'dqlited sql --format csv app "SELECT * FROM notes"'), 'answer\n6\n');
});

t.test('a hung server ends, although it is process 1', async (t) => {
  const hang = join(import.meta.dirname, '../../support/hang-on-signal.mjs');
  await podman(
    ...['run', '--detach', '--name=hung', '--network=none', `--volume=${hang}:/hang.mjs:ro`],
    ...['--env=NODE_OPTIONS=--import=/hang.mjs', '--env=DQLITED_LISTEN=127.0.0.1:9001', 'dqlited'],
  );
  t.teardown(() => podman('rm', '--force', '--time=0', 'hung'));
  await untilSuccess(() => podman('exec', 'hung', 'dqlited', 'health'));
  t.match(await podman('exec', 'hung', 'readlink', '/proc/1/exe'), /\/node$/m);
  await podman('kill', '--signal=USR2', 'hung');
  t.equal(await podman('wait', 'hung'), '137\n');
});

t.test('the image has the notices of what it bundles', async (t) => {
  const read = (path) =>
    podman('run', '--rm', '--network=none', '--entrypoint=cat', 'dqlited', path);
  t.match(await read('LICENSE'), 'Apache License');
  t.match(await read('dist/js/LICENSES'), 'commander');
  t.match(await read('packages/console/dist/LICENSES'), 'Permission is hereby granted');
  const crates = await read('native-aio/LICENSES');
  for (const name of ['io-uring', 'libloading', 'napi-sys', "Rust's"]) t.match(crates, name);
  t.match(await read('sqlite-full/LICENSES'), /sqlite-vec.*wasi-libc/s);
});

t.test('the image has the engine sqlite-full', async (t) => {
  await podman(
    ...['run', '--detach', '--name=full', '--network=none', '--env=DQLITED_LISTEN=127.0.0.1:9001'],
    ...['dqlited', 'start', '--engine', 'sqlite-full'],
  );
  t.teardown(() => podman('rm', '--force', '--time=0', 'full'));
  await untilSuccess(() => podman('exec', 'full', 'dqlited', 'health'));
  const sql = "CREATE VIRTUAL TABLE f USING fts4(text); SELECT vec_length('[1, 2, 3]') AS n";
  t.equal(await podman('exec', 'full', 'dqlited', 'sql', '--format=csv', 'app', sql), 'n\n3\n');
});

/** Returns commands for the Compose project, which is removed when the test ends. */
function project(t: Test, ...options: string[]) {
  const variables = [`DOCKER_HOST=${engine}`, 'DOCKER_BUILDKIT=0'];
  const program = [...variables, composeProgram, '--file', composeFile, ...options];
  const compose = (...args: string[]) => command('env', ...program, ...args);
  const inServer = (at: number, script: string) =>
    compose('exec', '-T', `dqlited-${at}`, 'sh', '-c', script);
  t.teardown(() => compose('down', '--volumes', '--timeout', '1'));
  const up = async (): Promise<void> => {
    await compose('up', '--detach', '--no-build');
    for (const at of [1, 2, 3]) await untilSuccess(() => inServer(at, 'dqlited health'));
  };
  return { compose, inServer, up };
}

function untilSuccess(attempt: () => Promise<unknown>): Promise<void> {
  let failure = '';
  const failed = (error): Promise<boolean> => {
    failure = `${error.message}${error.stdout}`;
    return pause(1000, false);
  };
  return until(
    () => attempt().then(() => true, failed),
    () => failure,
  );
}

/** Starts a container engine in its own network and mount namespaces, and returns its URL. */
async function startEngine(t: Test): Promise<string> {
  const socket = join(directory, 'podman.sock');
  const service = `ip link set lo up && exec podman system service --time 0 unix://${socket}`;
  const args = [
    '--net',
    '--mount',
    'env',
    ...(await podmanVariables(directory)),
    'sh',
    '-c',
    service,
  ];
  const child = spawn('unshare', args, { stdio: 'ignore' });
  t.teardown(async () => {
    if (child.exitCode === null && child.kill()) await once(child, 'exit');
  });
  await untilSuccess(() => command('curl', '--unix-socket', socket, 'http://podman/_ping'));
  return `unix://${socket}`;
}
