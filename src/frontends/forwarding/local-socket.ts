import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { LinkUser } from './link.ts';
import { handshakeWord, type LocalLink } from './local-link.ts';

/**
 * Wraps a session on this server in a socket, for code that expects one. Unlike a real connection,
 * it needs neither a certificate nor a server entry in the access file.
 */
export function localSocket(open: (user: LinkUser) => LocalLink): Socket {
  // The link has already sent the handshake, so skip the client's.
  let skipped = 0;
  const socket = new Duplex({
    read() {
      setImmediate(() => {
        link.taken();
        link.drained();
      });
    },
    write(bytes: Buffer, _encoding, done) {
      const start = Math.min(handshakeWord.length - skipped, bytes.length);
      skipped += start;
      const requests = Buffer.from(bytes.subarray(start));
      // Deliver the request on a later event loop turn. A local session could otherwise respond
      // before this write has completed, and the client would take such an early response for a
      // rejection.
      setImmediate(() => link.send(requests));
      done();
    },
    destroy(error, done) {
      link.close();
      done(error);
    },
  });
  const link = open({
    received: (bytes) => void socket.push(Buffer.from(bytes)),
    ended: () => void socket.push(null),
    get unreadBytes() {
      return socket.readableLength;
    },
  });
  return socket as Socket;
}
