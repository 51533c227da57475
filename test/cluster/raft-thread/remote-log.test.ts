import { MessageChannel } from 'node:worker_threads';
import t from 'tap';
import { RemoteLog, serveLog } from '../../../src/cluster/raft-thread/remote-log.ts';

t.test('an unreadable entry calls for a snapshot, unless one already covers it', async (t) => {
  const { port1, port2 } = new MessageChannel();
  t.teardown(() => port1.close());
  let requests = 0;
  const driver = {
    committed: async () => ({ entries: undefined }),
    openSnapshot: async () => undefined,
    status: () => ({ snapshotIndex: 10 }),
    wantSnapshot: () => requests++,
  };
  serveLog(port1, driver, {}, {});
  const log = new RemoteLog(port2);
  for (const from of [0, 10]) await log.read(from, 1);
  t.equal(requests, 0);
  await log.read(11, 1);
  t.equal(requests, 1);
});
