import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { condaPrograms } from '../interop/tools.ts';
import { noNativeSqlite } from '../judge/native.ts';
import type { FrontEnd } from './front-ends.ts';
import type { Program } from './program.ts';
import { type Result, resultOf } from './result.ts';

/** The clauses of the rule of `foreign-keys auto`, by the names under which the model omits them. */
export const clauses = {
  refusals: 'a drop outside a transaction spares other tables',
  losses: 'so does a transaction, except that of a dqlite driver',
  consent: 'PRAGMA foreign_keys counts inside a transaction',
  refills: 'a child table that is restored in full has lost nothing',
  keeps: 'the drop of a copied table keeps the child rows',
  reads: 'a copy reads the table',
  fills: 'a copy fills a table',
  created: 'the transaction has created the table that it fills',
  renames: 'an older table is a copy too, if it is renamed into place',
  restores: 'the actions apply if the transaction restores the child rows',
  'reads child': 'to restore rows, it reads the child table before the drop',
  saves: 'a statement that writes the child table does not save its rows',
  cascades: 'only the rows of a cascading key are restored',
  inserts: 'to restore rows, it inserts into the child table after the drop',
  'rebuilt child': 'a child table that has been rebuilt has not been read',
  commit: 'at COMMIT, the actions apply to rows whose parent has not come back',
  savepoints: 'ROLLBACK TO undoes a copy or a drop',
  prefixes: 'the copies of Drizzle and Alembic turn foreign keys off',
};

/** The system's SQLite may be too old: see reference.py. */
export const recentSqlite = condaPrograms('sqlite=3.53.4');
/** The reason to skip the comparisons with the reference, or false if they can run. */
export const noReference = noNativeSqlite || (recentSqlite.missing ?? false);

/** Runs programs on native SQLite, in a child process. See reference.py. */
export class Reference {
  readonly #child = spawn(
    'python3',
    ['-X', 'faulthandler', join(import.meta.dirname, 'reference.py')],
    {
      // biome-ignore lint/style/noProcessEnv: Python needs the environment of the test
      env: { ...process.env, LD_LIBRARY_PATH: join(recentSqlite.command, '../lib') },
      stdio: ['pipe', 'pipe', 'inherit'],
    },
  );
  readonly #waiting = [];

  constructor() {
    createInterface(this.#child.stdout).on('line', (line) =>
      this.#waiting.shift().resolve(JSON.parse(line)),
    );
    this.#child.on('close', () => {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error('reference.py has ended'));
    });
  }

  /**
   * Returns what a front end must show, and whether the rule covers the program. Returns undefined if
   * the setup fails, as it may after shrinking.
   */
  async run(
    { scripts, setup }: Program,
    frontEnd: FrontEnd,
    mode: string,
    without: string | null = null,
  ): Promise<{ result: Result; isCovered: boolean; mayMiscount: boolean } | undefined> {
    const { isDriver = false, isSession, stopsAtError, wrap = (script) => script } = frontEnd;
    const wrapped = scripts.map(wrap);
    const request = {
      setup,
      scripts: wrapped,
      mode,
      without,
      is_driver: isDriver,
      is_session: isSession,
      stops_at_error: stopsAtError,
    };
    this.#child.stdin.write(`${JSON.stringify(request)}\n`);
    const answer = await new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
    if (answer.badSetup !== undefined) return undefined;
    const { isCovered, mayMiscount } = answer;
    return { result: resultOf(wrapped, stopsAtError, answer), isCovered, mayMiscount };
  }

  close(): void {
    this.#child.stdin.end();
  }
}
