// Plan: both-nodes

import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import pino from 'pino';
import t from 'tap';
import { BusyPoll } from '../../../src/frontends/dqlite/busy-poll.ts';
import { ClientConnection } from '../../../src/frontends/dqlite/client-connection.ts';
import { originOf } from '../../../src/frontends/dqlite/client-origin.ts';
import { ResponseBatcher } from '../../../src/frontends/dqlite/response-batcher.ts';
import { anybody } from '../../../src/gateway/access/access.ts';
import { readStatically } from '../../../src/runtime/sockets/static-reads.ts';
import { busyPollLimitMs } from '../../../src/server/daemon-options.ts';
import { Harness } from '../../gateway/harness.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';
import { handshake, request } from '../../support/wire.ts';

/** A simulated event loop. Each turn takes 10 us. */
class Loop {
  readonly #clock = new VirtualClock();
  othersWork = false;
  turns = 0;
  readonly poll: BusyPoll;

  constructor(limitMs = 0.1) {
    this.poll = new BusyPoll({
      clock: {
        now: () => this.#clock.now(),
        after: (delayMs, run) => this.#clock.after(delayMs, run),
        nextTurn: (run) => {
          this.turns++;
          this.#clock.after(0.01, run);
        },
      },
      limitMs,
      hasBackgroundWork: () => this.othersWork,
    });
  }

  /** Advances the clock, and returns the number of turns that `BusyPoll` requested. */
  pass(forMs: number): number {
    const before = this.turns;
    this.#clock.advance(forMs);
    return this.turns - before;
  }

  /** Simulates a request that is answered immediately. */
  request(): void {
    this.poll.asked();
    this.poll.responded();
  }
}

t.test('after two quick requests the event loop stays awake', (t) => {
  const loop = new Loop();
  loop.request();
  t.equal(loop.pass(0.05), 0, 'this was the first request');
  loop.request();
  const turns = loop.pass(0.05);
  t.ok(turns >= 4, `turned ${turns} times`);
  loop.request();
  t.ok(loop.pass(0.05) >= 4);
  t.end();
});

t.test('the event loop sleeps when no further request arrives', (t) => {
  const loop = new Loop();
  loop.request();
  loop.pass(0.05);
  loop.request();
  const turns = loop.pass(1000);
  t.ok(turns >= 9 && turns <= 12, `turned ${turns} times, for 100 us`);
  loop.request();
  t.equal(loop.pass(1000), 0, 'the last request was slow');
  t.end();
});

t.test('the event loop does not stay awake for slow clients', (t) => {
  const loop = new Loop();
  for (let i = 0; i < 20; i++) {
    loop.request();
    t.equal(loop.pass(0.5), 0);
  }
  t.end();
});

t.test('the event loop sleeps while a request waits for other threads or servers', (t) => {
  const loop = new Loop();
  loop.request();
  loop.pass(0.05);
  loop.request();
  t.ok(loop.pass(0.03) >= 2);
  loop.poll.asked();
  t.ok(loop.pass(5) <= 1, 'the request is not answered yet');
  loop.poll.responded();
  t.ok(loop.pass(0.05) >= 4, 'the next request may follow');
  loop.request();
  loop.othersWork = true;
  t.ok(loop.pass(5) <= 1, 'the request of another client waits');
  t.end();
});

t.test('with a limit of 0 the event loop never stays awake', (t) => {
  const loop = new Loop(0);
  for (let i = 0; i < 5; i++) loop.request();
  t.equal(loop.pass(1), 0);
  t.equal(loop.turns, 0);
  t.end();
});

t.test('a connection reports each request and each response', async (t) => {
  const reported: string[] = [];
  const server = createServer({ pauseOnConnect: true });
  const accepting = once(server, 'connection') as Promise<[Socket]>;
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect({ port: (server.address() as { port: number }).port, host: '127.0.0.1' });
  const [accepted] = await accepting;
  const connection = new ClientConnection(accepted, originOf(accepted), {
    gateway: new Harness().gateway,
    identify: () => anybody,
    adoptPeer: () => t.fail('the client is not a server'),
    refusalOf: () => undefined,
    onOtherProtocol: () => {
      throw new Error("the client speaks dqlite's protocol");
    },
    startReading: readStatically,
    busyPoll: { asked: () => reported.push('asked'), responded: () => reported.push('responded') },
    responseBatcher: new ResponseBatcher(new VirtualClock()),
    logger: pino({ level: 'silent' }),
  });
  t.teardown(() => {
    connection.close();
    client.destroy();
    server.close();
  });
  client.write(Buffer.concat([handshake, request.open('db')]));
  await once(client, 'data');
  t.same(reported, ['asked', 'responded']);
});

t.test('with one processor the event loop stays awake only if --busy-poll is given', (t) => {
  t.equal(busyPollLimitMs({ busyPoll: undefined }, 2), 0.1);
  t.equal(busyPollLimitMs({ busyPoll: undefined }, 1), 0);
  t.equal(busyPollLimitMs({ busyPoll: 50 }, 1), 0.05);
  t.equal(busyPollLimitMs({ busyPoll: 0 }, 2), 0);
  t.end();
});
