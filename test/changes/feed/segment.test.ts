// Plan: long

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { FeedDirectory } from '../../../src/changes/feed/feed-directory.ts';
import { decodeRecords } from '../../../src/changes/feed/record.ts';
import { fill, smallFileSystem } from '../../support/small-file-system.ts';

t.test('a segment outlasts a full disk, unless it must be durable first', async (t) => {
  const directory = await smallFileSystem(t, 1);
  if (directory === undefined) return;
  const failures: string[] = [];
  const dir = new FeedDirectory(directory, (_, error) => failures.push(error.code));
  const segment = dir.newSegment({ from: 0, to: 0, mark: 0 });
  const write = (index: number) => {
    const payload = Buffer.alloc(5000, index);
    void segment.append({ index, mark: index, timeMs: 0, isFirst: true, isLast: true, payload });
    segment.write();
    return dir.inOrder(segment.file, async () => {});
  };
  const ballast = join(directory, 'ballast');

  await write(1);
  fill(ballast);
  await write(2);
  await write(3);
  rmSync(ballast);
  await segment.sync();
  const stored = decodeRecords(readFileSync(dir.pathOf(segment.file)));
  t.strictSame([stored.map(({ index }) => index), failures], [[1, 2, 3], []]);

  fill(ballast);
  await write(4);
  await segment.sync();
  t.strictSame([segment.isRemoved, failures], [true, ['ENOSPC']]);
});
