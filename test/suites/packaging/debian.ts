import { createHash } from 'node:crypto';
import { copyFile, mkdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { toolCache } from '../../support/tool-cache.ts';
import { shippedNode } from '../interop/tools.ts';
import { command } from './machine.ts';

/** The oldest Debian release that still receives updates. */
const release = 'bookworm';
const root = join(import.meta.dirname, '../../..');

/** A fresh Debian installation with systemd, or the reason why none is available. */
export type DebianTree =
  { readonly path: string; readonly missing?: undefined } | { readonly missing: string };

/** Installs Debian into a directory that later tests reuse, so its files must not be modified. */
export function debianTree(): Promise<DebianTree> {
  return cachedTree(`debian-${release}`, async (tree) => {
    const packages = '--include=systemd-sysv,ca-certificates,iproute2';
    // debootstrap can leave /proc mounted in the tree. Its own mount namespace ends with it.
    await command(
      'unshare',
      '--mount',
      'debootstrap',
      '--variant=minbase',
      packages,
      release,
      tree,
    );
    await copyFile('/etc/resolv.conf', join(tree, 'etc/resolv.conf'));
  });
}

/** Like `debianTree`, with more packages. Their services are neither started nor enabled. */
export async function debianTreeWith(packages: readonly string[]): Promise<DebianTree> {
  const base = await debianTree();
  if (base.missing !== undefined) return base;
  const digest = createHash('sha256').update(packages.join()).digest('hex').slice(0, 8);
  return cachedTree(`debian-${release}-${digest}`, async (tree) => {
    await command('cp', '--archive', '--one-file-system', '--reflink=auto', base.path, tree);
    const policy = join(tree, 'usr/sbin/policy-rc.d');
    await writeFile(policy, '#!/bin/sh\nexit 101\n', { mode: 0o755 });
    const options = '--yes --no-install-recommends -o Dpkg::Options::=--force-unsafe-io';
    const install = `apt-get update && apt-get install ${options} ${packages.join(' ')}`;
    // Packages enable their units with symbolic links in this directory.
    const keepingUnits = `cp -a /etc/systemd/system /units && ${install} && rm -r /etc/systemd/system && mv /units /etc/systemd/system`;
    await command(
      'systemd-nspawn',
      ...['--register=no', '--keep-unit', '--setenv=DEBIAN_FRONTEND=noninteractive'],
      ...[`--directory=${tree}`, 'sh', '-c', `${keepingUnits} && apt-get clean`],
    );
    await rm(policy);
  });
}

async function cachedTree(
  name: string,
  build: (tree: string) => Promise<void>,
): Promise<DebianTree> {
  if (process.getuid?.() !== 0) return { missing: 'containers need root' };
  const path = join(toolCache, name);
  if (await stat(path).catch(() => undefined)) return { path };
  const unfinished = `${path}.${process.pid}`;
  try {
    await command('systemd-nspawn', '--version');
    await mkdir(toolCache, { recursive: true });
    await build(unfinished);
    await rename(unfinished, path);
    return { path };
  } catch (error) {
    await rm(unfinished, { recursive: true, force: true });
    // Another test may have finished the installation first.
    if (await stat(path).catch(() => undefined)) return { path };
    return {
      missing: `apt install debootstrap systemd-container: ${(error as Error).message.split('\n')[0]}`,
    };
  }
}

/** Builds the Debian package in the directory `out`, and returns its path. */
export function buildPackage(out: string, ...options: readonly string[]): Promise<string> {
  // Pass the cached Node.js release, or the script would download it again.
  const node = shippedNode();
  const release = node.missing === undefined ? ['--node', node.command] : [];
  return command(join(root, 'scripts/deb.mjs'), '--out', out, ...release, ...options);
}
