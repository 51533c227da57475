import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

/**
 * Wraps a connected socket for the `createConnection` option of an HTTP request. Given the socket
 * itself, Node.js 26 fails the request with "socket hang up" if the kernel holds unread bytes for
 * it. With TLS that is normal: they are the server's handshake or its session tickets.
 */
export function requestStream(socket: Socket): Duplex {
  const stream = new Duplex({
    read: () => void socket.resume(),
    write: (bytes, _encoding, done) => void socket.write(bytes, done),
    final: (done) => void socket.end(() => done()),
    destroy(error, done) {
      socket.destroy();
      done(error);
    },
  });
  socket.on('data', (bytes) => stream.push(bytes) || socket.pause());
  socket.on('error', (error) => stream.destroy(error));
  // Ending the stream, unlike destroying it, lets a slow reader take the rest of the response.
  for (const event of ['end', 'close']) socket.on(event, () => stream.push(null));
  return stream;
}
