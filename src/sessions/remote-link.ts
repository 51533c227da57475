import type { Socket } from 'node:net';
import { ClientError } from '../../packages/client/src/errors.ts';
import { type Dial, openSocket } from '../../packages/client/src/socket.ts';
import { DqliteError, errorTable } from '../base/errors.ts';
import { anybody, type Identity } from '../gateway/ports/access.ts';
import { type Frame, Framer } from '../protocol/framer.ts';
import { requests } from '../protocol/requests.ts';
import { decodeResponse } from '../protocol/responses.ts';
import { Writer } from '../protocol/words.ts';
import type { Link, LinkUser } from './link.ts';
import { handshakeWord } from './local-link.ts';

/** How long another server may take to accept a connection. */
const CONNECT_MS = 3000;

/** The socket pauses while more bytes than this wait to be read. */
const READ_AHEAD_BYTES = 256 * 1024;

/** The answer to an introduction is short. */
const MAX_ANSWER_BYTES = 4096;

/** Where a link leads, and for whom. */
export interface RemoteLinkOptions {
  readonly address: string;
  readonly dial: Dial;
  readonly identity: Identity;
  /** The cluster has another leader now. */
  readonly isDeposed: () => boolean;
  /** Calls `run` when the cluster replaces the server because it fell silent. Returns a function that cancels the call. */
  readonly whenSilent: (run: () => void) => () => void;
}

/** How often a link checks whether its server still leads. */
const CHECK_MS = 1000;
/** A server that was deposed may still answer, if it is well. After so many checks in a row nobody waits for it any more. */
const CHECKS_OF_DEPOSED = 3;

/** A connection to another server. */
export class RemoteLink implements Link {
  readonly #socket: Socket;

  /**
   * Connects, and tells the server whose requests follow: it sees only the certificate of this server.
   * @throws ClientError when the server cannot be reached, DqliteError when it refuses the user
   */
  static async open(
    { address, dial, identity, isDeposed, whenSilent }: RemoteLinkOptions,
    user: LinkUser,
  ): Promise<RemoteLink> {
    const socket = await connect(address, dial, whenSilent);
    socket.once(
      'close',
      whenSilent(() => socket.destroy()),
    );
    // `close` follows.
    socket.on('error', () => {});
    closeWhenDeposed(socket, isDeposed);
    socket.write(handshakeWord);
    if (identity !== anybody) await introduce(socket, identity);
    return new RemoteLink(socket, user);
  }

  private constructor(socket: Socket, user: LinkUser) {
    this.#socket = socket;
    // A server that has stopped ends, also while it keeps links for later.
    socket.unref();
    socket.on('data', (bytes: Buffer) => {
      user.received(bytes);
      if (user.unreadBytes > READ_AHEAD_BYTES) socket.pause();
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
  const giveUp = (): void => attempt.abort(new DOMException('no answer', 'TimeoutError'));
  const timer = setTimeout(giveUp, CONNECT_MS).unref();
  const cancel = whenSilent(giveUp);
  try {
    return await openSocket(address, attempt.signal, dial);
  } finally {
    clearTimeout(timer);
    cancel();
  }
}

/** Says for whom this server speaks, and waits for the answer. */
async function introduce(socket: Socket, { grant, name }: Identity): Promise<void> {
  const writer = new Writer();
  requests.write(
    writer,
    grant === undefined ? { kind: 'actFor', user: name } : { kind: 'actForToken', grant },
  );
  const framer = new Framer(MAX_ANSWER_BYTES);
  const answer = await new Promise<Frame>((resolve, reject) => {
    const receive = (bytes: Buffer): void => {
      framer.push(bytes);
      const frame = framer.next();
      if (frame === undefined) return;
      socket.off('data', receive).off('close', fail).pause();
      resolve(frame);
    };
    const fail = (): void =>
      reject(new ClientError('connection', 'the leader has hung up', { retryable: true }));
    socket.on('data', receive).on('close', fail);
    socket.write(writer.takeBytes());
  });
  const response = decodeResponse(answer);
  if (response?.kind !== 'failure') return;
  socket.destroy();
  if (grant !== undefined && response.code === errorTable.unrecognizedSchema.wire) {
    throw DqliteError.of('wrongToken', 'the leader is of a release without tokens: upgrade it');
  }
  throw DqliteError.fromSqlite(response.code, response.message);
}

/** The host of a server may be gone without a word. Then only the next leader tells. */
function closeWhenDeposed(socket: Socket, isDeposed: () => boolean): void {
  let deposed = 0;
  const timer = setInterval(() => {
    deposed = isDeposed() ? deposed + 1 : 0;
    if (deposed === CHECKS_OF_DEPOSED) socket.destroy();
  }, CHECK_MS).unref();
  socket.once('close', () => clearInterval(timer));
}
