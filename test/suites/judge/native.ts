import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Value } from './statements.ts';

/**
 * The reason to skip the comparisons with native SQLite on this machine, or false if they can run.
 */
export const noNativeSqlite =
  spawnSync('python3', ['-c', 'import sqlite3']).status === 0 ? false : 'no python3 with sqlite3';

/** The result of a statement in native SQLite. */
export interface NativeResponse {
  readonly error?: string;
  readonly rows: Value[][];
  readonly changes: number;
  readonly lastId: number;
  readonly inTransaction: boolean;
}

/**
 * A child process that runs native.py, which holds several *worlds*: independent copies of a
 * database together with its sessions.
 */
export class NativeSqlite {
  readonly #child;
  readonly #waiting: Waiter[] = [];
  #worlds = 0;

  /** @param directory the directory in which the database files are stored */
  constructor(directory: string) {
    const script = join(import.meta.dirname, 'native.py');
    this.#child = spawn('python3', [script, directory], { stdio: ['pipe', 'pipe', 'inherit'] });
    createInterface(this.#child.stdout).on('line', (line) =>
      this.#waiting.shift()?.resolve(JSON.parse(line)),
    );
    this.#child.on('close', () => {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error('native.py has ended'));
    });
  }

  /** Creates an empty database in the child process, or a copy of `original`. */
  async create(original?: number): Promise<number> {
    const world = this.#worlds++;
    await this.#ask({ action: 'create', world, original });
    return world;
  }

  /**
   * Creates a database with only the committed content of `original`, which is faster than a full
   * copy.
   */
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

  #ask(request: object): Promise<NativeResponse> {
    this.#child.stdin.write(`${JSON.stringify(request)}\n`);
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }
}

interface Waiter {
  readonly resolve: (response: NativeResponse) => void;
  readonly reject: (error: Error) => void;
}
