import type { WebSocket } from 'ws';

/** How long a client may take to answer a ping. */
const pongTimeoutMs = 2000;

/** Sends a WebSocket's pings, and matches the client's pongs to them. */
export class Pings {
  readonly #webSocket: WebSocket;
  /** Ends the wait for each unanswered ping, by the number that it carries. */
  readonly #waits = new Map<number, () => void>();
  #sent = 0;
  /** Set from a timeout until the next pong, so that a client that ignores pings waits only once. */
  #isSilent = false;

  constructor(webSocket: WebSocket) {
    this.#webSocket = webSocket;
    webSocket.on('pong', (payload: Buffer) => {
      const number = Number(payload.toString('latin1'));
      if (number > 0) this.#isSilent = false;
      // A client may answer only the latest of several pings (RFC 6455, section 5.5.3).
      this.#endWaitsUpTo(number);
    });
  }

  /** Sends a ping, and resolves when the client has answered it, or has failed to. */
  async roundTrip(): Promise<void> {
    const number = ++this.#sent;
    this.#webSocket.ping(String(number));
    if (this.#isSilent) return;
    const timer = setTimeout(() => {
      this.#isSilent = true;
      this.#endWaitsUpTo(number);
    }, pongTimeoutMs).unref();
    await new Promise<void>((resolve) => this.#waits.set(number, resolve));
    clearTimeout(timer);
  }

  #endWaitsUpTo(last: number): void {
    for (const [number, end] of this.#waits) {
      if (number <= last && this.#waits.delete(number)) end();
    }
  }
}
