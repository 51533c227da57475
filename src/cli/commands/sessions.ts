import type { Command } from 'commander';
import { Failure, UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import type { ClientStatus, Killed } from '../../operations/observe/operations.ts';
import { duration } from '../duration.ts';
import { askLocalServer, type LocalServerOptions, withLocalServer } from '../local-server.ts';
import { textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { withJson } from '../shared-options.ts';

interface SessionsOptions extends LocalServerOptions {
  readonly json?: boolean;
  readonly all?: boolean;
}

const TIMEOUT_MS = 5000;

/**
 * The message that `dqlited kill` prints for each outcome. The command fails if nothing was killed.
 */
const outcomes: { readonly [outcome in Killed]: string } = {
  statement: 'the statement was interrupted',
  transaction: 'the open transaction is rolled back',
  subscription: 'the subscription was ended',
  commit: 'the statement has already run, and is waiting to be replicated',
  nothing: 'this client has no running statement and no open transaction',
  gone: 'there is no such connection: see `dqlited sessions`',
};

/** Adds `dqlited sessions` and `dqlited kill`. */
export function addSessionCommands(program: Command, terminal: Terminal): void {
  const sessions = program
    .command('sessions')
    .description('list the clients of the local server and what they are waiting for')
    .option('--all', 'include idle connections')
    .addHelpText(
      'after',
      `
LOCK shows whether the client holds the write lock, which blocks other writers of the database.

Examples:
  dqlited sessions
  dqlited sessions --all --json`,
    );
  withJson(withLocalServer(sessions, TIMEOUT_MS)).action(async (options: SessionsOptions) => {
    const all = await askLocalServer(options, terminal.environment, 'sessions');
    const shown = options.all ? all : all.filter(({ doing }) => doing !== 'nothing');
    if (options.json) return print(terminal, `${toJson(shown)}\n`);
    if (shown.length > 0) await print(terminal, sessionsTable(shown));
    const idle = all.length - shown.length;
    if (idle > 0) say(terminal, `${idle} more connections are idle: --all lists them`, 'dim');
  });
  const kill = program
    .command('kill')
    .argument('<ID>', 'the connection id, from `dqlited sessions` or `dqlited top`')
    .description('kill the running statement or open transaction of a client, or a subscription')
    .addHelpText(
      'after',
      `
The statement fails with "interrupted". The connection stays open.

Example:
  dqlited kill 12`,
    );
  withLocalServer(kill, TIMEOUT_MS).action(async (text: string, options: LocalServerOptions) => {
    if (!/^\d{1,15}$/.test(text)) {
      throw new UsageError(`"${text}" is not a connection id: see \`dqlited sessions\``);
    }
    const { ended } = await askLocalServer(options, terminal.environment, 'kill', Number(text));
    const isEnded = ended === 'statement' || ended === 'transaction' || ended === 'subscription';
    if (!isEnded) throw new Failure(outcomes[ended]);
    say(terminal, outcomes[ended]);
  });
}

/** Renders a table with one row per client. */
export function sessionsTable(sessions: readonly ClientStatus[], sqlLength = 60): string {
  const rows = sessions.map((session) => [
    String(session.id),
    session.client,
    session.user === 'nobody' ? '-' : session.user,
    session.database ?? '-',
    session.forMs === undefined ? '-' : duration(session.forMs),
    session.holdsWriteLock ? 'yes' : '-',
    session.doing === 'transaction' ? 'its client' : (session.waitsFor ?? '-'),
    textOf(session).slice(0, sqlLength),
  ]);
  const header = ['ID', 'CLIENT', 'USER', 'DATABASE', 'FOR', 'LOCK', 'WAITS FOR', 'STATEMENT'];
  return textTable(header, rows);
}

function textOf({ doing, sql }: ClientStatus): string {
  if (doing === 'transaction') return '(a transaction is open)';
  const text = sql?.replaceAll(/\s+/g, ' ');
  if (doing === 'subscription') return text === undefined ? '(the feed)' : `(live) ${text}`;
  return text ?? '-';
}
