import { cp, readFile, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { readCommitNote } from '../../src/storage/directory/commit-note.ts';
import { MilestoneFile } from '../../src/storage/directory/milestone-file.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { readMilestones } from '../support/milestones.ts';

const fixture = join(import.meta.dirname, '../fixtures/milestones');
const own = { address: 'db1:9001', starts: 1, index: 0 };
const recordAt = (index) => ({
  server: '1',
  host: '10.0.0.1',
  lineage: undefined,
  members: { 1: own, 2: { address: 'db2:9001', starts: 3, index } },
  isOutdated: undefined,
});

t.test('format 1 is read, with the later milestones that follow the commit note', async (t) => {
  t.strictSame(await readMilestones(fixture, '1'), recordAt(40));
  t.strictSame(readCommitNote(fixture), { index: 42, term: 2 });
});

t.test('the fields that 0.7.0 has added are written and read', async (t) => {
  const record = {
    server: '1',
    host: '10.0.0.1',
    lineage: [
      { starts: 4, run: 44 },
      { starts: 5, run: 55, index: 100 },
    ],
    members: { 1: { address: 'db1:9001', starts: 5, run: 55, index: 120 } },
    isOutdated: true,
  };
  const stored = join(fixture, 'lineage');
  t.strictSame(await readMilestones(stored, '1'), record);
  const directory = await temporaryDirectory(t);
  await new MilestoneFile(new NodeDisk(), directory, []).write(record);
  t.same(await readFile(join(directory, 'milestones')), await readFile(join(stored, 'milestones')));
});

t.test("intact copies survive damage, but another server's record is no evidence", async (t) => {
  t.strictSame(await readMilestones(fixture, '2'), { server: '2', members: {} });
  const directory = await temporaryDirectory(t);
  await cp(fixture, directory, { recursive: true });
  await truncate(join(directory, 'committed1'), 60);
  t.strictSame(await readMilestones(directory, '1'), recordAt(7));
  await truncate(join(directory, 'milestones'), 60);
  t.strictSame((await readMilestones(directory, '1')).members, {});
  await cp(join(fixture, 'committed1'), join(directory, 'committed1'));
  const others = { 2: recordAt(40).members[2] };
  t.strictSame((await readMilestones(directory, '1')).members, others);
  await rm(join(directory, 'milestones'));
  t.strictSame((await readMilestones(directory, '1')).members, others);
});
