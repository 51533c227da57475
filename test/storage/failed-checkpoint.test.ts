import t from 'tap';
import { encodeFrames } from '../../src/protocol/commands.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { until } from '../support/until.ts';
import { MemoryDisk } from './memory-disk.ts';
import { directory, page, Server, text } from './quick-server.ts';

t.test(
  'a failed checkpoint releases the writers, and is retried without a new entry',
  async (t) => {
    // Suppress the timeout that would release the writers in any case.
    const { after } = hurriedClock;
    t.capture(hurriedClock, 'after', (ms, run) => after(ms, ms < 30_000 ? run : () => {}));
    let freeBytes = () => Number.POSITIVE_INFINITY;
    const disk = Object.assign(new MemoryDisk([directory]), { freeBytes: async () => freeBytes() });
    const server = new Server(disk, 0, 0, 100);
    await server.start();
    const pages = Array.from({ length: 80 }, (_, i) => ({
      number: i + 1,
      content: page(i + 1, 80, i + 1),
    }));
    await server.write(encodeFrames('a', pages));
    const content = text(server.content());
    t.equal(server.pages.awaitsCheckpoint, true);

    // The space vanishes while the checkpoint is being written.
    let left = 100_000;
    freeBytes = () => {
      left /= 20;
      return left;
    };
    await server.snapshot();
    t.equal(server.pages.memory.dirtyPages, 80, 'the checkpoint has failed');
    t.equal(server.pages.awaitsCheckpoint, false);
    await until(() => server.retries > 0, 'a retry is requested');

    freeBytes = () => Number.POSITIVE_INFINITY;
    await server.snapshot();
    await until(() => server.pages.memory.dirtyPages === 0, 'the pages are in the checkpoint');
    await server.stop();
    const again = new Server(disk);
    await again.start();
    t.equal(text(again.content()), content);
    await again.stop();
  },
);
