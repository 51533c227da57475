import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { NodeDisk } from '../disk/node-disk.ts';
import { readOptional, replace } from './app-files.ts';

/**
 * The pin is a file, so that it also binds a copy that is started with other settings. The file has no
 * version field, so a later format needs a new name.
 */
const fileName = 'pinned-address';

/** Returns the only address at which the directory may run, or undefined if it is free to move. */
export async function readPin(directory: string): Promise<string | undefined> {
  return (await readOptional(join(directory, fileName)))?.trim();
}

/** Durably pins the directory to `address`, or unpins it. */
export async function writePin(directory: string, address: string | undefined): Promise<void> {
  if (address === (await readPin(directory))) return;
  const path = join(directory, fileName);
  await (address === undefined ? rm(path) : replace(path, `${address}\n`));
  await new NodeDisk().syncDirectory(directory);
}
