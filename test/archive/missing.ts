import type { Test } from 'tap';
import type { ArchivePlace } from '../../src/archive/place.ts';
import type { Load } from '../multi-server/load.ts';
import type { Node, TestCluster } from '../support/test-cluster.ts';
import { restoredFiles, sqlite3 } from './restored.ts';

/** Restores a moment that a server calls complete. Returns the acknowledged rows that are missing. */
export async function missingAt(
  t: Test,
  cluster: TestCluster,
  node: Node,
  place: ArchivePlace,
  load: Load,
): Promise<number[]> {
  const asked = Date.now();
  const { archive } = await cluster.status(node);
  if (archive?.ageMs === undefined) return [];
  const moment = Math.floor(asked - archive.ageMs);
  const toWallClock = Date.now() - performance.now();
  const expected = load.acknowledged.filter(({ endedAt }) => endedAt + toWallClock < moment - 1);
  // On a busy machine the archive may be complete only up to a moment before the table was made.
  if (expected.length === 0) return [];
  const path = (await restoredFiles(t, place, moment)).get('app') ?? '';
  const rows = new Set(sqlite3(path, 'SELECT value FROM load').split('\n').map(Number));
  return expected.map(({ value }) => value).filter((value) => !rows.has(value));
}
