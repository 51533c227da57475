import { copyFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { shippedNode } from '../interop/tools.ts';
import { command } from './machine.ts';

/** The oldest Debian release that still receives updates. */
const release = 'bookworm';
const root = join(import.meta.dirname, '../..');
/** Git ignores this directory. */
const cache = join(import.meta.dirname, '../interop/bin');

/** A fresh Debian installation with systemd, or the reason why none is available. */
export type DebianTree =
  { readonly path: string; readonly missing?: undefined } | { readonly missing: string };

/** Installs Debian into a directory that later tests reuse, so its files must not be modified. */
export async function debianTree(): Promise<DebianTree> {
  if (process.getuid?.() !== 0) return { missing: 'containers need root' };
  const path = join(cache, `debian-${release}`);
  if (await stat(path).catch(() => undefined)) return { path };
  const unfinished = `${path}.${process.pid}`;
  try {
    await command('systemd-nspawn', '--version');
    const packages = '--include=systemd-sysv,ca-certificates,iproute2';
    await command('debootstrap', '--variant=minbase', packages, release, unfinished);
    await copyFile('/etc/resolv.conf', join(unfinished, 'etc/resolv.conf'));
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
