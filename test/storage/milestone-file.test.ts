import { cp, readFile, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { readCommitNote } from '../../src/storage/directory/commit-note.ts';
import { readMilestones, writeMilestones } from '../../src/storage/directory/milestone-file.ts';
import { temporaryDirectory } from '../support/daemon.ts';

const fixture = join(import.meta.dirname, '../fixtures/milestones');
const arrival = { address: 'db1:9001', starts: 1, index: 0 };
const recordAt = (index) => ({
  server: '1',
  host: '10.0.0.1',
  arrival,
  members: { 1: arrival, 2: { address: 'db2:9001', starts: 3, index } },
});

t.test('format 1 is read, with the later milestones that follow the commit note', async (t) => {
  t.strictSame(await readMilestones(fixture, '1'), recordAt(40));
  t.strictSame(readCommitNote(fixture), { index: 42, term: 2 });
  const directory = await temporaryDirectory(t);
  await writeMilestones(directory, recordAt(7));
  t.same(
    await readFile(join(directory, 'milestones')),
    await readFile(join(fixture, 'milestones')),
  );
});

t.test("intact copies survive damage, but another server's record is no evidence", async (t) => {
  t.strictSame(await readMilestones(fixture, '2'), { server: '2', members: {} });
  const directory = await temporaryDirectory(t);
  await cp(fixture, directory, { recursive: true });
  await truncate(join(directory, 'committed1'), 60);
  t.strictSame(await readMilestones(directory, '1'), recordAt(7));
  await truncate(join(directory, 'milestones'), 60);
  const lost = { server: '1', members: {}, hasLostCount: true };
  t.strictSame(await readMilestones(directory, '1'), lost);
  await cp(join(fixture, 'committed1'), join(directory, 'committed1'));
  const noted = { ...lost, members: recordAt(40).members };
  t.strictSame(await readMilestones(directory, '1'), noted);
  await rm(join(directory, 'milestones'));
  t.strictSame(await readMilestones(directory, '1'), noted);
});
