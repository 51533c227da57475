import { fstatSync } from 'node:fs';
import type { Command } from 'commander';
import { Option } from 'commander';
import { Failure, UsageError } from '../../base/errors.ts';
import { atFirstToken } from '../../base/sql-statements.ts';
import { type RowFormat, rowFormats } from '../../formats/row-printers.ts';
import { system } from '../../runtime/native/system.ts';
import { holdCode } from '../../runtime/process/compiled-code.ts';
import { choice } from '../../settings/setting-kinds.ts';
import { ClientError } from '../../wire/client-error.ts';
import { signalOf } from '../../wire/deadline.ts';
import { ProgressBar } from '../output/progress.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { parserOf, type ServersOptions, withServers } from '../shared-options.ts';
import type { RunScript } from '../sql/script-rehearsal.ts';
import { isShellCommand, runShellCommand, shellScript } from '../sql/shell-commands.ts';
import { ShellOutput } from '../sql/shell-output.ts';
import { ShellSession } from '../sql/shell-session.ts';
import { WriteCounts } from '../sql/write-counts.ts';
import { SqlRunner } from '../sql-runner.ts';

interface SqlOptions extends ServersOptions {
  readonly format: RowFormat;
  readonly each?: boolean;
  readonly rehearse?: boolean;
}

const timeoutMs = 60_000;
/**
 * How long to wait for a leader before telling the user. An ordinary failover finishes within this
 * time.
 */
const noticeAfterMs = 3000;

/**
 * Adds `dqlited sql DB [STATEMENT]`, which runs statements from the arguments or from stdin, or
 * starts the interactive shell.
 */
export function addSqlCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('sql')
    .description('run SQL statements, a script from stdin, or an interactive shell')
    .argument('<database>', 'name of the database; the first write creates it')
    .argument(
      '[statement...]',
      'SQL or dot commands such as .tables, each in quotes (default: read them from stdin)',
    )
    .option(
      '--each',
      'run on all databases that match the name, in which * is any text, and add the column "database"',
    )
    .option(
      '--rehearse',
      'run on a temporary copy, and report the rows that would change and the data that would be lost',
    )
    .addOption(
      new Option('--format <FORMAT>', 'the output format')
        .choices(rowFormats)
        .argParser(parserOf(choice(rowFormats)))
        .default('table'),
    )
    .addHelpText(
      'after',
      `
Examples:
  dqlited sql app "CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)"
  dqlited sql app "SELECT * FROM notes" --format json
  dqlited sql --each 'tenant-*' "SELECT count(*) FROM notes"
  dqlited sql app --rehearse < repair.sql
  dqlited sql app .tables
  dqlited sql app .dump > app.sql
  dqlited sql -s 10.0.0.1:9001,10.0.0.2:9001 app < schema.sql
  dqlited sql app`,
    );
  withServers(command, timeoutMs).action(
    async (database: string, words: readonly string[], given: SqlOptions) => {
      checkWords(database, words);
      const role = { administers: 'adHoc' } as const;
      const options = {
        ...given,
        dial: Object.assign(given.dial.bind(undefined), given.dial, role),
      };
      // A shell may outlast an upgrade, and some dot commands are loaded on demand.
      holdCode();
      const isShell = words.length === 0 && terminal.in.isTTY === true;
      if (isShell && (options.each || options.rehearse)) {
        const flag = options.each ? '--each' : '--rehearse';
        throw new UsageError(`${flag} has no shell: give the SQL as an argument, or on stdin`);
      }
      if (options.each) {
        const scripts = words.length === 0 ? [terminal.in] : words.map((word) => [exactly(word)]);
        const { runOnEach } = await import('../sql/each.ts');
        return runOnEach(database, scripts, options, terminal);
      }
      const run: RunScript = async (runner, onRan) => {
        const output = new ShellOutput(terminal, options.format);
        const session = new ShellSession(runner, output, options, terminal);
        if (onRan || terminal.out.isTTY) session.writeCounts = new WriteCounts(terminal);
        session.onRan = onRan;
        try {
          await connect(runner, options, terminal);
          if (isShell) await (await import('../sql/shell.ts')).runShell(session, database);
          else await runScripts(session, words);
        } finally {
          await output.sendTo(undefined);
        }
      };
      let runner: SqlRunner | undefined;
      const newSession = (): SqlRunner => {
        runner?.close();
        runner = new SqlRunner(options.servers, database, options.dial);
        return runner;
      };
      try {
        if (!options.rehearse) return await run(newSession());
        const { rehearseScript, reportRehearsals } = await import('../sql/script-rehearsal.ts');
        const rehearsal = await rehearseScript(database, newSession, options.timeout, run);
        reportRehearsals(terminal, [rehearsal], false);
      } finally {
        runner?.close();
      }
    },
  );
}

/**
 * Runs the SQL in the arguments, or else from stdin.
 * @throws Failure if the script leaves writes uncommitted
 */
async function runScripts(session: ShellSession, words: readonly string[]): Promise<void> {
  const { runner, terminal } = session;
  if (words.length === 0) await runInput(session);
  else if (!areScripts(words)) await runShellCommand(words, session);
  else {
    for (const script of words.map(exactly)) {
      if (!session.hasQuit) await shellScript(session).read([script]);
    }
  }
  if (!runner.inTransaction) return;
  const isLoss = runner.hasUncommittedWrites;
  await runner.rollBack();
  if (isLoss) throw new Failure(missingCommit);
  say(terminal, missingCommit);
}

const missingCommit = 'the open transaction is rolled back: COMMIT is missing';

/**
 * Returns an argument as it was typed. Node.js replaces invalid UTF-8 in arguments with U+FFFD.
 * @throws UsageError if the original bytes are unavailable
 */
function exactly(argument: string): string | Buffer {
  if (!argument.includes('\ufffd')) return argument;
  const all = system.rawArguments();
  const matches = new Set(all.filter((one) => String(Buffer.from(one, 'latin1')) === argument));
  const [original] = matches;
  if (original !== undefined && matches.size === 1) return Buffer.from(original, 'latin1');
  throw new UsageError(
    'the argument may have lost bytes that are not UTF-8: pass the script on stdin instead',
  );
}

/**
 * Returns true if each argument can be run on its own, as SQL or as a complete dot command. If not,
 * the arguments are either the words of a single dot command or a usage error.
 */
function areScripts(words: readonly string[]): boolean {
  // Without a quoted statement beside it, a keyword may be unquoted SQL or a dot command's argument.
  const rest = words.some(isStatement)
    ? words.filter((word) => !oneWordStatement.test(word))
    : words;
  return words.length === 1 || rest.every((word) => isStatement(word) || isShellCommand(word));
}

const oneWordStatement = /^(BEGIN|COMMIT|END|ROLLBACK|VACUUM|ANALYZE|REINDEX)$/i;

const firstWords = new Set(
  `SELECT WITH VALUES PRAGMA EXPLAIN INSERT UPDATE DELETE REPLACE CREATE DROP ALTER BEGIN COMMIT END ROLLBACK SAVEPOINT RELEASE
  VACUUM ANALYZE REINDEX ATTACH DETACH`.split(/\s+/),
);

/**
 * Returns true if `text` is a keyword followed by more SQL, and thus looks like a statement rather
 * than a name.
 */
function isStatement(text: string): boolean {
  const lexer = atFirstToken(text);
  if (!firstWords.has(lexer.keyword()) || !lexer.nextOfAnyKind()) return false;
  return lexer.kind === 'blank' ? lexer.next() : lexer.is(';') || lexer.is('(') || lexer.is('*');
}

/** Diagnoses two common mistakes: a missing database name, and unquoted SQL. */
function checkWords(database: string, words: readonly string[]): void {
  if (isStatement(database)) {
    throw new UsageError(
      `the database name comes before the SQL, as in: dqlited sql ${words[0] ?? 'app'} "${database}"`,
    );
  }
  const [first = ''] = words;
  if (!areScripts(words) && !(first.startsWith('.') && !first.includes(' '))) {
    throw new UsageError(`put the SQL in quotes: dqlited sql ${database} "${words.join(' ')}"`);
  }
}

/** Connects to the leader, and prints a notice if that takes a while. */
async function connect(
  runner: SqlRunner,
  { timeout }: SqlOptions,
  terminal: Terminal,
): Promise<void> {
  const notice = setTimeout(() => {
    say(terminal, `no leader found yet: retrying for up to ${Math.round(timeout / 1000)} s`);
  }, noticeAfterMs);
  try {
    await runner.connect(signalOf({ timeoutMs: timeout }));
  } catch (error) {
    // Ignore `notLeader`: the leader has just changed, and the first statement will find the new
    // one.
    if (!(error instanceof ClientError && error.code === 'notLeader')) throw error;
  } finally {
    clearTimeout(notice);
  }
}

/** Runs the script from stdin, with a progress bar on a terminal. */
async function runInput(session: ShellSession): Promise<void> {
  const { terminal } = session;
  const bar = new ProgressBar(terminal, 'SQL');
  const total = sizeOf(terminal);
  let hasEnded = false;
  async function* chunks(): AsyncGenerator<string | Buffer> {
    let done = 0;
    for await (const piece of terminal.in) {
      yield piece;
      done += piece.length;
      if (!hasEnded) bar.show(done, total);
    }
  }
  try {
    await shellScript(session).read(chunks());
  } finally {
    hasEnded = true;
    bar.end();
    // A pending read would keep the process alive for as long as a pipe stays open.
    terminal.in.destroy?.();
  }
}

/** Returns the size of stdin, or undefined if it is not a regular file. */
function sizeOf({ in: input }: Terminal): number | undefined {
  if (!('fd' in input) || typeof input.fd !== 'number') return undefined;
  const stat = fstatSync(input.fd);
  return stat.isFile() ? stat.size : undefined;
}
