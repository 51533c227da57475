import { setTimeout as pause } from 'node:timers/promises';
import { SqlConnection } from '../../support/sql-connection.ts';

const pauseMs = 5;

/**
 * Increments and reads one counter on every server at once. Each client stays with its server, so a
 * new leader gets a write as soon as it is elected, while the old one is still being read.
 */
export class Counter {
  /** The results that contradict one that was returned before their request was sent. */
  readonly violations = [];
  /** The highest value that any client has seen. */
  highest = 0;
  reads = 0;
  /** The port of the server that acknowledged the highest increment. */
  leaderPort;
  #highestWritten = 0;
  #isStopped = false;
  readonly #work;

  constructor(ports) {
    this.#work = ports.flatMap((port) => [
      this.#repeat(port, (connection) => this.#increment(connection, port)),
      this.#repeat(port, (connection) => this.#read(connection, port)),
    ]);
  }

  async stop() {
    this.#isStopped = true;
    await Promise.all(this.#work);
  }

  async #increment(connection, port) {
    const min = this.highest + 1;
    const { lastInsertId } = await connection.exec('INSERT INTO counter DEFAULT VALUES');
    this.#check(`an increment on port ${port}`, Number(lastInsertId), min);
    if (lastInsertId <= this.#highestWritten) return;
    this.#highestWritten = Number(lastInsertId);
    this.leaderPort = port;
  }

  async #read(connection, port) {
    const min = this.highest;
    const [[value]] = await connection.query('SELECT ifnull(max(id), 0) FROM counter');
    this.#check(`a read on port ${port}`, Number(value), min);
    this.reads++;
  }

  #check(request, value, min) {
    if (value < min) this.violations.push(`${request} returned ${value}, less than ${min}`);
    this.highest = Math.max(this.highest, value);
  }

  async #repeat(port, request) {
    let connection: SqlConnection | undefined;
    while (!this.#isStopped) {
      try {
        connection ??= await SqlConnection.open(port, 'counter');
        await request(connection);
      } catch {
        connection?.close();
        connection = undefined;
        await pause(4 * pauseMs);
      }
      await pause(pauseMs);
    }
    connection?.close();
  }
}
