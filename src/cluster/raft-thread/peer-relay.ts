/**
 * Reads connections of other servers on the main thread, and sends their bytes to the Raft thread. Used only where sockets
 * cannot move to the Raft thread: see peer-handover.ts.
 */
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import type { Channel } from '../../threads/channel.ts';
import { type Parcel, parcelOfBytes } from '../../threads/parcel.ts';
import type { Address, Lendable } from '../../threads/remote.ts';

/** A connection that stays on the main thread. Its release closes it. */
export interface RelayedSocket extends Lendable {
  read(): AsyncIterable<Parcel<Uint8Array>>;
}

/** How many bytes of one connection may be on their way between the threads. */
const creditBytes = 1024 * 1024;

/** Relays a connection until one end closes it. */
export function lendSocket(channel: Channel, socket: Socket): Address<RelayedSocket> {
  // The reader gets the error.
  socket.on('error', () => {});
  return channel.lend<RelayedSocket>({
    async *read() {
      for await (const bytes of socket) yield parcelOfBytes(bytes, false);
    },
    release: () => socket.destroy(),
  });
}

/** The bytes of a relayed connection. Destroying the stream closes the connection. */
export function borrowSocket(channel: Channel, lease: Address<RelayedSocket>): Readable {
  const socket = channel.remote(lease);
  const stream = Readable.from(socket.stream('read', creditBytes), { objectMode: false });
  return stream.once('close', socket.release);
}
