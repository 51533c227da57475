import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Identity } from '../gateway/ports/access.ts';
import type { Links } from './links.ts';
import { handshakeWord } from './local-link.ts';

/** A session of this server for code that expects a socket. It needs neither a certificate nor an entry for servers in the access file. */
export function localSocket(links: Links, identity: Identity): Socket {
  // The link has made the handshake.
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
      // A client takes an answer that comes before the end of its write for a refusal.
      setImmediate(() => link.send(requests));
      done();
    },
    destroy(error, done) {
      link.close();
      done(error);
    },
  });
  const link = links.toHere(identity)({
    received: (bytes) => void socket.push(Buffer.from(bytes)),
    ended: () => void socket.push(null),
    get unreadBytes() {
      return socket.readableLength;
    },
  });
  setImmediate(() => socket.emit('connect'));
  return socket as Socket;
}
