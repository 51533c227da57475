import { join } from 'node:path';
import t from 'tap';
import { knownArchivePath, readKnownArchive } from '../../src/archive/format/known-archive.ts';
import { readPin } from '../../src/storage/directory/address-pin.ts';
import { readAppendNote } from '../../src/storage/directory/append-note.ts';
import { readOriginal } from '../../src/storage/directory/clone-marker.ts';
import { readCommitNote } from '../../src/storage/directory/commit-note.ts';
import { readLosses } from '../../src/storage/directory/losses.ts';
import { readPositions } from '../../src/storage/directory/positions.ts';
import { asideDirectories } from '../../src/storage/directory/set-aside.ts';
import { isUnadmitted } from '../../src/storage/directory/unadmitted.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { indexOfStamp } from '../../src/storage/log/index-stamp.ts';
import { readStamp } from '../../src/storage/log/segment-reader.ts';

/** Never change this fixture. It has the small files of a data directory in the formats of 0.4.0. */
const directory = join(import.meta.dirname, '../fixtures/markers');

t.test(
  'the records of a known archive, a lost state and damaged files stay readable',
  async (t) => {
    t.equal(await readKnownArchive(directory, '/mnt/backup/9854f950bd0a8815'), 1798621887396);
    t.equal(await isUnadmitted(new NodeDisk(), directory), true);
    t.same(await readAppendNote(new NodeDisk(), directory, ['appended']), { index: 42, term: 2 });
    t.match(await asideDirectories(directory), [{ server: '2', isDamaged: true }]);
  },
);

t.test('the records of open segments and of lost data stay readable', async (t) => {
  // Never change this fixture either. It has the formats of 0.5.0.
  const losses = join(import.meta.dirname, '../fixtures/losses');
  t.match(await readPositions(new NodeDisk(), losses), {
    term: 2,
    inode: '1234',
    segments: [{ name: 'open-1', first: 41 }],
  });
  t.strictSame(readCommitNote(losses), { index: 45, term: 2 });
  t.equal(await knownArchivePath(losses), '/mnt/backup');
  t.strictSame(readLosses(losses), ['entries 43 to 45 are missing']);
});

t.test("a pinned address and the address of a clone's original stay readable", async (t) => {
  // Never change this fixture. It has format 1 of both files.
  const addresses = join(import.meta.dirname, '../fixtures/addresses');
  t.equal(await readPin(addresses), 'db1.example:9001');
  t.equal(await readOriginal(addresses), '[2001:db8::1]:9001');
});

t.test("an open segment's stamp stays readable", async (t) => {
  const path = join(import.meta.dirname, '../fixtures/index-stamp/open-1');
  const file = await new NodeDisk().openForReading(path);
  t.teardown(() => file.close());
  t.equal(indexOfStamp(await readStamp(file), 50_000_000), 40_000_000);
});
