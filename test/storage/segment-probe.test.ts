import t from 'tap';
import { SegmentProbe } from '../../src/storage/recovery/segment-probe.ts';
import { broken, directory, entries, segmentOf, tracedDisk } from './traced-disk.ts';

t.test('a probe leaves no file open, even if a read fails', async (t) => {
  const files = await tracedDisk({ 'open-1': segmentOf(entries(1, 2)) });
  const probe = new SegmentProbe(files.disk, directory);
  const { sample } = await probe.outline('open-1');
  t.ok(await probe.contains('open-1', sample));
  files.fail('read open-1');
  await t.rejects(probe.startsWithZeros('open-1'), broken);
  t.equal(files.openFiles, 0);
});
