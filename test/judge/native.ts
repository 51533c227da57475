import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Value } from './statements.ts';

/** Why this machine has no judge; false when it has one. */
export const noNativeSqlite =
  spawnSync('python3', ['-c', 'import sqlite3']).status === 0 ? false : 'no python3 with sqlite3';

/** What native SQLite has done with a statement. */
export interface NativeAnswer {
  readonly error?: string;
  readonly rows: Value[][];
  readonly changes: number;
  readonly lastId: number;
  readonly inTransaction: boolean;
}

/** The process of native.py, which explains worlds. */
export class NativeSqlite {
  readonly #child;
  readonly #waiting: Waiter[] = [];
  #worlds = 0;

  /** @param folder for the database files */
  constructor(folder: string) {
    const script = join(import.meta.dirname, 'native.py');
    this.#child = spawn('python3', [script, folder], { stdio: ['pipe', 'pipe', 'inherit'] });
    createInterface(this.#child.stdout).on('line', (line) =>
      this.#waiting.shift()?.resolve(JSON.parse(line)),
    );
    this.#child.on('close', () => {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error('native.py has ended'));
    });
  }

  /** Makes an empty world, or a copy of `original`. */
  async create(original?: number): Promise<number> {
    const world = this.#worlds++;
    await this.#ask({ action: 'create', world, original });
    return world;
  }

  /** Makes a world with the committed content of `original`. That is quicker than a copy. */
  async fork(original: number): Promise<number> {
    const world = this.#worlds++;
    await this.#ask({ action: 'fork', world, original });
    return world;
  }

  run(world: number, session: string, sql: string, args: readonly Value[] = []) {
    return this.#ask({ action: 'run', world, session, sql, args });
  }

  async endSession(world: number, session: string): Promise<void> {
    await this.#ask({ action: 'run', world, session });
  }

  async remove(world: number): Promise<void> {
    await this.#ask({ action: 'remove', world });
  }

  close(): void {
    this.#child.stdin.end();
  }

  #ask(request: object): Promise<NativeAnswer> {
    this.#child.stdin.write(`${JSON.stringify(request)}\n`);
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }
}

interface Waiter {
  readonly resolve: (answer: NativeAnswer) => void;
  readonly reject: (error: Error) => void;
}
