import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { ArchiveLocation } from '../../src/archive/format/archive-location.ts';
import { findArchives } from '../../src/archive/format/find-archive.ts';
import { holderOf } from '../../src/archive/format/holder.ts';
import { keyFingerprint } from '../../src/archive/format/keyring.ts';
import { numberOf } from '../../src/archive/format/names.ts';
import { askControl } from '../../src/observe/control.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import type { Node, TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { directoryPlace } from './restored.ts';

export const [keyA, keyB, keyC] = [1, 2, 3].map((byte) => Buffer.alloc(32, 0xa0 + byte));

/** Creates a key file. `flags` names it on a command line. */
export async function keyFileOf(t: Test, ...keys: Buffer[]) {
  const path = join(await temporaryDirectory(t), 'backup.key');
  const write = (...others: Buffer[]): void => {
    writeFileSync(`${path}.new`, others.map((key) => `${key.toString('hex')}\n`).join(''));
    renameSync(`${path}.new`, path);
  };
  write(...keys);
  return { path, write, flags: ['--backup-key-file', path] };
}

/**
 * Waits until a server reports that the archive is encrypted with `key` and has every write so far,
 * and until the lease object names that timeline. Commands that read the archive learn a timeline's
 * key and extent from that object, which is written just after the status changes.
 * @param location required unless the archive is in a directory
 */
export async function untilArchived(
  cluster: TestCluster,
  node: Node,
  key: Buffer | undefined,
  location?: ArchiveLocation,
): Promise<void> {
  const sinceAt = performance.now();
  let archive: unknown;
  await until(
    async () => {
      const askedAt = performance.now();
      const found = (await cluster.status(node)).archive;
      archive = found;
      const isComplete = found?.ageMs !== undefined && found.ageMs < askedAt - sinceAt;
      if (!isComplete || found.encryption?.key !== keyFingerprint(key)) return false;
      const [stored] = await findArchives(location ?? directoryPlace(found.to));
      const end = (await holderOf(stored))?.end;
      return end !== undefined && numberOf(end.timeline) === found.timeline;
    },
    () => `the archive is complete with key ${keyFingerprint(key)}: ${JSON.stringify(archive)}`,
    2,
  );
}

/** Returns the cluster's conditions that concern the archive. */
export async function archiveConditionsOf(node: Node) {
  const { conditions } = await askControl(node.directory, 'overview', 10_000);
  return conditions.filter(({ name }) => name.startsWith('archive_'));
}

/** Waits for a condition, and returns it. */
export async function untilCondition(node: Node, wanted: string) {
  const find = async () => (await archiveConditionsOf(node)).find(({ name }) => name === wanted);
  let found: Awaited<ReturnType<typeof find>>;
  await until(
    async () => {
      found = await find();
      return found !== undefined;
    },
    () => `the condition ${wanted}`,
  );
  return found;
}
