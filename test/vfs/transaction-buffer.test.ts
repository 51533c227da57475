import t from 'tap';
import type { ScratchFile } from '../../src/vfs/backing/scratch-file.ts';
import { TransactionBuffer } from '../../src/vfs/pool/transaction-buffer.ts';

/** A file that discards all writes. */
const file: ScratchFile = {
  descriptor: 0,
  write: () => true,
  truncate: () => {},
  close: () => {},
  read: (target) => void target.fill(0),
};

t.test('pages lie in the spill file in the order in which they were written', (t) => {
  const buffer = new TransactionBuffer(0, () => 0);
  buffer.spillFile = file;
  // Write four times as many pages as the buffer has frames (in-memory page slots), so that frames
  // are reused and three quarters of the pages are spilled to the file.
  const written = Array.from({ length: 4 * buffer.maxFrames }, () => buffer.take());
  const { frames, spilled } = buffer.locationsOf(written);
  const blocks = written.flatMap((_, at) => (frames[at] === 0 ? [spilled?.[2 * at]] : []));
  t.equal(blocks.length, 3 * buffer.maxFrames);
  t.ok(
    blocks.every((block, at) => block === at),
    'a reader gets many pages at once',
  );
  t.end();
});
