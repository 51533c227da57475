import t from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { checkpointBlockBytes } from '../../src/storage/checkpoint/format.ts';
import { readWhole } from '../../src/storage/disk/disk.ts';
import { LostPageError } from '../../src/vfs/backing/page-source.ts';
import { testSeed } from '../support/settings.ts';
import type { MemoryDisk } from './memory-disk.ts';
import { checkpoint, directory, Server, text, withCheckpoint } from './quick-server.ts';

/** Yields one copy of the disk for each checkpoint block, with one bit flipped in that block. */
function* damagedCopies(
  disk: MemoryDisk,
  sizeBytes: number,
  random: Random,
): Generator<MemoryDisk> {
  for (let block = 0; block * checkpointBlockBytes < sizeBytes; block++) {
    const at = block * checkpointBlockBytes + random.int(0, checkpointBlockBytes - 1);
    const copy = disk.remains(random);
    copy.damage(checkpoint, (bytes) => {
      bytes[at] = (bytes[at] ?? 0) ^ (1 << random.int(0, 7));
      return bytes;
    });
    yield copy;
  }
}

t.test('a wrong bit in any block of the checkpoint changes nothing', async (t) => {
  const { disk, content } = await withCheckpoint();
  const { length } = await readWhole(disk, checkpoint);
  let quick = 0;
  for (const copy of damagedCopies(disk, length, seededRandom(testSeed))) {
    const server = new Server(copy);
    await server.start();
    if (text(server.content()) !== content) t.fail('wrong content after a wrong bit');
    const stays = (await copy.list(directory)).includes('checkpoint');
    if (stays) quick++;
    await server.store.close();
  }
  const blocks = length / checkpointBlockBytes;
  t.ok(quick > 0 && quick < blocks, `${quick} of ${blocks} blocks were not needed`);
});

t.test(
  'a page with a wrong bit is never served, and a restart does without the checkpoint',
  async (t) => {
    const { disk, content } = await withCheckpoint();
    const { length } = await readWhole(disk, checkpoint);
    // Test both ways of finding the corrupt page: a statement reads it first (`isEarly`), or the
    // background load does.
    for (const isEarly of [true, false]) {
      let found = 0;
      for (const copy of damagedCopies(disk, length, seededRandom(testSeed + 1))) {
        const server = new Server(copy, isEarly ? 1000 : 0);
        await server.start();
        try {
          const seen = isEarly ? text(server.content()) : await server.contentLater();
          if (seen !== content) t.fail('wrong content after a wrong bit');
        } catch (error) {
          t.type(error, LostPageError);
          found++;
          t.match(await server.ended, { message: /the checkpoint is damaged/ });
          const next = Server.verifying(copy, 0);
          await next.start();
          t.equal(next.quick, false);
          t.equal(text(next.content()), content);
          await next.stop();
        }
        await server.stop();
      }
      t.ok(found > 4, `${found} damaged pages were found`);
    }
  },
);
