import t from 'tap';
import { pageBytes } from '../../src/protocol/commands.ts';
import type { ScratchFile } from '../../src/vfs/backing/scratch-file.ts';
import { SlotTable } from '../../src/vfs/backing/slot-table.ts';
import { Frames, framesPerSlab } from '../../src/vfs/pool/frames.ts';
import { SpillWriter } from '../../src/vfs/pool/transaction-buffer.ts';

/** A file that forgets everything. */
const file: ScratchFile = {
  descriptor: 0,
  write: () => true,
  truncate: () => {},
  close: () => {},
  read: (target) => void target.fill(0),
};

t.test('pages lie in the spill file in the order in which they were written', (t) => {
  const frames = new Frames();
  const slots = new SlotTable();
  const writer = new SpillWriter(() => 0);
  writer.file = file;
  const blocks: number[] = [];
  // The second time, the frames were in use before.
  for (let round = 0; round < 3; round++) {
    const written = Array.from({ length: framesPerSlab }, () => slots.take());
    for (const slot of written) {
      const frame = frames.take(slot);
      frames.page(frame).fill(slot % 251, 0, pageBytes);
      slots.setFrame(slot, frame);
    }
    t.ok(writer.spill(frames, slots));
    blocks.push(...written.map((slot) => slots.blockOf(slot)));
  }
  const steps = new Set(blocks.slice(1).map((block, at) => block - (blocks[at] ?? 0)));
  t.same([...steps], [-1], 'a reader gets many pages at once');
  t.end();
});
