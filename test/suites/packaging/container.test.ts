// Plan: nightly 600s, downloads

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, cp, mkdir, realpath, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { ciOnly, nightlyOnly } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { condaPrograms, shippedNode } from '../interop/tools.ts';
import { debianTree } from './debian.ts';
import { command } from './machine.ts';

const root = join(import.meta.dirname, '../../..');
const composeFile = join(root, 'packaging/compose.yaml');
t.setTimeout(1_200_000);

const compose = ciOnly.skip ? { missing: ciOnly.skip } : condaPrograms('docker-compose');

t.test(
  'docker-compose understands packaging/compose.yaml',
  { skip: compose.missing ?? false },
  async (t) => {
    const program = join(present(compose).command, 'docker-compose');
    const services = await command(program, '--file', composeFile, 'config', '--services');
    t.strictSame(services.trim().split('\n').sort(), [
      'certificates',
      ...['dqlited-1', 'dqlited-2', 'dqlited-3'],
    ]);
  },
);

t.test(
  'the Dockerfile builds, and packaging/compose.yaml starts a cluster of its image',
  nightlyOnly,
  async (t) => {
    const debian = present(await debianTree());
    const node = present(shippedNode());
    const engine = present(condaPrograms('docker-compose'));
    const directory = await temporaryDirectory(t);
    t.teardown(() =>
      command('umount', '--recursive', `${directory}/images/overlay`).catch(() => {}),
    );
    const podman = await podmanIn(directory);
    await baseImage(podman, directory, debian.path, node.command);
    const toolchain = (await command('rustc', '--print', 'sysroot')).trim();
    const bases = ['--build-arg', 'NODE=localhost/base', '--build-arg', 'RUST=localhost/base'];
    const volume = `${toolchain}:/opt/rust:ro`;
    await podman('build', ...building, ...bases, '--volume', volume, '--tag', 'dqlited', root);

    const socket = await startEngine(t, directory);
    const program = join(engine.command, 'docker-compose');
    const run = (...args: string[]): Promise<string> =>
      command('env', `DOCKER_HOST=unix://${socket}`, program, '--file', composeFile, ...args);
    t.teardown(() => run('down', '--volumes', '--timeout', '1'));
    await run('up', '--detach', '--no-build', '--pull', 'never');
    const dqlited = (at: number, ...args: string[]): Promise<string> =>
      run('exec', '-T', `dqlited-${at}`, 'dqlited', ...args);
    await until(
      () =>
        dqlited(3, 'health').then(
          () => true,
          () => false,
        ),
      () => 'the third server is ready',
    );
    await dqlited(1, 'sql', 'app', 'CREATE TABLE notes AS SELECT 42 AS answer');
    const rows = await dqlited(2, 'sql', 'app', 'SELECT answer FROM notes', '--format', 'csv');
    t.equal(rows, 'answer\n42\n');
  },
);

/** @throws Error with the reason if the tool is missing */
function present<T extends { readonly missing?: string | true | undefined }>(tool: T) {
  if (tool.missing !== undefined) throw new Error(String(tool.missing));
  return tool as Exclude<T, { readonly missing: string | true }>;
}

type Podman = (...args: string[]) => Promise<string>;

/** Build without a registry, and without the privileges that are unavailable inside a container. */
const building = [
  '--network',
  'host',
  '--isolation',
  'chroot',
  '--layers=false',
  '--format',
  'docker',
];

/** Returns a Podman that keeps its settings and all images in the given directory. */
async function podmanIn(directory: string): Promise<Podman> {
  const storage = `[storage]\ndriver = "overlay"\ngraphroot = "${directory}/images"\nrunroot = "${directory}/run"\n`;
  await writeFile(join(directory, 'storage.conf'), storage);
  const settings = `[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
network_config_dir = "${directory}/networks"
`;
  await writeFile(join(directory, 'containers.conf'), settings);
  return (...args) => command('env', ...variables(directory), 'podman', ...args);
}

function variables(directory: string): string[] {
  return [
    `CONTAINERS_CONF=${directory}/containers.conf`,
    `CONTAINERS_STORAGE_CONF=${directory}/storage.conf`,
    `TMPDIR=${directory}`,
  ];
}

/**
 * Builds the image localhost/base, a stand-in for the Node.js and Rust images: Debian with Node.js,
 * npm and a C compiler.
 */
async function baseImage(
  podman: Podman,
  directory: string,
  debian: string,
  node: string,
): Promise<void> {
  const archive = join(directory, 'debian.tar');
  await command('tar', '--directory', debian, '--create', '--file', archive, '.');
  await podman('import', archive, 'localhost/debian');
  const context = join(directory, 'base');
  await mkdir(context);
  await copyFile(node, join(context, 'node'));
  const npm = dirname(dirname(await realpath((await command('which', 'npm')).trim())));
  await cp(npm, join(context, 'npm'), { recursive: true });
  // Downloads may go through a proxy whose CA only this machine trusts.
  await copyFile('/etc/ssl/certs/ca-certificates.crt', join(context, 'ca.crt'));
  const steps = `FROM localhost/debian
COPY node /usr/local/bin/node
COPY npm /usr/local/lib/node_modules/npm
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev libatomic1 \\
 && ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm
COPY ca.crt /etc/ssl/certs/ca-certificates.crt
ENV NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
ENV PATH=/opt/rust/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
`;
  await writeFile(join(context, 'Dockerfile'), steps);
  await podman('build', ...building, '--tag', 'localhost/base', context);
}

/**
 * Starts the container engine for docker-compose in its own network namespace, and returns its
 * socket path.
 */
async function startEngine(t: Test, directory: string): Promise<string> {
  const network = `dqlited-engine-${process.pid}`;
  await command('ip', 'netns', 'add', network);
  t.teardown(() => command('ip', 'netns', 'delete', network));
  await command('ip', '-n', network, 'link', 'set', 'lo', 'up');
  const socket = join(directory, 'podman.sock');
  const service = ['podman', 'system', 'service', '--time', '0', `unix://${socket}`];
  // Use nsenter, because `ip netns exec` would hide the cgroups.
  const args = [`--net=/run/netns/${network}`, 'env', ...variables(directory), ...service];
  const engine = spawn('nsenter', args, { stdio: 'ignore' });
  t.teardown(async () => {
    if (engine.exitCode === null && engine.kill()) await once(engine, 'exit');
  });
  const responses = () =>
    command('curl', '--unix-socket', socket, 'http://podman/_ping').then(
      () => true,
      () => false,
    );
  await until(responses, () => 'podman answers');
  return socket;
}
