import { existsSync } from 'node:fs';
import { nullLogger as logger } from '../base/logger.ts';
import { untilResolved } from '../cluster/forming/own-name.ts';
import type { Listener } from '../frontends/dqlite/listener.ts';
import type { Config } from '../settings/config.ts';
import { DirectoryView } from '../storage/directory/directory.ts';
import { NativeDisk } from '../storage/disk/native-disk.ts';
import { NodeDisk } from '../storage/disk/node-disk.ts';
import { openDisk } from '../storage/disk/open-disk.ts';
import { isStorageError } from '../storage/errors.ts';
import { type AwaitName, checkSettings, closePorts, planStart } from './plan-start.ts';

/** Shows a directory that the start would create as an empty one. */
class DryRunDisk extends NodeDisk {
  override async list(directory: string): Promise<readonly string[]> {
    return existsSync(directory) ? super.list(directory) : [];
  }
}

/**
 * Runs a start up to its first change. It writes and locks nothing, so it can run beside the server
 * that is about to be restarted.
 * @throws what the start would throw
 */
export async function dryRun(given: Config, report: (message: string) => void): Promise<void> {
  for (const warning of given.warnings) report(`warning: ${warning}`);
  const onWaiting = async (because: string): Promise<void> => report(`waiting: ${because}`);
  const awaitName: AwaitName = (attempt) =>
    untilResolved({ config: given, logger, onWaiting }, attempt);
  const { config } = await checkSettings(given, awaitName);
  const directory = await DirectoryView.inspect(config.dataDir);
  const backend = openDisk(config.diskBackend).disk;
  if (backend instanceof NativeDisk) backend.close();
  const disk = new DryRunDisk();
  // The directory's server may be running, and gives up its ports before the start. Its lock is no
  // test for that, because some file systems and containers hide it.
  const mayBeRunning = (await disk.list(directory.path)).length > 0;
  const bind = (listener: Listener, address: string): Promise<void> =>
    listener.open(address).catch((error) => {
      if (!mayBeRunning || error.cause?.code !== 'EADDRINUSE') throw error;
    });
  const site = { directory, disk, logger, awaitName, bind, getCertificate: undefined };
  const planned = await planStart(config, site).catch((error) => {
    if (!isStorageError(error)) throw error;
    report(`warning: the start would first try to repair its files: ${error.message}`);
  });
  if (!planned) return;
  const { httpListen, httpListener, listen, listener } = planned.ports;
  try {
    await bind(listener, listen);
    if (httpListen !== undefined) await bind(httpListener, httpListen);
  } finally {
    await closePorts(planned.ports);
  }
}
