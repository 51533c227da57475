import t from 'tap';
import { MessageBoundaries } from '../../../src/frontends/relay/message-boundaries.ts';
import { frame } from '../../support/wire.ts';

t.test('the ends of messages are found however the stream is split', async (t) => {
  const stream = Buffer.concat([8, 2056, 16, 8].map((size) => frame(8, Buffer.alloc(size, 255))));
  const ends = [16, 2080, 2104, 2120];
  const wrong: string[] = [];
  for (let size = 1; size <= stream.length; size++) {
    const boundaries = new MessageBoundaries();
    for (let at = 0; at < stream.length; at += size) {
      const end = Math.min(at + size, stream.length);
      boundaries.pass(stream.subarray(at, end));
      if (boundaries.isBetweenMessages !== ends.includes(end)) wrong.push(`${end} by ${size}`);
    }
  }
  t.strictSame(wrong, []);
});
