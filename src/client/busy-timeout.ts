import type { Deadline } from '../wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { Effects } from './effects.ts';
import { notExecuted } from './retry.ts';

/**
 * Applies a `PRAGMA busy_timeout` that was run on a `Database` to all of its connections. Setup
 * code runs the pragma once, and cannot choose the connections of later calls.
 */
export class BusyTimeout {
  #sql: string | undefined;
  readonly #applied = new WeakMap<DatabaseConnection, string>();

  /** Call this with statements that have succeeded. */
  ran(statements: readonly Effects[]): void {
    for (const { setting } of statements) {
      if (setting?.name === 'busy_timeout') this.#sql = setting.sql;
    }
  }

  isMissingOn(connection: DatabaseConnection): boolean {
    return this.#sql !== undefined && this.#applied.get(connection) !== this.#sql;
  }

  /** @throws ClientError after closing the connection */
  async applyTo(connection: DatabaseConnection, deadline: Deadline | undefined): Promise<void> {
    const sql = this.#sql;
    if (sql === undefined) return;
    try {
      for await (const _rows of connection.query(sql, [], deadline));
    } catch (error) {
      connection.close();
      throw notExecuted(error);
    }
    this.#applied.set(connection, sql);
  }
}
