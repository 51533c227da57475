import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { directoryUntilExit } from '../../../test/support/daemon.ts';
import { type ShopSize, shopFile, shopSize } from '../shop/database.ts';

/** The sizes and the files that all builds share. Each file is created when it is first needed. */
export class Inputs {
  readonly shopSize: ShopSize;
  readonly #scale: number;
  readonly #directory = directoryUntilExit();

  constructor(scale: number) {
    this.#scale = scale;
    this.shopSize = shopSize(this.scaled(100_000), 0);
  }

  /** Multiplies a size by `--scale`. */
  scaled(size: number): number {
    return Math.ceil(size * this.#scale);
  }

  /** Returns the shop database as an SQLite file. */
  shop(): string {
    return shopFile(this.#directory, this.shopSize);
  }

  /** Returns a dump of the orders, without the indexes, whose cost would hide that of the INSERTs. */
  dump(): string {
    const drops = ['by_ref', 'by_customer', 'by_time'].map((name) => `DROP INDEX ${name}`);
    return this.#exported('orders.sql', drops, '.dump orders');
  }

  csv(): string {
    return this.#exported('orders.csv', ['.mode csv', '.headers on'], 'SELECT * FROM orders');
  }

  #exported(name: string, setup: readonly string[], command: string): string {
    const file = join(this.#directory, name);
    if (existsSync(file)) return file;
    const commands = [`.restore '${this.shop()}'`, ...setup, `.once '${file}'`, command];
    execFileSync('sqlite3', [':memory:', ...commands]);
    return file;
  }
}
