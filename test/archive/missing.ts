import type { Test } from 'tap';
import type { ArchiveLocation } from '../../src/archive/format/archive-location.ts';
import { nodeClock } from '../../src/runtime/process/node-clock.ts';
import type { Load } from '../support/load.ts';
import type { Node, TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { restoredFiles, sqlite3 } from './restored.ts';

/**
 * Waits until a server reports the archive as complete up to a time at which rows had been
 * acknowledged. Then restores to that time, and describes the rows that are missing.
 */
export async function missingAt(
  t: Test,
  cluster: TestCluster,
  node: Node,
  location: ArchiveLocation,
  load: Load,
): Promise<string[]> {
  let moment = 0;
  let expected: [value: number, atMs: number][] = [];
  await until(
    async () => {
      const asked = Date.now();
      const { archive } = await cluster.status(node);
      if (archive?.ageMs === undefined) return false;
      moment = Math.floor(asked - archive.ageMs);
      expected = [...load.acknowledgedAtMs].filter(([, atMs]) => atMs < moment);
      return expected.length > 0;
    },
    () => 'the server claims that the archive has an acknowledged row',
  );
  // Use the real clock, because the restore may have to wait for the writer to publish its progress.
  const path = (await restoredFiles(t, location, moment, nodeClock)).get('app') ?? '';
  const rows = new Set(sqlite3(path, 'SELECT value FROM load').split('\n').map(Number));
  return expected
    .filter(([value]) => !rows.has(value))
    .map(([value, atMs]) => `row ${value}, acknowledged ${moment - atMs} ms before the target`);
}
