import { fstatSync } from 'node:fs';
import type { Command } from 'commander';
import { Option } from 'commander';
import { signalOf } from '../../../packages/client/src/deadline.ts';
import { ClientError } from '../../../packages/client/src/errors.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { atFirstToken } from '../../base/sql-statements.ts';
import { type RowFormat, rowFormats } from '../../formats/row-printers.ts';
import { choice } from '../../operations/settings/setting-kinds.ts';
import { ProgressBar } from '../output/progress.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { parserOf, type ServersOptions, withServers } from '../shared-options.ts';
import { runShell } from '../sql/shell.ts';
import { isShellCommand, runShellCommand, shellScript } from '../sql/shell-commands.ts';
import { ShellOutput } from '../sql/shell-output.ts';
import { ShellSession } from '../sql/shell-session.ts';
import { SqlRunner } from '../sql-runner.ts';

interface SqlOptions extends ServersOptions {
  readonly format: RowFormat;
}

const TIMEOUT_MS = 60_000;
/** An election takes about three seconds. */
const NOTICE_AFTER_MS = 3000;

/** Adds `dqlited sql DB [STATEMENT]`: runs statements from the command line or from stdin, or the interactive shell. */
export function addSqlCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('sql')
    .description('run SQL statements, a script from stdin, or an interactive shell')
    .argument('<database>', 'name of the database; the first write creates it')
    .argument(
      '[statement...]',
      'SQL or commands of the shell like .tables, each in quotes (default: read both from stdin)',
    )
    .addOption(
      new Option('--format <FORMAT>', 'how rows are printed')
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
  dqlited sql app .tables
  dqlited sql app .dump > app.sql
  dqlited sql -s 10.0.0.1:9001,10.0.0.2:9001 app < schema.sql
  dqlited sql app`,
    );
  withServers(command, TIMEOUT_MS).action(
    async (database: string, words: readonly string[], options: SqlOptions) => {
      checkWords(database, words);
      const runner = new SqlRunner(options.servers, database, options.dial);
      const output = new ShellOutput(terminal, options.format);
      const session = new ShellSession(runner, output, options, terminal);
      try {
        await connect(runner, options, terminal);
        if (words.length === 0 && terminal.in.isTTY === true) await runShell(session, database);
        else await runScripts(session, words);
      } finally {
        runner.close();
        await output.sendTo(undefined);
      }
    },
  );
}

/** Runs the arguments, or else stdin. @throws Failure when writes are left without a COMMIT */
async function runScripts(session: ShellSession, words: readonly string[]): Promise<void> {
  const { runner, terminal } = session;
  if (words.length === 0) await shellScript(session).read(scriptFrom(terminal));
  else if (!areScripts(words)) await runShellCommand(words, session);
  else {
    for (const script of words) {
      if (script.includes('\ufffd')) say(terminal, LOST_BYTES);
      if (!session.hasQuit) await shellScript(session).read([script]);
    }
  }
  if (!runner.inTransaction) return;
  const isLoss = runner.hasUncommittedWrites;
  await runner.rollBack();
  if (isLoss) throw new Failure(MISSING_COMMIT);
  say(terminal, MISSING_COMMIT);
}

const MISSING_COMMIT = 'the open transaction is rolled back: COMMIT is missing';
/** Node.js replaces them before a program sees its arguments. */
const LOST_BYTES =
  'warning: the argument has U+FFFD, which stands for bytes that are not UTF-8; a script on stdin keeps its bytes';

/** Whether each argument is SQL or a whole command. Otherwise the arguments are the words of one command, or a mistake. */
function areScripts(words: readonly string[]): boolean {
  return words.length === 1 || words.every((word) => isStatement(word) || isShellCommand(word));
}

const firstWords = new Set(
  `SELECT WITH VALUES PRAGMA EXPLAIN INSERT UPDATE DELETE REPLACE CREATE DROP ALTER BEGIN COMMIT END ROLLBACK SAVEPOINT RELEASE
  VACUUM ANALYZE REINDEX ATTACH DETACH`.split(/\s+/),
);

/** Whether a text is probably a statement and not a name: more SQL follows a keyword. */
function isStatement(text: string): boolean {
  const lexer = atFirstToken(text);
  if (!firstWords.has(lexer.keyword()) || !lexer.nextOfAnyKind()) return false;
  return lexer.kind === 'blank' ? lexer.next() : lexer.is(';') || lexer.is('(') || lexer.is('*');
}

/** Explains two frequent mistakes: a missing name of the database, and SQL without quotes. */
function checkWords(database: string, words: readonly string[]): void {
  if (isStatement(database)) {
    throw new UsageError(
      `the name of a database comes before the SQL, as in: dqlited sql ${words[0] ?? 'app'} "${database}"`,
    );
  }
  const [first = ''] = words;
  if (!areScripts(words) && !(first.startsWith('.') && !first.includes(' '))) {
    throw new UsageError(`put the SQL into quotes: dqlited sql ${database} "${words.join(' ')}"`);
  }
}

/** Connects to the leader. Prints a message when that takes long. */
async function connect(
  runner: SqlRunner,
  { timeout }: SqlOptions,
  terminal: Terminal,
): Promise<void> {
  const notice = setTimeout(() => {
    say(terminal, `no leader found yet: trying for up to ${Math.round(timeout / 1000)} s`);
  }, NOTICE_AFTER_MS);
  try {
    await runner.connect(signalOf({ timeoutMs: timeout }));
  } catch (error) {
    // The leader has just changed. The first statement will look for the new one.
    if (!(error instanceof ClientError && error.code === 'notLeader')) throw error;
  } finally {
    clearTimeout(notice);
  }
}

/** The script on stdin. On a terminal, a bar shows how far it has come. */
async function* scriptFrom(terminal: Terminal): AsyncGenerator<string | Buffer> {
  const bar = new ProgressBar(terminal, 'SQL');
  const total = sizeOf(terminal);
  let done = 0;
  try {
    for await (const piece of terminal.in) {
      yield piece;
      done += piece.length;
      bar.show(done, total);
    }
  } finally {
    bar.end();
  }
}

/** Undefined: stdin is no file. */
function sizeOf({ in: input }: Terminal): number | undefined {
  if (!('fd' in input) || typeof input.fd !== 'number') return undefined;
  const stat = fstatSync(input.fd);
  return stat.isFile() ? stat.size : undefined;
}
