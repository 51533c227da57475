import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import type { LinkUser } from '../../../src/frontends/forwarding/link.ts';
import { noReader, WireSession } from '../../../src/frontends/forwarding/wire-session.ts';
import { MemoryQueue } from '../../../src/gateway/waiting/memory-queue.ts';
import { supportedFlag } from '../../../src/protocol/open-flags.ts';
import { noParameters } from '../../../src/protocol/parameters.ts';
import { type Response, responses } from '../../../src/protocol/responses.ts';
import { Writer } from '../../../src/protocol/words.ts';
import { MemoryGuard } from '../../../src/runtime/process/memory-guard.ts';
import { reservationMs } from '../../../src/runtime/process/memory-reservations.ts';
import { TestClock } from '../../cluster/peers/peer-world.ts';

const mib = 1024 ** 2;

function encoded(response: Response): Buffer {
  const writer = new Writer();
  responses.write(writer, response);
  return writer.takeBytes();
}

t.test('a large response is only received once there is memory for its copies', async (t) => {
  const clock = new TestClock();
  const queue = new MemoryQueue(clock);
  let resident = 60 * mib;
  const guard = new MemoryGuard({
    clock,
    queue,
    limitBytes: 100 * mib,
    residentBytes: () => resident,
    reclaim: async () => {},
    onThrottle: () => {},
  });
  t.teardown(() => guard.stop());
  const receiving = new Set<string>();
  /** Runs a statement whose response stalls after its header, and returns a function to end it. */
  const start = async (name: string, bodyBytes: number) => {
    const link = { reserve: queue.reserve, send() {}, close() {}, drained() {} };
    const session = await WireSession.open((user: LinkUser) => {
      const described = supportedFlag.describedRows | supportedFlag.toldState;
      user.received(encoded({ kind: 'database', database: 0, described }));
      return link;
    }, 'app');
    const header = Buffer.alloc(8);
    header.writeUInt32LE(bodyBytes / 8);
    session.received(header);
    link.drained = () => void receiving.add(name);
    const running = session.run('SELECT 1', noParameters, noReader);
    await nextTurn();
    return async () => {
      session.ended();
      await t.rejects(running, /has ended/);
      receiving.delete(name);
      await nextTurn();
    };
  };

  // The server reserves four times a large response's size, for the copies that it makes. Each 2
  // MiB response thus takes 8 MiB, so only two of them fit in the 20 MiB of free memory. The small
  // response needs no reservation.
  const endFirst = await start('a', 2 * mib);
  for (const name of ['b', 'c', 'd', 'e']) await start(name, 2 * mib);
  await start('small', 1024);
  t.same([...receiving], ['a', 'b', 'small']);
  t.ok(guard.reservations.hasBacklog);
  await endFirst();
  t.same([...receiving], ['b', 'small', 'c'], 'a lost connection releases its reservation');

  resident = 79 * mib;
  await clock.advance(reservationMs);
  await nextTurn();
  t.same([...receiving], ['b', 'small', 'c', 'd'], 'without headroom, they take turns');
  t.ok(queue.isHolding, 'reserved memory counts as resident');
  await clock.advance(reservationMs);
  await nextTurn();
  t.notOk(guard.reservations.hasBacklog, 'a stalled response cannot block the others');
});
