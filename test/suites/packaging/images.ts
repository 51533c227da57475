/** Builds the Dockerfile without a registry. The layers are cached, also between runs. */
import { existsSync } from 'node:fs';
import { copyFile, cp, mkdir, readdir, realpath, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { lock } from '../../../scripts/build/lock.mjs';
import { shippedNodeVersion } from '../../../scripts/packages/node-releases.mjs';
import { textSetting } from '../../support/settings.ts';
import { toolCache } from '../../support/tool-cache.ts';
import { shippedNode } from '../interop/tools.ts';
import { debianTree } from './debian.ts';
import { command } from './machine.ts';

const root = join(import.meta.dirname, '../../..');
const cache = join(toolCache, `images-${shippedNodeVersion}`);
const scratch = join(cache, 'scratch');

/** Stand-ins for the Node.js and Rust images. The machine's Rust is mounted at /opt/rust. */
const baseImages = `FROM localhost/debian AS common
RUN apt-get update && apt-get install --yes --no-install-recommends libatomic1 && apt-get clean
COPY ca.crt /etc/ssl/certs/ca-certificates.crt
ENV PATH=/opt/rust/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

FROM common AS node
COPY node /usr/local/bin/node
COPY npm /usr/local/lib/node_modules/npm
RUN ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm \\
 && npm config set --global cafile /etc/ssl/certs/ca-certificates.crt

FROM common AS rust
RUN apt-get install --yes --no-install-recommends gcc libc6-dev
`;

/** @throws Error with the reason if the tool is missing */
export function present<T extends { readonly missing?: string | true | undefined }>(tool: T) {
  if (tool.missing !== undefined) throw new Error(String(tool.missing));
  return tool as Exclude<T, { readonly missing: string | true }>;
}

/** Returns an archive with the image `dqlited:latest`, from TEST_IMAGE or else this checkout. */
export async function currentImage(): Promise<string> {
  return (
    textSetting('TEST_IMAGE', '') || archived('dqlited:latest', (tag) => buildDockerfile(tag, root))
  );
}

/** Returns an archive with the image `dqlited:VERSION`, built from that release's Dockerfile. */
export function releasedImage(version: string, commit: string): Promise<string> {
  return archivedOnce(`dqlited:${version}`, async (tag) => {
    const [sources, checkout] = [join(scratch, 'sources.tar'), join(scratch, 'checkout')];
    await command('git', '-C', root, 'archive', '--prefix=checkout/', '--output', sources, commit);
    await command('tar', '--extract', '--file', sources, '--directory', scratch);
    await buildDockerfile(tag, checkout);
  });
}

/** Returns an archive with the image `pause:latest`, which holds a pod's namespaces open. */
export function pauseImage(): Promise<string> {
  return archivedOnce('pause:latest', async (tag) => {
    await copyFile('/bin/busybox', join(scratch, 'sleep'));
    const steps = 'FROM scratch\nCOPY sleep /\nENTRYPOINT ["/sleep", "365d"]\n';
    await writeFile(join(scratch, 'Dockerfile'), steps);
    await build(tag, scratch);
  });
}

/** Makes Podman keep its settings and images in a directory. Returns the variables for `env`. */
export async function podmanVariables(directory: string): Promise<string[]> {
  const storage = `[storage]\ndriver = "overlay"\ngraphroot = "${directory}/images"\nrunroot = "${directory}/run"\n`;
  await writeFile(join(directory, 'storage.conf'), storage);
  const settings = `[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
exit_command_delay = 20
[network]
network_backend = "netavark"
network_config_dir = "${directory}/networks"
`;
  await writeFile(join(directory, 'containers.conf'), settings);
  return [
    `CONTAINERS_CONF=${directory}/containers.conf`,
    `CONTAINERS_STORAGE_CONF=${directory}/storage.conf`,
    `TMPDIR=${directory}`,
  ];
}

/** Like `archived`, for an image whose sources never change. */
async function archivedOnce(name: string, make: (tag: string) => Promise<void>): Promise<string> {
  const files = await readdir(archivesOf(name)).catch(() => []);
  const file = files.find((one) => one.endsWith('.tar'));
  return file === undefined ? archived(name, make) : join(archivesOf(name), file);
}

function archivesOf(name: string): string {
  return join(cache, 'archives', name.replace(':', '-'));
}

/** Builds an image under the cache's lock, and saves it unless its archive is current. */
async function archived(name: string, make: (tag: string) => Promise<void>): Promise<string> {
  const tag = `docker.io/library/${name}`;
  const directory = archivesOf(name);
  await mkdir(directory, { recursive: true });
  const { release } = lock(`${cache}.lock`);
  try {
    await mkdir(scratch, { recursive: true });
    await make(tag);
    const id = (await podman('image', 'inspect', '--format={{.Id}}', tag)).trim();
    const archive = join(directory, `${id}.tar`);
    if (existsSync(archive)) return archive;
    for (const stale of await readdir(directory)) await rm(join(directory, stale));
    await podman('save', '--output', `${archive}.new`, tag);
    await rename(`${archive}.new`, archive);
    await podman('image', 'prune', '--force', '--filter=until=168h');
    return archive;
  } finally {
    await rm(scratch, { recursive: true, force: true });
    release();
  }
}

async function buildDockerfile(tag: string, context: string): Promise<void> {
  if (!(await hasImage('localhost/rust'))) await buildBaseImages();
  const toolchain = (await command('rustc', '--print', 'sysroot')).trim();
  const bases = [
    '--build-arg=NODE=localhost/node',
    '--build-arg=RUST=localhost/rust',
    '--build-arg=SQLITE_BUILDER=localhost/rust',
  ];
  await build(tag, context, ...bases, `--volume=${toolchain}:/opt/rust:ro`);
}

async function buildBaseImages(): Promise<void> {
  const debian = present(await debianTree());
  const [archive, context] = [join(scratch, 'debian.tar'), join(scratch, 'base')];
  await command('tar', '-C', debian.path, '--create', '--exclude=*.deb', '--file', archive, '.');
  await podman('import', archive, 'localhost/debian');
  const npm = dirname(dirname(await realpath((await command('which', 'npm')).trim())));
  await cp(npm, join(context, 'npm'), { recursive: true });
  await copyFile(present(shippedNode()).command, join(context, 'node'));
  // Downloads may go through a proxy whose CA only this machine trusts.
  await copyFile('/etc/ssl/certs/ca-certificates.crt', join(context, 'ca.crt'));
  await writeFile(join(context, 'Dockerfile'), baseImages);
  for (const base of ['node', 'rust']) await build(`localhost/${base}`, context, '--target', base);
}

/** Builds without the privileges that are unavailable inside a container. */
function build(tag: string, context: string, ...options: string[]): Promise<string> {
  const fixed = ['--network=host', '--isolation=chroot', '--format=docker', '--pull=never'];
  return podman('build', ...fixed, ...options, '--tag', tag, context);
}

async function hasImage(tag: string): Promise<boolean> {
  return (await podman('images', '--quiet', `--filter=reference=${tag}`)) !== '';
}

/** Runs Podman in its own mount namespace, so that nothing stays mounted in the cache. */
async function podman(...args: string[]): Promise<string> {
  return command('unshare', '--mount', 'env', ...(await podmanVariables(cache)), 'podman', ...args);
}
