import { CompiledQuery, type Driver, type TransactionSettings } from 'kysely';
import { quotedName } from '../../../src/base/sql-names.ts';
import { control, DqliteConnection } from './connection.ts';
import type { DqliteDatabase } from './database.ts';

/** A Kysely driver that runs queries through the dqlited client. */
export class DqliteDriver implements Driver {
  readonly #open: () => Promise<DqliteDatabase>;
  #database: DqliteDatabase | undefined;

  constructor(open: () => Promise<DqliteDatabase>) {
    this.#open = open;
  }

  async init(): Promise<void> {
    this.#database = await this.#open();
  }

  async acquireConnection(): Promise<DqliteConnection> {
    if (this.#database === undefined) throw new Error('Kysely has not started the driver');
    return new DqliteConnection(this.#database);
  }

  async beginTransaction(
    connection: DqliteConnection,
    { accessMode }: TransactionSettings,
  ): Promise<void> {
    await connection.executeQuery(
      accessMode === 'read only' ? control.beginReading : control.begin,
    );
  }

  async commitTransaction(connection: DqliteConnection): Promise<void> {
    await connection.executeQuery(control.commit);
  }

  async rollbackTransaction(connection: DqliteConnection): Promise<void> {
    await connection.executeQuery(control.rollback);
  }

  async savepoint(connection: DqliteConnection, name: string): Promise<void> {
    await connection.executeQuery(CompiledQuery.raw(`savepoint ${quotedName(name)}`));
  }

  async rollbackToSavepoint(connection: DqliteConnection, name: string): Promise<void> {
    await connection.executeQuery(CompiledQuery.raw(`rollback to ${quotedName(name)}`));
  }

  async releaseSavepoint(connection: DqliteConnection, name: string): Promise<void> {
    await connection.executeQuery(CompiledQuery.raw(`release ${quotedName(name)}`));
  }

  async releaseConnection(connection: DqliteConnection): Promise<void> {
    connection.release();
  }

  async destroy(): Promise<void> {
    this.#database?.close();
  }
}
