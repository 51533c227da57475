import type { Test } from 'tap';
import type { ArchivePlace } from '../../src/archive/place.ts';
import type { Load } from '../multi-server/load.ts';
import type { Node, TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { restoredFiles, sqlite3 } from './restored.ts';

/**
 * Waits until a server reports the archive as complete up to a time at which rows had been
 * acknowledged. Then restores to that time, and returns the rows that are missing.
 */
export async function missingAt(
  t: Test,
  cluster: TestCluster,
  node: Node,
  place: ArchivePlace,
  load: Load,
): Promise<number[]> {
  let moment = 0;
  let expected: Load['acknowledged'] = [];
  await until(
    async () => {
      const asked = Date.now();
      const { archive } = await cluster.status(node);
      if (archive?.ageMs === undefined) return false;
      moment = Math.floor(asked - archive.ageMs);
      const toWallClock = Date.now() - performance.now();
      expected = load.acknowledged.filter(({ endedAt }) => endedAt + toWallClock < moment - 1);
      return expected.length > 0;
    },
    () => 'the server claims that the archive has an acknowledged row',
  );
  const path = (await restoredFiles(t, place, moment)).get('app') ?? '';
  const rows = new Set(sqlite3(path, 'SELECT value FROM load').split('\n').map(Number));
  return expected.map(({ value }) => value).filter((value) => !rows.has(value));
}
