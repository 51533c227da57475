import t from 'tap';
import { ReplayBuffer } from '../../src/gateway/execution/replay-buffer.ts';

t.test('copies of parameters keep their bytes, also after the transaction has ended', (t) => {
  const log = new ReplayBuffer({ limitBytes: Number.POSITIVE_INFINITY, heldBytes: 0 });
  const sizes = Array.from({ length: 200 }, (_, i) => (i * 37) % 1200);
  const copies = sizes.map((size, i) => {
    const request = new Uint8Array(size).fill(i + 1);
    const copy = log.copyOf(request);
    log.add({ sql: request, types: copy, values: copy });
    request.fill(0);
    // Clear the buffer halfway through. Earlier copies must stay intact, because an SQL thread may
    // still be replaying them.
    if (i === 100) log.clear();
    return copy;
  });
  const wrong = copies.filter(
    (copy, i) => copy.length !== sizes[i] || copy.some((byte) => byte !== i + 1),
  );
  t.equal(wrong.length, 0);
  t.end();
});
