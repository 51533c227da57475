// Plan: both-nodes

import { Socket } from 'node:net';
import t from 'tap';
import { type HandshakeSlot, HandshakeSlots } from '../../../src/security/tls/handshake-slots.ts';
import { until } from '../../runtime/sockets/socket-pair.ts';

/**
 * Creates a limiter that allows two concurrent TLS handshakes per group of clients, and records the
 * order in which clients get a slot.
 */
function twoPlaces() {
  const places = new HandshakeSlots(2);
  const started: string[] = [];
  const taken = new Map<string, HandshakeSlot>();
  const sockets = new Map<string, Socket>();
  const enter = (group: string, ...clients: readonly string[]): void => {
    for (const client of clients) {
      const socket = new Socket();
      sockets.set(client, socket);
      places.enter(group, socket, (place) => {
        started.push(client);
        taken.set(client, place);
      });
    }
  };
  return { enter, started, taken, sockets };
}

const turns = async (count: number): Promise<void> => {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
};

t.test('one handshake begins in a turn, and groups take turns', async (t) => {
  const { enter, started } = twoPlaces();
  enter('a', 'a1', 'a2', 'a3');
  enter('b', 'b1');
  t.strictSame(started, []);
  await turns(1);
  t.strictSame(started, ['a3']);
  await turns(10);
  t.strictSame(started, ['a3', 'b1', 'a2'], 'the oldest of the full group waits');
});

t.test('a client with a certificate frees its place at once, and only once', async (t) => {
  const { enter, sockets, started, taken } = twoPlaces();
  enter('a', 'old', 'gone', 'new', 'first', 'second');
  await turns(10);
  t.strictSame(started, ['second', 'first']);
  sockets.get('gone')?.destroy();
  taken.get('first')?.release();
  await turns(10);
  t.strictSame(started.slice(2), ['new']);
  taken.get('first')?.release();
  await turns(10);
  t.strictSame(started.slice(2), ['new']);
  taken.get('new')?.release();
  await turns(10);
  t.strictSame(started.slice(2), ['new', 'old']);
});

t.test('the places of strangers become free one after the other', async (t) => {
  const { enter, started, taken } = twoPlaces();
  enter('a', 'third', 'second', 'first', 'zeroth');
  await turns(10);
  // Both slots go to unauthenticated clients. The first is released after the minimum hold of one
  // second, and the second 500 ms later, because releases are staggered.
  const now = performance.now();
  for (const place of taken.values()) place.releaseAfterDelay(20);
  const times: number[] = [];
  for (const count of [3, 4]) {
    await until(() => started.length === count);
    times.push(performance.now() - now);
  }
  // The expected times are 1000 and 1500 ms. The bounds are lower, because timers are measured from
  // the start of their event loop turn and so can appear to fire early.
  t.ok((times[0] ?? 0) > 900);
  t.ok((times[1] ?? 0) > 1100);
});

t.test('when too many wait, the oldest is given up', (t) => {
  const { enter, sockets } = twoPlaces();
  const names = Array.from({ length: 1025 }, (_, i) => String(i));
  enter('a', ...names);
  t.strictSame(
    names.filter((name) => sockets.get(name)?.destroyed),
    ['0'],
  );
  t.end();
});

t.test("handshakes with a certificate do not prolong a stranger's slot", async (t) => {
  const { enter, started, taken } = twoPlaces();
  const handshake = async (client: string, ms: number): Promise<HandshakeSlot> => {
    enter('a', client);
    await until(() => started.includes(client));
    taken.get(client).releaseAfterDelay(ms);
    return taken.get(client);
  };
  // This handshake never ends, and so keeps the group alive.
  enter('a', 'pending');
  await turns(10);
  (await handshake('trusted', 3_600_000)).release();
  await handshake('stranger', 1);
  await handshake('next', 1);
  t.strictSame(started, ['pending', 'trusted', 'stranger', 'next']);
});
