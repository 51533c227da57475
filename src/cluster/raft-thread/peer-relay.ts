/**
 * Reads peer connections on the main thread and relays their bytes to the Raft thread. This is the
 * fallback for when sockets cannot be moved to the Raft thread (see peer-handover.ts).
 */
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import type { Channel } from '../../runtime/rpc/channel.ts';
import { type Parcel, parcelOfBytes } from '../../runtime/rpc/parcel.ts';
import type { Address, Lendable } from '../../runtime/rpc/remote.ts';

/** A connection that stays on the main thread. Releasing it closes it. */
export interface RelayedSocket extends Lendable {
  read(): AsyncIterable<Parcel<Uint8Array>>;
}

/** The maximum number of bytes per connection in flight between the threads. */
const creditBytes = 1024 * 1024;

/** Relays a connection until either side closes it. */
export function lendSocket(channel: Channel, socket: Socket): Address<RelayedSocket> {
  // Ignore errors here, because they are reported to the code that reads the socket.
  socket.on('error', () => {});
  return channel.lend<RelayedSocket>({
    async *read() {
      for await (const bytes of socket) yield parcelOfBytes(bytes, false);
    },
    release: () => socket.destroy(),
  });
}

/**
 * Returns a stream of a relayed connection's bytes. Destroying the stream closes the connection.
 */
export function borrowSocket(channel: Channel, loan: Address<RelayedSocket>): Readable {
  const socket = channel.remote(loan);
  const stream = Readable.from(socket.stream('read', creditBytes), { objectMode: false });
  return stream.once('close', socket.release);
}
