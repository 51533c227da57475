import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Test } from 'tap';
import { pythonProgram, shippedNode, type Tool } from '../suites/interop/tools.ts';
import { program, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';
import { until } from '../support/until.ts';

const pythonShell = join(import.meta.dirname, 'shell.py');

/** Returns the command of a tool without which a test cannot run. */
export function required(tool: Tool): string {
  if (tool.missing !== undefined) throw new Error(tool.missing);
  return tool.command;
}

/** Three drivers, each with a different version of SQLite. */
export const drivers = {
  libsqlite3: () => ['python3', pythonShell, 'sqlite3'],
  APSW: () => [required(pythonProgram('apsw')), pythonShell, 'apsw'],
  'node:sqlite': () => [required(shippedNode()), join(import.meta.dirname, 'shell.mjs')],
};

export interface ApplicationOptions {
  readonly database?: string;
  readonly driver?: () => string[];
  /** Extra flags for `dqlited run`. */
  readonly flags?: readonly string[];
}

/** A program under `dqlited run` that executes the test's SQL on one connection to a mapped file. */
export class Application {
  /** The `dqlited run` process. */
  readonly runner: ChildProcessWithoutNullStreams;
  /** The id of the program's own process. */
  processId = 0;
  stderr = '';
  readonly #lines: AsyncIterator<string>;

  private constructor(runner: ChildProcessWithoutNullStreams) {
    this.runner = runner;
    this.#lines = createInterface({ input: runner.stdout })[Symbol.asyncIterator]();
    runner.stdin.on('error', () => {});
    runner.stderr.on('data', (text) => {
      this.stderr += text;
    });
  }

  static async start(t: Test, servers: readonly string[], options: ApplicationOptions = {}) {
    const application = await Application.launch(t, servers, options);
    await application.untilStarted();
    return application;
  }

  /** Like `start`, but does not wait for the program. */
  static async launch(t: Test, servers: readonly string[], options: ApplicationOptions = {}) {
    const { database = 'app', driver = drivers.libsqlite3, flags = [] } = options;
    const args = ['run', '--servers', servers.join(), '--map', `app.db=${database}`, ...flags];
    const cwd = await temporaryDirectory(t);
    const runner = spawn(...outside(program, [...args, '--', ...driver(), 'app.db']), { cwd });
    t.teardown(() => void runner.kill());
    return new Application(runner);
  }

  /** Waits for the next start of the program. */
  async untilStarted(): Promise<void> {
    this.processId = await this.#reply();
  }

  /** Runs statements in order, and returns the rows of the last. An error has SQLite's `code`. */
  async run(...statements: string[]): Promise<unknown[][]> {
    let rows: unknown[][] = [];
    for (const sql of statements) {
      this.runner.stdin.write(`${JSON.stringify(sql)}\n`);
      const reply = await this.#reply();
      if (reply.rows === undefined) throw Object.assign(new Error(), reply, { sql });
      rows = reply.rows;
    }
    return rows;
  }

  /** Returns the first value that a query returns. */
  async value(sql: string): Promise<unknown> {
    return (await this.run(sql))[0]?.[0];
  }

  /** Rolls back, unless SQLite has already done so after an error. */
  async rollBack(): Promise<void> {
    await this.run('ROLLBACK').catch((error) => {
      if (!/no transaction is active/.test(error.message)) throw error;
    });
  }

  untilWarning(wanted: RegExp): Promise<void> {
    return until(
      () => wanted.test(this.stderr),
      () => `${wanted} in ${this.stderr}`,
    );
  }

  async #reply() {
    const { done, value } = await this.#lines.next();
    if (done) throw new Error(`the program has exited: ${this.stderr}`);
    return JSON.parse(value);
  }
}
