import type { Identity } from '../../gateway/access/access.ts';
import type { Gateway } from '../../gateway/gateway.ts';
import type { Output } from '../../gateway/ports/output.ts';
import type { RequestLoop } from '../../gateway/request-loop.ts';
import type { Link, LinkUser } from './link.ts';

/** The first word sent on every connection, which selects version 1 of the protocol. */
export const handshakeWord: Buffer = Buffer.from([1, 0, 0, 0, 0, 0, 0, 0]);

const nothing = Buffer.alloc(0);

/** An in-process link to a session on this server. */
export class LocalLink implements Link, Output {
  readonly client: string;
  readonly isInProcess = true;
  readonly reserve: Link['reserve'];
  readonly #user: LinkUser;
  readonly #requests: RequestLoop;

  /** @param client the name to show for this client in lists of running statements */
  constructor(gateway: Gateway, client: string, identity: Identity, user: LinkUser) {
    this.client = client;
    this.reserve = gateway.shared.memoryQueue.reserve;
    this.#user = user;
    this.#requests = gateway.accept(this, identity);
    this.#requests.receive(handshakeWord);
  }

  get session(): RequestLoop['session'] {
    return this.#requests.session;
  }

  send(bytes: Buffer): void {
    this.#requests.receive(bytes);
  }

  drained(): void {
    this.#requests.drained();
  }

  taken(): void {
    this.#requests.session.updateMemory();
  }

  park(continues: boolean): void {
    this.#requests.session.park(continues);
  }

  write(bytes: Uint8Array): boolean {
    this.#user.received(
      Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length),
    );
    return false;
  }

  get bufferedBytes(): number {
    return this.#user.unreadBytes;
  }

  /**
   * Always returns an empty buffer. The client runs on the same thread, so it cannot send anything
   * while a statement blocks the event loop.
   */
  readNow(): Buffer {
    return nothing;
  }

  /** No backpressure is needed, because `WireSession` sends one request at a time. */
  pauseReading(): void {}

  resumeReading(): void {}

  /** Called by `WireSession`, or by the server's session when it closes on its own. */
  close(): void {
    this.#requests.close();
    this.#user.ended();
  }

  becomePeer(): void {}
}
