import type { Socket } from 'node:net';
import { ClientError, type Dial, openSocket } from '../../../packages/client/src/internal.ts';
import { DqliteError, errorTable } from '../../base/errors.ts';
import { anybody, type Identity } from '../../gateway/ports/access.ts';
import { type Frame, Framer } from '../../protocol/framer.ts';
import { requests } from '../../protocol/requests.ts';
import { decodeResponse } from '../../protocol/responses.ts';
import { Writer } from '../../protocol/words.ts';
import type { Link, LinkUser } from './link.ts';
import { handshakeWord } from './local-link.ts';

/** The timeout for connecting to another server. */
const connectMs = 3000;

/** The socket is paused while more than this many bytes are unread. */
const readAheadBytes = 256 * 1024;

/**
 * The maximum size of the remote server's response when `introduce` tells it which user the link
 * acts for. A valid response is always short.
 */
const maxResponseBytes = 4096;

/** The destination of a link, and the client on whose behalf it is opened. */
export interface RemoteLinkOptions {
  readonly address: string;
  readonly dial: Dial;
  readonly identity: Identity;
  readonly reserve: Link['reserve'];
  readonly admit: Link['admit'];
  /** Returns true if another server has become the leader. */
  readonly isDeposed: () => boolean;
  /**
   * Registers `run` to be called if the cluster replaces the remote server as leader because it
   * stopped responding. Returns a function that unsubscribes.
   */
  readonly whenSilent: (run: () => void) => () => void;
}

/** How often a link checks whether its server is still the leader. */
const checkMs = 1000;
/**
 * The number of consecutive checks that must find the server deposed before the link is closed. The
 * delay gives a deposed but healthy leader time to respond.
 */
const checksOfDeposed = 3;

/** A connection to another server. */
export class RemoteLink implements Link {
  readonly reserve: Link['reserve'];
  readonly admit: Link['admit'];
  readonly #socket: Socket;

  /**
   * Connects to a server and tells it which user the requests are for, since it would otherwise see
   * only this server's certificate.
   * @throws ClientError if the server is unreachable, DqliteError if it rejects the user
   */
  static async open(
    { address, admit, dial, identity, isDeposed, reserve, whenSilent }: RemoteLinkOptions,
    user: LinkUser,
  ): Promise<RemoteLink> {
    const socket = await connect(address, dial, whenSilent);
    socket.once(
      'close',
      whenSilent(() => socket.destroy()),
    );
    // Errors are handled by the `close` event that follows.
    socket.on('error', () => {});
    closeWhenDeposed(socket, isDeposed);
    socket.write(handshakeWord);
    if (identity !== anybody) await introduce(socket, identity);
    return new RemoteLink(socket, user, reserve, admit);
  }

  private constructor(
    socket: Socket,
    user: LinkUser,
    reserve: Link['reserve'],
    admit: Link['admit'],
  ) {
    this.admit = admit;
    this.reserve = reserve;
    this.#socket = socket;
    // Pooled links must not keep the process alive after the server has stopped.
    socket.unref();
    socket.on('data', (bytes: Buffer) => {
      user.received(bytes);
      if (user.unreadBytes > readAheadBytes) socket.pause();
    });
    socket.on('end', () => socket.destroy());
    socket.on('close', () => user.ended());
    socket.resume();
  }

  send(bytes: Buffer): void {
    this.#socket.write(bytes);
  }

  drained(): void {
    if (this.#socket.isPaused()) this.#socket.resume();
  }

  close(): void {
    this.#socket.destroy();
  }
}

async function connect(
  address: string,
  dial: Dial,
  whenSilent: RemoteLinkOptions['whenSilent'],
): Promise<Socket> {
  const attempt = new AbortController();
  const giveUp = (): void => attempt.abort(new DOMException('no response', 'TimeoutError'));
  const timer = setTimeout(giveUp, connectMs).unref();
  const cancel = whenSilent(giveUp);
  try {
    return await openSocket(address, attempt.signal, dial);
  } finally {
    clearTimeout(timer);
    cancel();
  }
}

/** Tells the remote server which user this link acts for, and waits for the acknowledgement. */
async function introduce(socket: Socket, { grant, name }: Identity): Promise<void> {
  const writer = new Writer();
  requests.write(
    writer,
    grant === undefined ? { kind: 'actFor', user: name } : { kind: 'actForToken', grant },
  );
  const framer = new Framer(maxResponseBytes);
  const reply = await new Promise<Frame>((resolve, reject) => {
    const receive = (bytes: Buffer): void => {
      framer.push(bytes);
      const frame = framer.next();
      if (frame === undefined) return;
      socket.off('data', receive).off('close', fail).pause();
      resolve(frame);
    };
    const fail = (): void =>
      reject(
        new ClientError('connection', 'the leader closed the connection', { retryable: true }),
      );
    socket.on('data', receive).on('close', fail);
    socket.write(writer.takeBytes());
  });
  const response = decodeResponse(reply);
  if (response?.kind !== 'failure') return;
  socket.destroy();
  if (grant !== undefined && response.code === errorTable.unrecognizedSchema.wire) {
    throw DqliteError.of(
      'wrongToken',
      'the leader runs a release that does not support tokens: upgrade it',
    );
  }
  throw DqliteError.fromSqlite(response.code, response.message);
}

/**
 * Closes the socket once its server is no longer the leader. If a host disappears without closing
 * its connections, the election of a new leader is the only sign that it is gone.
 */
function closeWhenDeposed(socket: Socket, isDeposed: () => boolean): void {
  let deposed = 0;
  const timer = setInterval(() => {
    deposed = isDeposed() ? deposed + 1 : 0;
    if (deposed === checksOfDeposed) socket.destroy();
  }, checkMs).unref();
  socket.once('close', () => clearInterval(timer));
}
