import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { Channel } from '../../../src/runtime/rpc/channel.ts';
import { borrowData, lendData } from '../../../src/runtime/rpc/lent-data.ts';
import { Parcel, parcelOfBytes } from '../../../src/runtime/rpc/parcel.ts';
import { service } from '../../../src/runtime/rpc/remote.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';
import { connectedChannels, instantChannels } from './channels.ts';

/** The service that the other thread exposes. */
class Shop {
  readonly heard: unknown[] = [];
  made = 0;
  hasEnded = false;

  hear(value: unknown): void {
    this.heard.push(value);
  }

  async double(value: number): Promise<number> {
    for (let left = value; left > 0; left--) await turn();
    return 2 * value;
  }

  async refuse(): Promise<void> {
    throw Object.assign(new Error('the disk is gone'), { name: 'StorageError', code: 'EIO' });
  }

  never(): Promise<void> {
    return new Promise(() => {});
  }

  /**
   * Yields the numbers from 1 to `upTo`. Each counts as 10 bytes against the stream's flow control
   * window.
   */
  async *count(upTo: number, fails = false): AsyncGenerator<Parcel<number>> {
    try {
      while (this.made < upTo) yield new Parcel(++this.made, 10);
      if (fails) throw new Error('lost count');
    } finally {
      this.hasEnded = true;
    }
  }

  async *silence(): AsyncGenerator<Parcel<number>> {
    await this.never();
    yield new Parcel(0, 1);
  }
}

const address = service<Shop>('shop');

function open([here, there]: [Channel, Channel]) {
  const shop = new Shop();
  there.serve(address, shop);
  const remote = here.remote(address);
  /** Resolves once both threads are idle. */
  const settled = async (): Promise<void> => {
    for (let round = 0; round < 20; round++) await remote.call('double', 0);
  };
  return { here, there, shop, remote, settled };
}

t.test('each call gets its own result, in whichever order they end', async (t) => {
  const { remote } = open(connectedChannels(t));
  t.same(await Promise.all([9, 1, 4].map((value) => remote.call('double', value))), [18, 2, 8]);
});

t.test('a call rejects with the name, the code and the message of the error', async (t) => {
  const { remote } = open(connectedChannels(t));
  await t.rejects(remote.call('refuse'), {
    name: 'StorageError',
    code: 'EIO',
    message: 'the disk is gone',
  });
});

t.test('a method that throws at once ends its own thread, and is not a response', async (t) => {
  const { here, remote, shop } = open(instantChannels(new VirtualClock()));
  Object.freeze(shop.heard);
  void remote.call('hear', 1);
  t.throws(() => here.flush(), TypeError);
});

t.test('the requests of one turn are one message, and keep their order', async (t) => {
  const clock = new VirtualClock();
  const batches: { args: unknown[] }[][] = [];
  const port = { postMessage: (batch: unknown) => void batches.push(batch as []), on: () => {} };
  const remote = new Channel(port, clock).remote(address);
  remote.tell('hear', 1);
  remote.tellLater('hear', () => 2, 100);
  void remote.call('hear', 3);
  t.equal(batches.length, 0);
  clock.runNext(clock.now());
  remote.tellNow('hear', 4);
  t.same(
    batches.map((batch) => batch.flatMap(({ args }) => args)),
    [[1, 2, 3], [4]],
  );
});

t.test('a request for later grows until its time is over', async (t) => {
  const clock = new VirtualClock();
  const { remote, shop } = open(instantChannels(clock));
  let sum = 0;
  const take = (): number => sum;
  for (const value of [1, 2, 3]) {
    sum += value;
    remote.tellLater('hear', take, 100);
  }
  t.notOk(clock.runNext(clock.now() + 99));
  t.ok(clock.runNext(clock.now() + 100));
  t.same(shop.heard, [6]);
  clock.after(100, () => remote.tellLater('hear', () => 7, 100));
  clock.runNext(clock.now() + 100);
  t.same(shop.heard, [6, 7], 'but a lone one needs no timer');
});

t.test('own memory moves, and a view of other memory is copied', async (t) => {
  const { remote, shop } = open(connectedChannels(t));
  const [own, kept] = [Uint8Array.of(1, 2), Uint8Array.of(3, 4, 5)];
  remote.tell('hear', parcelOfBytes(own, true));
  await remote.call('hear', parcelOfBytes(kept.subarray(1), true));
  t.same(shop.heard, [Uint8Array.of(1, 2), Uint8Array.of(4, 5)]);
  t.same([own.length, kept.length], [0, 3]);
});

t.test('a stream runs ahead of its reader by no more than its credit', async (t) => {
  const { remote, settled, shop } = open(connectedChannels(t));
  const stream = remote.stream('count', 50, 100);
  await settled();
  t.equal(shop.made, 5);
  const read = [(await stream.next()).value];
  await settled();
  t.equal(shop.made, 5, 'the reader still uses the first item');
  read.push((await stream.next()).value);
  await settled();
  t.equal(shop.made, 6);
  for await (const value of stream) read.push(value);
  t.same(
    read,
    Array.from({ length: 100 }, (_, at) => at + 1),
  );
});

t.test('the reader gets the failure of a stream behind its items', async (t) => {
  const { remote, settled } = open(connectedChannels(t));
  const stream = remote.stream('count', 50, 2, true);
  await settled();
  t.same([(await stream.next()).value, (await stream.next()).value], [1, 2]);
  await t.rejects(stream.next(), { message: 'lost count' });
});

t.test('a reader that stops early ends the method', async (t) => {
  const { remote, settled, shop } = open(connectedChannels(t));
  for await (const value of remote.stream('count', 50, 100)) if (value === 2) break;
  await settled();
  t.ok(shop.hasEnded);
  t.ok(shop.made < 10);
});

t.test('a reader can stop while it waits for an item', async (t) => {
  const { remote } = open(connectedChannels(t));
  const stream = remote.stream('silence', 50);
  const next = stream.next();
  await stream.return?.();
  t.match(await next, { done: true });
});

t.test('a lease is released once, and is of no use afterwards', async (t) => {
  const { here, settled, there } = open(connectedChannels(t));
  let releases = 0;
  const borrowed = here.remote(there.lend({ size: () => 7, release: () => void releases++ }));
  t.equal(await borrowed.call('size'), 7);
  t.equal(releases, 0);
  borrowed.release();
  borrowed.release();
  await settled();
  there.close(new Error('the end'));
  t.equal(releases, 1);
  t.throws(() => borrowed.tell('size'), /after its release/);
});

t.test('lent data is a copy that releases its original', async (t) => {
  const { here, settled, there } = open(connectedChannels(t));
  let releases = 0;
  const lent = lendData(there, { path: 'checkpoint', release: () => void releases++ });
  const borrowed = borrowData(here, structuredClone(lent));
  t.equal(borrowed.path, 'checkpoint');
  borrowed.release();
  await settled();
  t.equal(releases, 1);
});

t.test('when the other thread ends, nothing waits for it, and nothing stays lent', async (t) => {
  const { here, remote } = open(connectedChannels(t));
  let releases = 0;
  const lend = () => here.lend({ release: () => void releases++ });
  const waiting = [remote.call('never'), remote.stream('silence', 50).next()];
  lend();
  here.close(new Error('the thread has ended'));
  lend();
  waiting.push(remote.call('never'), remote.stream('silence', 50).next());
  await Promise.all(waiting.map((one) => t.rejects(one, { message: 'the thread has ended' })));
  t.equal(releases, 2);
});

t.test('a stream ends when the thread of its reader does', async (t) => {
  const { remote, settled, shop, there } = open(connectedChannels(t));
  remote.stream('count', 50, 100);
  await settled();
  there.close(new Error('the thread has ended'));
  await turn();
  t.same([shop.hasEnded, shop.made], [true, 5]);
});

t.test('a backlog of slow batches is spread over turns, in order, and survives a close', (t) => {
  let nowMs = 0;
  const turns: (() => void)[] = [];
  const clock = { now: () => nowMs, nextTurn: (run: () => void) => turns.push(run) };
  let deliver: (batch: unknown) => void;
  const port = {
    postMessage() {},
    on(_: string, receive: typeof deliver) {
      deliver = receive;
    },
  };
  const channel = new Channel(port, clock, 20);
  const heard: number[] = [];
  channel.serve('ear', {
    hear(ms: number) {
      heard.push(ms);
      nowMs += ms;
    },
  });
  for (const ms of [1, 30, 15, 16, 40, 2])
    deliver([{ kind: 'tell', to: 'ear', method: 'hear', args: [ms] }]);
  t.strictSame(heard, [1, 30]);
  turns.shift()();
  t.strictSame(heard, [1, 30, 15, 16]);
  channel.close(new Error('the thread has exited'));
  t.strictSame(heard, [1, 30, 15, 16, 40, 2]);
  t.end();
});
