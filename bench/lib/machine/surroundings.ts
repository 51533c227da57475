import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { ServerCommand } from '../../../test/support/server-process.ts';
import type { Conditions } from '../comparison/cells.ts';
import { DelayedNetwork } from './delayed-network.ts';
import { SlowDisks } from './slow-disks.ts';

/** The disks and the network that the three servers run on. */
export interface Surroundings {
  /** Creates an empty data directory for server 1, 2 or 3. */
  newDirectory(id: number): Promise<string>;
  /** Returns the host part of a server's address. */
  hostOf(id: number): string;
  /** Wraps a command so that it runs in a server's network namespace. */
  inside(id: number, command: ServerCommand): ServerCommand;
  close(): Promise<void>;
}

/**
 * Sets up the servers' disks and network with the delays given in `conditions`. Injecting delays
 * requires root.
 * @param parent the directory in which all files are created
 */
export async function surroundingsFor(
  conditions: Conditions,
  parent: string,
): Promise<Surroundings> {
  const base = await mkdtemp(join(parent, 'dqlited-bench-'));
  const network = conditions.networkDelayMs > 0 ? new DelayedNetwork(conditions) : undefined;
  const disks = conditions.syncDelayMs > 0 ? new SlowDisks(base, conditions) : undefined;
  await disks?.mount();
  await network?.connect();
  return {
    async newDirectory(id) {
      const directory = join(disks?.directoryOf(id) ?? join(base, String(id)), 'data');
      await rm(directory, { recursive: true, force: true });
      await mkdir(directory, { recursive: true });
      return directory;
    },
    hostOf: (id) => network?.hostOf(id) ?? '127.0.0.1',
    inside: (id, command) => network?.inside(id, command) ?? command,
    async close() {
      network?.disconnect();
      disks?.unmount();
      await rm(base, { recursive: true, force: true });
    },
  };
}
