import t from 'tap';
import { WireError } from '../../src/base/errors.ts';
import { headOf, headOfDatabase } from '../../src/protocol/snapshot-content.ts';
import { databasesIn } from '../../src/storage/checkpoint/change-list.ts';
import { CheckpointData, slicePages } from '../../src/storage/checkpoint/checkpoint-data.ts';
import { CheckpointFile } from '../../src/storage/checkpoint/checkpoint-file.ts';
import { checkpointPages } from '../../src/storage/checkpoint/checkpoint-pages.ts';
import { databasesInContent } from '../../src/storage/checkpoint/content-changes.ts';
import { checkpointBlockBytes as blockBytes } from '../../src/storage/checkpoint/format.ts';
import { openPageFile } from '../../src/storage/checkpoint/open-page-file.ts';
import { verifiedState } from '../../src/storage/checkpoint/verified-state.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { RestartNeededError } from '../../src/storage/errors.ts';
import { change, fileWith, page, path, range, streamOf } from './checkpoint-support.ts';
import { collect } from './store-support.ts';

/** Describes each database, and then each of its pages as number, value and checksum. */
async function listed(changes): Promise<string[]> {
  const lines: string[] = [];
  for await (const { name, pageCount, isNew, changed } of changes) {
    lines.push(`${name} ${pageCount} ${isNew}`);
    for await (const pages of changed) {
      for (const { number, content, checksum = '-' } of pages) {
        lines.push(`${number} ${page(content[0]).equals(content) && content[0]} ${checksum}`);
      }
    }
  }
  return lines;
}

/** A slice in which each page has ten times its number as its value. */
function slice(name: string, numbers: number[], checksums?: number[]) {
  const pages = Buffer.concat(numbers.map((number) => page(10 * number)));
  return { name, pageCount: 9, isNew: false, numbers, pages, checksums };
}

t.test('consecutive slices of a database become one change', async (t) => {
  const slices = [slice('a', [1, 3], [7, 8]), slice('a', [4]), slice('b', [])];
  const expected = ['a 9 false', '1 10 7', '3 30 8', '4 40 -', 'b 9 false'];
  t.same(await listed(databasesIn(streamOf(...slices))), expected);
  const source = streamOf(...slices);
  for await (const _ of databasesIn(source)) break;
  t.equal((await source.next()).done, true, 'an abandoned source is closed');
  const bare = { [Symbol.asyncIterator]: () => ({ next: async () => ({ done: true }) }) };
  t.same(await listed(databasesIn(bare)), []);
});

t.test('a snapshot becomes new databases, unless it has a write-ahead log', async (t) => {
  const [a, b] = [2, 0].map((pageCount, at) => ({ name: 'ab'[at], pageCount }));
  const chunks = [headOf(2), headOfDatabase(a), page(5), page(6), headOfDatabase(b)];
  const expected = ['a 2 true', '1 5 -', '2 6 -', 'b 0 true'];
  t.same(await listed(databasesInContent(streamOf(...chunks))), expected);
  const source = streamOf(headOf(1), headOfDatabase(b, 1), page(1));
  await t.rejects(listed(databasesInContent(source)), WireError);
  t.equal((await source.next()).done, true, 'the source is closed');
});

t.test('a page that has changed in memory is refused, and others get a checksum', async (t) => {
  const verified = (checksums?: number[]) => {
    const state = { changesSince: (name) => streamOf(slice(name, [1, 2, 3], checksums)) };
    const checksum = (bytes) => (bytes.length === blockBytes ? bytes[0] + 1 : 0);
    const view = verifiedState(state, checksum, (name, number) => new Error(`${name} ${number}`));
    return listed(databasesIn(view.changesSince('a')));
  };
  for (const checksums of [undefined, [11, 0, 31]]) {
    t.same(await verified(checksums), ['a 9 false', '1 10 11', '2 20 21', '3 30 31']);
  }
  await t.rejects(verified([11, 22, 31]), { message: 'a 2' });
});

t.test('a checkpoint reads as a snapshot, in chunks of limited size', async (t) => {
  const values = { 1: 1, [slicePages]: 2, [slicePages + 1]: 3 };
  const a = change('a', slicePages + 1, values);
  const data = new CheckpointData({ reader: (await fileWith([a])).file.read() });
  const pages = range(1, slicePages + 2).map((number) => page(values[number] ?? 0));
  const expected = Buffer.concat([headOf(1), headOfDatabase(a), ...pages]);
  const chunks: Uint8Array[] = [];
  for await (const chunk of data.chunks()) chunks.push(chunk);
  t.same(
    chunks.slice(2).map(({ length }) => length / blockBytes),
    [slicePages, 1],
  );
  t.ok(expected.equals(Buffer.concat(chunks)));
  t.ok(expected.equals(await collect(data.transientChunks())));
  t.equal(data.sizeBytes, expected.length);
});

t.test('a held checkpoint has two numbers for each page, written or loaded', async (t) => {
  const { disk, file } = await fileWith([change('a', 514, { 2: 1, 514: 2 })]);
  const expected = new Uint32Array(2 * 514);
  expected.set([3, crc(page(1))], 2);
  expected.set([4, crc(page(2))], 2 * 513);
  for (const one of [file, await CheckpointFile.open(disk, path)]) {
    const held = new CheckpointData({ path, reader: one.read(), hold: () => 'release' }).hold();
    const databases = held.databases.map((each) => ({ ...each, locations: `${each.locations}` }));
    t.strictSame(
      { ...held, databases },
      {
        path,
        release: 'release',
        databases: [{ name: 'a', pageCount: 514, locations: `${expected}` }],
      },
    );
  }
});

t.test('a download gets the pages that the checkpoint has intact', async (t) => {
  const { disk, file } = await fileWith([change('a', 4, { 1: 1, 2: 2, 3: 3, 4: 4 })]);
  const own = checkpointPages(file.read());
  const read = async (name: string, ...numbers: number[]) =>
    (await own.read(name, numbers)).map((one) => one && page(one[0]).equals(one) && one[0]);
  t.strictSame([await read('b', 0, 1), await read('a', 5)], [[], []]);
  t.strictSame(await read('a', 2, 4, 5), [2, 4]);
  t.strictSame(await read('a', 1, 2, 3), [1, 2, 3]);
  t.same(disk.took(), ['read 4+3', 'read 3+3']);
  disk.flipBit(4 * blockBytes);
  t.strictSame(await read('a', 1, 2, 4), [1, undefined, 4]);
});

t.test('only the first damaged page that a server reads is reported', async (t) => {
  const { disk } = await fileWith();
  const errors: unknown[] = [];
  const file = await openPageFile(disk, '/other', path, (error) => errors.push(error));
  t.same([file.sizeBytes, file.checksum(page(1))], [3 * blockBytes, crc(page(1))]);
  file.failed(5, 'first');
  file.failed(6, 'second');
  t.equal(errors.length, 1);
  t.type(errors[0], RestartNeededError);
  t.has(errors[0], { path: '/other/checkpoint', offset: 5, cause: 'first' });
});
