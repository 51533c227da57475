import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, mkdirSync, openSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { directoryUntilExit, temporaryDirectory } from '../../../support/daemon.ts';
import type { ServerCommand } from '../../../support/server-process.ts';

export const fileSystems = ['ext4', 'xfs', 'btrfs'];
const imageBytes = 1024 ** 3;
let program: string | undefined;

/** Returns the reason why this machine cannot provide such a disk, if any. */
export function volatileDiskMissing(fileSystem: string): string | undefined {
  const tool = ['cc', `mkfs.${fileSystem}`].find((name) => spawnSync(name, ['-V']).error);
  if (tool !== undefined) return `${tool} is not installed`;
  const mayMount = spawnSync('unshare', ['--mount', 'true']).status === 0;
  const hasDevices = ['/dev/fuse', '/dev/loop-control'].every(existsSync);
  return mayMount && hasDevices ? undefined : 'needs root with FUSE and loop devices';
}

/** Returns the byte range of XFS's journal, which requires a disk that writes whole sectors. */
function xfsJournal(image: string): number[] {
  const ask = (query) =>
    Number(
      /(\d+)\)?\s*$/.exec(
        String(execFileSync('xfs_db', ['-r', '-c', 'sb 0', '-c', query, image])),
      )[1],
    );
  const start = ask(`convert fsblock ${ask('print logstart')} byte`);
  return [start, start + ask('print logblocks') * ask('print blocksize')];
}

/**
 * A real file system on a disk whose power can fail (see volatile-disk.c). Its mounts are in a
 * namespace of their own, so they vanish with this process.
 */
export class VolatileDisk {
  /** The mount point, for commands that have gone through `inside`. */
  readonly path: string;
  readonly #image: string;
  readonly #fuse: string;
  readonly #namespace = spawn('unshare', ['--mount', 'sh', '-c', 'echo; exec cat']);
  #journal = [0, 0];
  #device: ChildProcess | undefined;

  static async create(t: Test, fileSystem: string): Promise<VolatileDisk> {
    if (program === undefined) {
      program = join(directoryUntilExit(), 'volatile-disk');
      execFileSync('cc', ['-O1', '-o', program, join(import.meta.dirname, 'volatile-disk.c')]);
    }
    const disk = new VolatileDisk(await temporaryDirectory(t));
    t.teardown(() => void disk.#namespace.stdin.end());
    await once(disk.#namespace.stdout, 'data');
    execFileSync(`mkfs.${fileSystem}`, ['-q', disk.#image], { stdio: 'pipe' });
    if (fileSystem === 'xfs') disk.#journal = xfsJournal(disk.#image);
    return disk;
  }

  private constructor(root: string) {
    this.path = join(root, 'mounted');
    this.#image = join(root, 'image');
    this.#fuse = join(root, 'fuse');
    for (const path of [this.path, this.#fuse]) mkdirSync(path);
    writeFileSync(this.#image, '');
    truncateSync(this.#image, imageBytes);
  }

  /** Returns the path by which this process reaches a file on the disk. */
  fromOutside(path: string): string {
    return `/proc/${this.#namespace.pid}/root${path}`;
  }

  inside(server: ServerCommand): ServerCommand {
    return { ...server, command: 'nsenter', args: this.#entering(server.command, ...server.args) };
  }

  /** @param keptPercent the share of the cached sectors that survive the next cut */
  mount(seed: number, keptPercent: number): void {
    const connection = openSync('/dev/fuse', 'r+');
    const stdio = ['ignore', 'pipe', 'inherit', connection];
    const options = ['-i', '-t', 'fuse', '-o', 'fd=3,rootmode=40000,user_id=0,group_id=0'];
    execFileSync('nsenter', this.#entering('mount', ...options, 'disk', this.#fuse), { stdio });
    // As the namespace's last process, the device would wait for itself to unmount, so it stays outside.
    this.#device = spawn(program, [this.#image, seed, keptPercent, ...this.#journal].map(String), {
      stdio,
    });
    closeSync(connection);
    const file = join(this.#fuse, 'disk');
    execFileSync('nsenter', this.#entering('mount', '-o', 'loop', file, this.path));
  }

  ignoreFlushes(): void {
    this.#device.kill('SIGUSR2');
  }

  /** Resolves to the numbers of kept, lost and torn sectors. Something must be writing to the disk. */
  async cutPower(): Promise<Record<string, number>> {
    this.#device.kill('SIGUSR1');
    return JSON.parse(String(await once(this.#device.stdout, 'data')));
  }

  /** The kernel may hold a killed server's files for a moment, so this waits until it releases the disk. */
  async unmount(): Promise<void> {
    execFileSync('nsenter', this.#entering('umount', '-c', '--lazy', this.path, this.#fuse));
    await once(this.#device, 'exit');
  }

  #entering(...command: string[]): string[] {
    return ['--target', String(this.#namespace.pid), '--mount', ...command];
  }
}
