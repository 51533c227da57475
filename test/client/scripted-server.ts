import { type AddressInfo, createServer, type Socket } from 'node:net';
import type { Test } from 'tap';
import { Framer } from '../../src/protocol/framer.ts';
import { decodeRequest, type Request } from '../../src/protocol/requests.ts';
import { type Response, type ResponseOf, responses } from '../../src/protocol/responses.ts';
import { Writer } from '../../src/protocol/words.ts';

/**
 * How a request fails: the connection closes immediately or after one row, or the server responds
 * with an error code.
 */
export type Mishap = 'closed' | 'closed after a row' | number;

/** A fake server without a database. Every request succeeds unless the test makes it fail. */
export class ScriptedServer {
  /**
   * The SQL of every request, in order. The prefix `prepare: ` marks SQL that was only compiled.
   */
  readonly asked: string[] = [];
  address = '';
  port = 0;
  /** The members that the server lists after itself. */
  others: ResponseOf<'servers'>['servers'] = [];
  /** The cluster name and leader that the server reports. By default, it has no name and leads. */
  route: ResponseOf<'route'> | undefined;
  /**
   * The number of `data` events on the server's sockets, which approximates the number of packets
   * received.
   */
  packets = 0;
  readonly #mishaps = new Map<string, Mishap>();
  readonly #sockets = new Set<Socket>();

  /** Starts a server on a free port, and stops it when the test ends. */
  static async for(t: Test): Promise<ScriptedServer> {
    const server = new ScriptedServer();
    const listener = createServer((socket) => server.#serve(socket));
    await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve));
    server.port = (listener.address() as AddressInfo).port;
    server.address = `127.0.0.1:${server.port}`;
    t.teardown(() => {
      server.disconnect();
      listener.close();
    });
    return server;
  }

  /** Closes all current connections, but keeps accepting new ones. */
  disconnect(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#sockets.clear();
  }

  /** Makes the next request with this SQL fail. */
  fail(sql: string, mishap: Mishap): void {
    this.#mishaps.set(sql, mishap);
  }

  #serve(socket: Socket): void {
    const framer = new Framer(1 << 20);
    const statements: string[] = [];
    let greeted = false;
    this.#sockets.add(socket);
    socket.on('error', () => {});
    socket.on('data', (bytes) => {
      this.packets++;
      framer.push(bytes);
      greeted ||= framer.handshake() !== undefined;
      for (let frame = greeted ? framer.next() : undefined; frame; frame = framer.next()) {
        const request = decodeRequest(frame);
        if (request.kind === 'unrecognized') throw new Error('not a request');
        this.#respond(socket, request, statements);
      }
    });
  }

  #respond(socket: Socket, request: Request, statements: string[]): void {
    const sql = sqlOf(request, statements);
    const mishap = sql === undefined ? undefined : this.#mishaps.get(sql);
    if (sql !== undefined) {
      this.asked.push(sql);
      this.#mishaps.delete(sql);
    }
    if (mishap === 'closed') socket.destroy();
    else if (typeof mishap === 'number') {
      send(socket, { kind: 'failure', code: mishap, message: `failure ${mishap}` });
    } else if (mishap === undefined) send(socket, this.#responseTo(request, statements));
    else {
      send(socket, oneRow(false));
      socket.end();
    }
  }

  #responseTo(request: Request, statements: string[]): Response {
    const { address } = this;
    switch (request.kind) {
      case 'leader':
        return this.route ?? { kind: 'server', id: 1n, address };
      case 'cluster':
        return { kind: 'servers', servers: [{ id: 1n, address, role: 'voter' }, ...this.others] };
      case 'open':
        return { kind: 'database', database: 0, described: 0 };
      case 'prepare':
        statements.push(Buffer.from(request.sql).toString());
        return {
          kind: 'statement',
          database: 0,
          statement: statements.length - 1,
          parameterCount: 0,
        };
      case 'exec':
      case 'execSql':
        return { kind: 'result', lastInsertId: 1n, rowsAffected: 1n };
      case 'query':
      case 'querySql':
        return oneRow(true);
      case 'script':
        return { kind: 'failure', code: 1, message: 'unrecognized schema version' };
      default:
        return { kind: 'empty', unused: 0n };
    }
  }
}

function sqlOf(request: Request, statements: readonly string[]): string | undefined {
  switch (request.kind) {
    case 'prepare':
      return `prepare: ${Buffer.from(request.sql).toString()}`;
    case 'execSql':
    case 'querySql':
      return Buffer.from(request.sql).toString();
    case 'exec':
    case 'query':
      return statements[request.statement];
    default:
      return undefined;
  }
}

function oneRow(done: boolean): Response {
  return {
    kind: 'rows',
    batch: { columns: ['n'], rows: [[{ type: 'integer', value: 1n }]], done },
  };
}

function send(socket: Socket, response: Response): void {
  const to = new Writer();
  responses.write(to, response);
  socket.write(to.takeBytes());
}
