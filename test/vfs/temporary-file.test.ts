import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { NodeScratchFile } from '../../src/storage/disk/scratch-file.ts';
import { resultCode } from '../../src/vfs/files/sqlite-codes.ts';
import { TemporaryFile } from '../../src/vfs/files/temporary-file.ts';
import { chunkBytes, newUse, TemporarySpace } from '../../src/vfs/files/temporary-space.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { testSeed } from '../support/settings.ts';

const seed = testSeed;

t.test('a file that is partly on the disk has the content of one in memory', async (t) => {
  const directory = await temporaryDirectory(t);
  const random = seededRandom(seed);
  const files = [0, 1].map(() => {
    const own = new TemporarySpace(1000 * chunkBytes);
    return { own, file: new TemporaryFile(own) };
  });
  const [plain, mixed] = files;
  if (plain === undefined || mixed === undefined) return;
  mixed.own.filesOnDisk = {
    memoryChunks: 3,
    open: () => new NodeScratchFile(directory),
    isWriting: () => random.int(0, 1) === 0,
  };
  const limit = 12 * chunkBytes;
  const lengths = [4, 4096, 100_000];
  for (let step = 0; step < 3000; step++) {
    const offset = random.int(0, limit);
    const length = lengths[random.int(0, 2)] ?? 4;
    const memory = new Uint8Array(length).fill(random.int(1, 255));
    if (step % 100 === 99) for (const { file } of files) file.truncate(offset);
    else if (step % 3 > 0) {
      for (const { file } of files) {
        if (file.write(memory, 0, length, offset) !== resultCode.ok) t.fail('a write is refused');
      }
    } else {
      const other = new Uint8Array(length).fill(1);
      const codes = [
        plain.file.read(memory, 0, length, offset),
        mixed.file.read(other, 0, length, offset),
      ];
      if (codes[0] !== codes[1] || Buffer.compare(memory, other) !== 0) {
        t.fail(`seed ${seed}, step ${step}: ${length} bytes at ${offset} differ`);
        break;
      }
    }
    if (mixed.file.sizeBytes !== plain.file.sizeBytes) t.fail(`step ${step}: the sizes differ`);
  }
  for (const { file } of files) file.close();
  t.same([plain.own.usedBytes, mixed.own.usedBytes], [0, 0]);
});

t.test('only what writes may have larger files than the limit', async (t) => {
  const directory = await temporaryDirectory(t);
  const space = new TemporarySpace(4 * chunkBytes, newUse());
  let isWriting = false;
  space.filesOnDisk = {
    memoryChunks: 2,
    open: () => new NodeScratchFile(directory),
    isWriting: () => isWriting,
  };
  const file = new TemporaryFile(space);
  const memory = new Uint8Array(5 * chunkBytes).fill(7);
  t.equal(file.write(memory, 0, memory.length, 0), resultCode.full);
  t.same([space.takeRefusal(), space.takeRefusal()], ['temporaryMemoryFull', undefined]);
  isWriting = true;
  t.equal(file.write(memory, 0, memory.length, 0), resultCode.ok);
  t.equal(space.usedBytes, 4 * chunkBytes);
  file.close();
  t.equal(space.usedBytes, 0);
});

t.test('a full disk refuses the write, and says why', (t) => {
  const space = new TemporarySpace(4 * chunkBytes);
  const scratch = {
    descriptor: -1,
    read: () => {},
    truncate: () => {},
    close: () => {},
    write: () => false,
  };
  space.filesOnDisk = { memoryChunks: 0, open: () => scratch, isWriting: () => true };
  const file = new TemporaryFile(space);
  t.equal(file.write(new Uint8Array(8), 0, 8, 0), resultCode.full);
  t.equal(space.takeRefusal(), 'temporaryDiskFull');
  t.end();
});
