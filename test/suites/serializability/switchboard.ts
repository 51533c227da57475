import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/**
 * Carries the connections between servers, and can make a running server look dead to the others.
 * Each server advertises a port of the switchboard, and listens on another one.
 */
export class Switchboard {
  readonly #links = new Set();
  readonly #listeners = [];
  #isolated;

  /** Forwards connections from the port that a server advertises to the one it listens on. */
  async add(advertised, port) {
    const listener = createServer({ noDelay: true }, (caller) => {
      const callee = connect({ port, host: '127.0.0.1', noDelay: true });
      const link = { caller, callee, to: advertised, greeting: '' };
      this.#links.add(link);
      caller.on('data', (bytes) => {
        // A server sends its own address right after the protocol version.
        if (link.greeting.length < 40) link.greeting += bytes.toString('latin1', 0, 64);
        this.#enforce(link);
      });
      this.#forward(link, caller, callee);
      this.#forward(link, callee, caller);
    });
    this.#listeners.push(listener);
    await once(listener.listen(advertised, '127.0.0.1'), 'listening');
  }

  /**
   * Closes the other servers' connections with this one, as if its process had died. The server
   * itself sees only silence.
   */
  isolate(advertised) {
    this.#isolated = advertised;
    for (const link of this.#links) this.#enforce(link);
  }

  /** Undoes `isolate`. */
  heal() {
    this.#isolated = undefined;
    for (const link of this.#links) if (link.isCut) this.#drop(link);
  }

  close() {
    for (const listener of this.#listeners) listener.close();
    for (const link of this.#links) this.#drop(link);
  }

  #forward(link, from, to) {
    from.on('data', (bytes) => link.isCut || to.write(bytes));
    from.on('error', () => {}).on('close', () => link.isCut || this.#drop(link));
  }

  #enforce(link) {
    if (link.to === this.#isolated) link.caller.destroy();
    else if (link.greeting.includes(`127.0.0.1:${this.#isolated}`)) link.callee.destroy();
    else return;
    link.isCut = true;
  }

  #drop(link) {
    link.caller.destroy();
    link.callee.destroy();
    this.#links.delete(link);
  }
}
