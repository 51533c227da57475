import { mkdir, readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { Index, Term } from '../../src/base/ids.ts';
import { nodeClock } from '../../src/runtime/process/node-clock.ts';
import { CommitNote, readCommitNote } from '../../src/storage/directory/commit-note.ts';
import { asideDirectories, finishAside, markAside } from '../../src/storage/directory/set-aside.ts';
import { temporaryDirectory } from '../support/daemon.ts';

const segment = '0000000000000001-0000000000000042';
const moved = [
  segment,
  'checkpoint',
  'committed',
  'open-1',
  'snapshot-2-9-1',
  'snapshot-2-9-1.meta',
];
const copied = ['cluster.yaml', 'info.yaml', 'metadata1'];
/**
 * The exact contents that release 0.2.0 writes to two files: `record` is aside.json, which records
 * that a server has set its data aside, and `note` is the file named `committed`.
 */
const stored = {
  record: '{"server":"7","cluster":"c1","at":"2026-12-26T15:54:16.479Z","why":"a test","term":3}\n',
  note: '0000000000000042 0000000000000002\n',
};
const directoryName = 'aside-20261226T155416479Z';

t.test('a marker that comes back after its move overwrites no files', async (t) => {
  for (const [place, isDamaged] of [
    ['', true],
    ['.rebuilt', true],
    ['', undefined],
  ]) {
    const directory = await temporaryDirectory(t);
    for (const content of ['former', 'current']) {
      await writeFile(join(directory, segment), content);
      await mkdir(join(directory, place), { recursive: true });
      if (place) await writeFile(join(directory, place, segment), 'rebuilt');
      await markAside(join(directory, place), { ...JSON.parse(stored.record), isDamaged });
      await finishAside(directory);
    }
    const aside = (await asideDirectories(directory)).map(({ path }) => path);
    const places = isDamaged ? [...aside, directory] : aside;
    const contents = await Promise.all(places.map((path) => readFile(join(path, segment), 'utf8')));
    t.strictSame(contents.sort(), ['current', 'former']);
    t.equal((await readdir(directory)).length, 2);
  }
});

t.test(
  'a start continues with files that a crash has left half moved, and loses none',
  async (t) => {
    const directory = await temporaryDirectory(t);
    const dir = join(directory, directoryName);
    for (const name of [...moved, ...copied, 'only-tls'])
      await writeFile(join(directory, name), name);
    await markAside(directory, JSON.parse(stored.record));
    t.equal(await readFile(join(directory, 'aside.json'), 'utf8'), stored.record);
    await mkdir(dir);
    await rename(join(directory, segment), join(dir, segment));
    await writeFile(join(dir, 'info.yaml.tmp'), 'inf');
    t.strictSame(await asideDirectories(directory), []);

    await finishAside(directory);
    t.strictSame((await readdir(directory)).sort(), [directoryName, ...copied, 'only-tls']);
    for (const name of [...moved, ...copied])
      t.equal(await readFile(join(dir, name), 'utf8'), name);
    t.strictSame(await asideDirectories(directory), [{ ...JSON.parse(stored.record), path: dir }]);

    // Starting a server directly on the directory of set-aside data must leave its files in place.
    await finishAside(dir);
    t.strictSame((await readdir(dir)).sort(), [...moved, ...copied, 'why.json'].sort());
  },
);

t.test(
  'the note of a committed entry has the newest one, and is ignored when damaged',
  async (t) => {
    const directory = await temporaryDirectory(t);
    t.equal(readCommitNote(directory), undefined);
    const note = new CommitNote(directory, nodeClock);
    for (const index of [40, 41, 42]) note.committed({ index: index as Index, term: 2 as Term });
    await note.close();
    t.strictSame(readCommitNote(directory), { index: 42, term: 2 });
    await writeFile(join(directory, 'committed'), stored.note.replace('42', '43'));
    for (const [name, index] of [
      ['committed1', 42],
      ['committed2', 43],
    ]) {
      const path = join(directory, name);
      await writeFile(path, (await readFile(path, 'utf8')).replace('42', '44'));
      t.strictSame(readCommitNote(directory), { index, term: 2 });
    }
    await writeFile(join(directory, 'committed'), stored.note.slice(0, 30));
    t.equal(readCommitNote(directory), undefined);
  },
);
