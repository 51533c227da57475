import type { ServerId } from '../../../src/base/ids.ts';
import type { Random } from '../../../src/base/random.ts';
import { ClientError, Database, sql } from '../../../src/client/index.ts';
import { isInDoubt } from '../../../src/client/outcomes.ts';
import type { Host } from './host.ts';
import { type ClientOptions, calmThinkMs } from './register-clients.ts';
import type { Clients } from './service.ts';
import { dialIn } from './simulated-socket.ts';
import type { SqlService } from './sql-service.ts';
import { Violation } from './violation.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** The percentage of requests that lose their connection while faults are being injected. */
const brokenPercent = 5;

/** Errors that guarantee that nothing was executed. */
const certain: readonly string[] = ['busy', 'notLeader', 'noLeader', 'refused'];

/**
 * Runs the real client library with `exactlyOnce` in the simulator. Every write has a unique
 * number. Each successful write must appear in the table exactly once, no other write may appear,
 * and no write may end with an unknown outcome, unless the table of outcomes was dropped since its
 * client's last one.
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
  /** Counts the drops of the table of outcomes that have begun, and those that have ended. */
  readonly #removals = { begun: 0, ended: 0 };
  /** How many of those drops had ended before each client's last successful write. */
  readonly #survived = new Map<Database, number>();
  #calm = false;
  #onLostCommit: (() => void) | undefined;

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
    const { removalPercent } = this.#options;
    if (removalPercent !== undefined) this.#removeInDoubts(removalPercent);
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
    const database = this.#connect(true, () =>
      this.#calm ? 0 : (this.#options.brokenPercent ?? brokenPercent),
    );
    const create = () => database.exec('CREATE TABLE IF NOT EXISTS writes (number)');
    while (!(await this.#certainly(create, database)));
    for (;;) {
      await this.#think();
      if (this.#random.int(0, this.#calm ? 1 : 3) === 0) await this.#read(database);
      else await this.#write(database, ++this.#lastNumber);
    }
  }

  #connect(exactlyOnce: boolean, brokenPercent: () => number): Database {
    return new Database({
      servers: this.#hosts.map(({ address }) => address),
      database: 'main.db',
      timeoutMs: Number.POSITIVE_INFINITY,
      exactlyOnce,
      inProcess: dialIn(this.#clock, this.#random, this.#hosts, brokenPercent, (request) => {
        if (request.includes('COMMIT')) this.#onLostCommit?.();
      }),
    });
  }

  /** Drops the table now and then, as soon as a COMMIT has lost its connection. */
  #removeInDoubts(percent: number): void {
    const remover = this.#connect(false, () => 0);
    this.#onLostCommit = () => {
      if (this.#random.int(0, 99) >= percent) return;
      this.#removals.begun++;
      void remover
        .exec('DROP TABLE IF EXISTS dqlited_outcomes')
        .catch(() => {})
        .then(() => this.#removals.ended++);
    };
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
      database,
    );
    if (isDone !== undefined) (isDone ? this.#written : this.#refused).add(number);
  }

  /**
   * Runs `work`. Returns false if it definitely had no effect, and undefined if a drop of the table
   * explains why its outcome is unknown.
   */
  async #certainly(work: () => Promise<unknown>, writer?: Database): Promise<boolean | undefined> {
    const { ended } = this.#removals;
    try {
      await work();
      if (writer !== undefined) this.#survived.set(writer, ended);
      return true;
    } catch (error) {
      if (error instanceof ClientError && certain.includes(error.code)) return false;
      const survived = (writer && this.#survived.get(writer)) ?? 0;
      if (isInDoubt(error) && this.#removals.begun > survived) return undefined;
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
}
