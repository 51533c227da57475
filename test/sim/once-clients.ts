import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { ClientError, Database, sql } from '../../packages/client/src/index.ts';
import { type Endpoint, parseAddress } from '../../src/base/address.ts';
import type { ServerId } from '../../src/base/ids.ts';
import type { Random } from '../../src/base/random.ts';
import { GatewayLink } from './gateway-link.ts';
import type { Host } from './host.ts';
import { type ClientOptions, calmThinkMs } from './register-clients.ts';
import type { Clients } from './service.ts';
import type { SqlService } from './sql-service.ts';
import { Violation } from './violation.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** The maximum delay between a client and a server. */
const MAX_DELAY_MS = 2;
/** How late a request may arrive after its client has abandoned the connection. */
const MAX_LATE_MS = 60;
/** How long a server's kernel takes to reset the connections of a process that has exited. */
const RESET_MS = 20;
/** The percentage of requests that lose their connection while faults are being injected. */
const BROKEN_PERCENT = 5;

/** Errors that guarantee that nothing was executed. */
const certain: readonly string[] = ['busy', 'notLeader', 'noLeader', 'refused'];

/**
 * Runs the real client library with `exactlyOnce` in the simulator. Every write has a unique
 * number. Each successful write must appear in the table exactly once, no other write may appear,
 * and no write may end with an unknown outcome.
 */
export class OnceClients implements Clients {
  readonly #clock: VirtualClock;
  readonly #random: Random;
  readonly #options: ClientOptions;
  readonly #hosts: readonly Host<SqlService>[];
  readonly #written = new Set<number>();
  readonly #refused = new Set<number>();
  /** The number of writes that a later read has seen. */
  #confirmed = 0;
  #lastNumber = 0;
  #reads = 0;
  #calm = false;

  constructor(
    clock: VirtualClock,
    random: Random,
    options: ClientOptions,
    hosts: readonly Host<SqlService>[],
  ) {
    this.#clock = clock;
    this.#random = random;
    this.#options = options;
    this.#hosts = hosts;
  }

  get acknowledged(): number {
    return this.#confirmed;
  }

  get reads(): number {
    return this.#reads;
  }

  start(): void {
    for (let client = 0; client < this.#options.clients; client++) void this.#live();
  }

  /**
   * Does nothing. Extra reads on a deposed leader serve to expose server bugs, whereas these
   * clients look for bugs in the client library.
   */
  probe(_id: ServerId): void {}

  /** Does nothing, because the library chooses the server for each write. */
  writeTo(_id: ServerId): void {}

  calm(): void {
    this.#calm = true;
  }

  check(): string | undefined {
    return undefined;
  }

  async #live(): Promise<void> {
    const database = new Database({
      servers: this.#hosts.map(({ address }) => address),
      database: 'main.db',
      timeoutMs: Number.POSITIVE_INFINITY,
      exactlyOnce: true,
      inProcess: (endpoint) => this.#dial(endpoint),
    });
    await this.#certainly(() => database.exec('CREATE TABLE IF NOT EXISTS writes (number)'));
    for (;;) {
      await this.#think();
      if (this.#random.int(0, this.#calm ? 1 : 3) === 0) await this.#read(database);
      else await this.#write(database, ++this.#lastNumber);
    }
  }

  async #write(database: Database, number: number): Promise<void> {
    const insert = sql`INSERT INTO writes VALUES (${number})`;
    const ways = [
      () => database.exec(insert),
      () => database.run(sql`${insert} RETURNING number`),
      () => database.batch([insert]),
      () => database.transaction((tx) => tx.exec(insert)),
    ];
    const isDone = await this.#certainly(
      ways[this.#random.int(0, ways.length - 1)] as () => Promise<unknown>,
    );
    (isDone ? this.#written : this.#refused).add(number);
  }

  /**
   * Runs `work`. Returns false if it definitely had no effect, and throws if its outcome is
   * unknown.
   */
  async #certainly(work: () => Promise<unknown>): Promise<boolean> {
    try {
      await work();
      return true;
    } catch (error) {
      if (error instanceof ClientError && certain.includes(error.code)) return false;
      throw new Violation(`a write is in doubt: ${String(error)}`);
    }
  }

  async #read(database: Database): Promise<void> {
    const expected = [...this.#written];
    const refused = new Set(this.#refused);
    const numbers: number[] = [];
    const isRead = await this.#certainly(async () => {
      for await (const [number] of database.query('SELECT number FROM writes').values()) {
        numbers.push(Number(number));
      }
    });
    if (!isRead) return;
    this.#reads++;
    this.#confirmed = Math.max(this.#confirmed, expected.length);
    const found = new Set(numbers);
    if (found.size < numbers.length) throw new Violation(`a write was executed twice: ${numbers}`);
    const missing = expected.find((number) => !found.has(number));
    if (missing !== undefined) throw new Violation(`write ${missing} is lost: ${numbers}`);
    const wrong = numbers.find((number) => refused.has(number));
    if (wrong !== undefined) throw new Violation(`write ${wrong} was refused, and is there`);
  }

  #think(): Promise<void> {
    const { clients, maxThinkMs } = this.#options;
    const ms = this.#random.int(0, this.#calm ? calmThinkMs(clients) : maxThinkMs);
    return new Promise((resolve) => void this.#clock.after(ms, resolve));
  }

  #dial(endpoint: Endpoint): Socket {
    const host = this.#hosts.find(({ address }) => {
      const own = parseAddress(address);
      return own !== undefined && JSON.stringify(own) === JSON.stringify(endpoint);
    });
    const brokenPercent = () => (this.#calm ? 0 : (this.#options.brokenPercent ?? BROKEN_PERCENT));
    // The cast is safe because the client uses the socket only as a stream.
    return new SimulatedSocket(this.#clock, this.#random, host, brokenPercent) as Duplex as Socket;
  }
}

/** A connection from the client library to a simulated server's gateway. */
class SimulatedSocket extends Duplex {
  readonly #clock: VirtualClock;
  readonly #random: Random;
  #link: GatewayLink | undefined;
  readonly #brokenPercent: () => number;

  constructor(
    clock: VirtualClock,
    random: Random,
    host: Host<SqlService> | undefined,
    brokenPercent: () => number,
  ) {
    super();
    this.#clock = clock;
    this.#random = random;
    this.#brokenPercent = brokenPercent;
    if (host?.life === undefined) {
      this.#break('ECONNREFUSED');
      return;
    }
    const received = (bytes: Buffer): void => void (this.destroyed || this.push(bytes));
    const ended = (): void => void this.destroy();
    const maxDelayMs = MAX_DELAY_MS;
    this.#link = new GatewayLink(
      { clock, random, host, maxDelayMs, received, ended },
      Buffer.alloc(0),
    );
    clock.after(1, () => this.emit('connect'));
    this.#watch(this.#link);
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    if (this.#random.int(0, 99) < this.#brokenPercent()) this.#breakDuring(chunk);
    else this.#link?.send(chunk);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#link?.hangUp();
    done(error);
  }

  /**
   * Breaks the connection during a request, which is either lost or arrives after the client has
   * given up on it.
   */
  #breakDuring(chunk: Buffer): void {
    const link = this.#link;
    this.#link = undefined;
    const arrives = this.#random.int(0, 1) === 0;
    this.#clock.after(this.#random.int(0, MAX_LATE_MS), () => {
      if (arrives) link?.send(chunk);
      link?.hangUp();
    });
    this.#break('ECONNRESET');
  }

  #break(code: string): void {
    this.destroy(Object.assign(new Error(code), { code }));
  }

  #watch(link: GatewayLink): void {
    this.#clock.after(RESET_MS, () => {
      if (this.destroyed) return;
      if (link.isDead) this.#break('ECONNRESET');
      else this.#watch(link);
    });
  }
}
