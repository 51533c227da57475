import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import type { Test } from 'tap';

/** Local IP addresses that pass from one server to another without a restart, as in a DHCP pool. */
export class Switchboard {
  /** Everything that clients have sent to each server, by that server's own port. */
  readonly received = new Map<number, string>();
  readonly #owners = new Map<string, number | undefined>();
  readonly #sockets = new Map<Socket, string>();

  /** Listens on `port` of each IP address. An address without an owner closes its connections. */
  static async open(t: Test, ips: readonly string[], port: number): Promise<Switchboard> {
    const board = new Switchboard();
    for (const ip of ips) {
      const listener = createServer({ noDelay: true }, (client) => board.#serve(client, ip));
      await once(listener.listen(port, ip), 'listening');
      t.teardown(() => {
        board.assign(ip, undefined);
        listener.close();
      });
    }
    return board;
  }

  /**
   * Gives an address to the server that listens on port `owner` of 127.0.0.1.
   * @param cuts whether the connections to the former owner end
   */
  assign(ip: string, owner: number | undefined, cuts = true): void {
    this.#owners.set(ip, owner);
    for (const [socket, to] of this.#sockets) if (cuts && to === ip) socket.destroy();
  }

  /**
   * Resolves once the connections that an address has received so far have gone to its present owner.
   * The kernel establishes them before this process accepts them, in order.
   */
  async drain(ip: string, port: number): Promise<void> {
    const last = connect({ host: ip, port }).on('error', () => {});
    await new Promise((resolve) => last.on('close', resolve).end().resume());
  }

  #serve(client: Socket, ip: string): void {
    const port = this.#owners.get(ip);
    if (port === undefined) return void client.destroy();
    const server = connect({ host: '127.0.0.1', port, noDelay: true });
    this.#sockets.set(client, ip);
    client.on('data', (bytes) => {
      this.received.set(port, (this.received.get(port) ?? '') + bytes.toString('latin1'));
    });
    client.on('error', () => {}).pipe(server);
    server.on('error', () => client.destroy()).pipe(client);
    client.on('close', () => {
      this.#sockets.delete(client);
      server.destroy();
    });
  }
}
