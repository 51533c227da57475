import { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { Framer } from '../../src/protocol/framer.ts';
import { decodeRequest } from '../../src/protocol/requests.ts';
import { responses } from '../../src/protocol/responses.ts';
import { Writer } from '../../src/protocol/words.ts';
import { failedAt } from '../../src/wire/dialing/dial-error.ts';
import { Resolver } from '../../src/wire/dialing/resolver.ts';
import { connectToLeader, ServerList } from '../../src/wire/leader.ts';
import { whenReady } from '../../src/wire/socket.ts';

/** A connection to the server with id `self`, which names server 1 as the leader. */
function socketTo(self: bigint): Socket {
  const framer = new Framer(4096);
  let isGreeted = false;
  return new Duplex({
    read() {},
    write(bytes, _encoding, done) {
      framer.push(bytes);
      if (!isGreeted) isGreeted = framer.handshake() !== undefined;
      for (let frame = framer.next(); frame; frame = framer.next()) {
        const writer = new Writer();
        const route = {
          kind: 'route',
          id: 1n,
          address: 'leader:1',
          self,
          cluster: 'c',
          lineage: 'c',
        } as const;
        const wantsMembers = decodeRequest(frame).kind === 'cluster';
        responses.write(writer, wantsMembers ? { kind: 'servers', servers: [] } : route);
        setImmediate(() => this.push(writer.takeBytes()));
      }
      done();
    },
  }) as Socket;
}

function refuse(): never {
  throw failedAt('connection', Object.assign(new Error('refused'), { code: 'ECONNREFUSED' }));
}

t.test("a dead server does not cut short the way around a leader's stale address", async (t) => {
  const dial = async (endpoint, { signal }) => {
    if (endpoint.host === 'dead') refuse();
    if (endpoint.host === 'leader') return whenReady(new Socket(), signal);
    return pause(300, socketTo(2n));
  };
  const servers = new ServerList(['dead:1', 'follower:1', 'leader:1'], dial);
  const connection = await connectToLeader(servers, AbortSignal.timeout(10_000));
  t.equal(connection.dialed, 'follower:1');
  connection.close();
});

t.test('an address that refuses does not cut short a slow one of the same name', async (t) => {
  const dial = async (endpoint) =>
    endpoint.ip === 'fd00::1' ? refuse() : pause(1100, socketTo(1n));
  const resolver = new Resolver(async () => ['fd00::1', '10.0.0.1']);
  const servers = new ServerList(['leader:1'], Object.assign(dial, { resolver }));
  const connection = await connectToLeader(servers, AbortSignal.timeout(10_000));
  t.equal(connection.address, 'leader:1');
  connection.close();
});
