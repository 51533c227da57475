import type { Socket } from 'node:net';
import { DqliteError, errorTable } from '../../base/errors.ts';
import { anybody, type Identity } from '../../gateway/access/access.ts';
import { ClientError } from '../../wire/client-error.ts';
import { Connection } from '../../wire/connection.ts';
import { type Dial, dialWithLogin } from '../../wire/socket.ts';
import type { Link, LinkUser } from './link.ts';

/** The timeout for connecting to another server. */
const connectMs = 3000;

/** The socket is paused while more than this many bytes are unread. */
const readAheadBytes = 256 * 1024;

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
  readonly isRemote = true;
  readonly reserve: Link['reserve'];
  readonly admit: Link['admit'];
  readonly #socket: Socket;

  /**
   * Connects to a server and tells it which user the requests are for, since it would otherwise see
   * only this server's certificate.
   * @throws ClientError if the server is unreachable or foreign, DqliteError if it rejects the user
   */
  static async open(options: RemoteLinkOptions, user: LinkUser): Promise<RemoteLink> {
    const { admit, isDeposed, reserve, whenSilent } = options;
    const socket = await connect(options);
    socket.once(
      'close',
      whenSilent(() => socket.destroy()),
    );
    closeWhenDeposed(socket, isDeposed);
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

async function connect({
  address,
  dial,
  identity,
  whenSilent,
}: RemoteLinkOptions): Promise<Socket> {
  const attempt = new AbortController();
  const giveUp = (): void => attempt.abort(new DOMException('no response', 'TimeoutError'));
  const timer = setTimeout(giveUp, connectMs).unref();
  const cancel = whenSilent(giveUp);
  try {
    return await Connection.openSession(address, attempt.signal, dialFor(identity, dial));
  } catch (error) {
    if (!(error instanceof ClientError) || error.wire === undefined) throw error;
    if (identity.grant === undefined || error.wire !== errorTable.unrecognizedSchema.wire)
      throw DqliteError.received(error.wire, error.message);
    const advice = 'the leader runs C dqlite, which does not support tokens: upgrade it';
    throw DqliteError.of('wrongToken', advice);
  } finally {
    clearTimeout(timer);
    cancel();
  }
}

/** Returns a dialer that tells the remote server which user its connections act for. */
export function dialFor(identity: Identity, dial: Dial): Dial {
  const { grant, name: user } = identity;
  if (identity === anybody) return dial;
  return dialWithLogin(
    dial,
    grant === undefined ? { kind: 'actFor', user } : { kind: 'actForToken', grant },
  );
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
