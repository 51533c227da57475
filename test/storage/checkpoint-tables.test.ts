import { open } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { nodeClock } from '../../src/runtime/process/node-clock.ts';
import { changedLocations } from '../../src/storage/checkpoint/changed-locations.ts';
import { CheckpointFile } from '../../src/storage/checkpoint/checkpoint-file.ts';
import {
  checkpointBlockBytes,
  decodeDirectory,
  encodeDirectory,
  tablePages,
} from '../../src/storage/checkpoint/format.ts';
import { fullEntriesOf, type Table } from '../../src/storage/checkpoint/generation.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { readScattered } from '../../src/storage/disk/read-scattered.ts';
import { StorageError } from '../../src/storage/errors.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { metaAt } from './store-support.ts';

const disk = new NodeDisk();
const tableCount = 300;

/**
 * Writes a file whose page tables are out of order, with short and long gaps between them. Returns
 * the tables.
 */
async function writeScattered(path: string): Promise<readonly Table[]> {
  await CheckpointFile.create(disk, path, `${path}-new`);
  const file = await CheckpointFile.open(disk, path);
  const pageCount = tableCount * tablePages;
  for (let round = 1; round <= 6; round++) {
    const changed = Array.from({ length: 9 * round }, (_, i) => ({
      number: ((i * 37 + round) % tableCount) * tablePages + round,
      content: Buffer.alloc(checkpointBlockBytes, round),
    }));
    await file.write(metaAt(round, 1), [
      { name: 'a', pageCount, isNew: round === 1, changed: [changed] },
    ]);
  }
  await file.close();
  return file.generation.databases.get('a')?.tables ?? [];
}

const described = (tables: readonly Table[]): string[] =>
  tables.map((table) => `${table.block} ${table.checksum} ${fullEntriesOf(table).join()}`);

t.test('a start reads each table of a real file to its place', async (t) => {
  const path = join(await temporaryDirectory(t), 'checkpoint');
  const written = await writeScattered(path);
  const file = await CheckpointFile.open(disk, path);
  await file.close();
  const read = described(file.generation.databases.get('a')?.tables ?? []);
  t.equal(read.length, tableCount);
  t.equal(
    described(written).findIndex((table, at) => table !== read[at]),
    -1,
  );

  const { block = 0 } = written[123] ?? {};
  const handle = await open(path, 'r+');
  await handle.write(Buffer.from([1]), 0, 1, (block + 1) * checkpointBlockBytes - 1);
  await handle.close();
  const refusal = await CheckpointFile.open(disk, path).catch((error: unknown) => error);
  t.ok(refusal instanceof StorageError, 'a damaged table is refused');
  t.match(refusal, { offset: block * checkpointBlockBytes });
});

t.test('the table of a small database takes room for its pages only', async (t) => {
  const path = join(await temporaryDirectory(t), 'checkpoint');
  await CheckpointFile.create(disk, path, `${path}-new`);
  let file = await CheckpointFile.open(disk, path);
  const lengths = () => file.generation.databases.get('a')?.tables.map((one) => one.entries.length);
  for (const [at, pageCount] of [3, 5, 2].entries()) {
    const before = file.generation;
    const changed = [{ number: pageCount, content: Buffer.alloc(checkpointBlockBytes, 1) }];
    await file.write(metaAt(at + 1, 1), [
      { name: 'a', pageCount, isNew: at === 0, changed: [changed] },
    ]);
    t.same(lengths(), [2 * pageCount]);
    const { replaced } = await changedLocations(before, file.generation, nodeClock);
    t.equal(replaced.length, pageCount === 2 ? 2 : 0, 'the pages beyond a new end are replaced');
    await file.close();
    file = await CheckpointFile.open(disk, path);
    t.same(lengths(), [2 * pageCount]);
  }
  await file.close();
});

t.test('a read of several parts resumes where the kernel stopped early', async (t) => {
  const content = Buffer.from('abcdefg');
  const file = {
    sizeBytes: content.length,
    read: async (target: Uint8Array, offset: number) => content.copy(target, 0, offset),
    readNow: () => 0,
    readTogether: async () => 1,
    close: async () => {},
  };
  const targets = [Buffer.alloc(2), Buffer.alloc(3), Buffer.alloc(3, '.')];
  t.equal(await readScattered(file, targets, 1), 6);
  t.strictSame(targets.map(String), ['bc', 'def', 'g..']);
});

t.test('the directory holds a database of a terabyte', (t) => {
  const pageCount = 2 ** 40 / checkpointBlockBytes;
  const tables = Array.from({ length: pageCount / tablePages }, (_, i) => ({
    block: i,
    checksum: 7,
  }));
  const bytes = encodeDirectory({ meta: undefined, databases: [{ name: 'a', pageCount, tables }] });
  t.strictSame(decodeDirectory(bytes).databases[0]?.tables.at(-1), tables.at(-1));
  t.end();
});
