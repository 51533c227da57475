import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { borrowSnapshot, lendSnapshot } from '../../../src/cluster/raft-thread/lent-snapshot.ts';
import { StateSnapshot } from '../../../src/vfs/checkpoint/checkpoint-port.ts';
import { connectedChannels } from '../../runtime/rpc/channels.ts';

t.test('unchanged databases do not pile up ahead of the checkpoint', async (t) => {
  const [main, raft] = connectedChannels(t);
  const databaseCount = 10_000;
  let [sent, received, longestQueue] = [0, 0, 0];
  const state = new StateSnapshot({
    databaseCount,
    sizeBytes: 0,
    wantsLocations: undefined,
    async *changesSince() {
      while (sent < databaseCount)
        yield { name: `tenant-${sent++}`, pageCount: 1, isNew: false, numbers: [], pages: [] };
    },
    placed() {},
    release() {},
  });
  const borrowed = borrowSnapshot(raft, lendSnapshot(main, state)) as StateSnapshot;
  for await (const _ of borrowed.state.changesSince(undefined)) {
    longestQueue = Math.max(longestQueue, sent - ++received);
    if (received % 100 === 0) await turn();
  }
  t.equal(received, databaseCount);
  t.ok(longestQueue < databaseCount / 4, `${longestQueue} were queued`);
});
