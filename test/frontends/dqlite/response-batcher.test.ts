// Plan: both-nodes

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import pino from 'pino';
import t from 'tap';
import type { Instant } from '../../../src/base/ids.ts';
import { ClientConnection } from '../../../src/frontends/dqlite/client-connection.ts';
import { originOf } from '../../../src/frontends/dqlite/client-origin.ts';
import { ResponseBatcher } from '../../../src/frontends/dqlite/response-batcher.ts';
import { anybody } from '../../../src/gateway/access/access.ts';
import { readStatically } from '../../../src/runtime/sockets/static-reads.ts';
import { Harness } from '../../gateway/harness.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

/**
 * Creates two client connections that share one `ResponseBatcher`. The clock advances only when the
 * test sets `state.nowMs`.
 */
async function twoConnections() {
  const state = { nowMs: 0, sent: 0 };
  const clock = new VirtualClock();
  clock.now = () => state.nowMs as Instant;
  const responseBatcher = new ResponseBatcher(clock);
  const { gateway } = new Harness();
  const server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const open = async () => {
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
    const [accepted] = (await once(server, 'connection')) as [Socket];
    const connection = new ClientConnection(accepted, originOf(accepted), {
      responseBatcher,
      gateway,
      startReading: readStatically,
      logger: pino({ level: 'silent' }),
      adoptPeer: () => {},
      refusalOf: () => undefined,
      onOtherProtocol: () => undefined,
      identify: () => anybody,
      busyPoll: { asked: () => {}, responded: () => state.sent++ },
    });
    t.teardown(() => void client.destroy());
    return { client, connection, write: (text: string) => connection.write(Buffer.from(text)) };
  };
  const [one, other] = [await open(), await open()];
  server.close();
  return { state, one, other };
}

t.test(
  'responses to different clients leave together, before the event loop continues',
  async (t) => {
    const { state, one, other } = await twoConnections();
    t.equal(one.write('a'), false, 'the caller must not change the bytes');
    other.write('b');
    t.equal(state.sent, 0);
    await undefined;
    t.equal(state.sent, 2);
    const arrived = await Promise.all([one, other].map(({ client }) => once(client, 'data')));
    t.same(arrived.map(String), ['a', 'b']);
  },
);

t.test('a client that is alone gets each response at once', async (t) => {
  const { state, one } = await twoConnections();
  one.write('a');
  await undefined;
  t.equal(one.write('b'), true);
  t.equal(state.sent, 2);
});

t.test(
  'a client gets all its responses in order, also when the connection is closed',
  async (t) => {
    const { one, other } = await twoConnections();
    const long = 'x'.repeat(5000);
    for (const text of ['a', 'b', long, 'c']) {
      other.write('-');
      one.write(text);
    }
    one.connection.close();
    t.equal((await one.client.toArray()).join(''), `ab${long}c`);
  },
);

t.test('a group ends when its oldest response has waited for half a millisecond', async (t) => {
  const { state, one, other } = await twoConnections();
  one.write('a');
  state.nowMs += 0.5;
  other.write('b');
  t.equal(state.sent, 2);
});

t.test('no response waits for the end of a long statement of another client', async (t) => {
  const { state, one, other } = await twoConnections();
  one.write('a');
  other.connection.readNow();
  t.equal(state.sent, 1);
});
