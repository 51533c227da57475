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

/** What `dqlited kill` says about each outcome. The command fails when it has ended nothing. */
const outcomes: { readonly [outcome in Killed]: string } = {
  statement: 'the statement is ended',
  transaction: 'the open transaction is rolled back',
  subscription: 'the subscription is ended',
  commit: 'the statement has run already, and waits until the other servers have it',
  nothing: 'this client runs no statement and has no open transaction',
  gone: 'there is no such connection: see `dqlited sessions`',
};

/** Adds `dqlited sessions` and `dqlited kill`. */
export function addSessionCommands(program: Command, terminal: Terminal): void {
  const sessions = program
    .command('sessions')
    .description('list the clients of the server on this machine, and what they wait for')
    .option('--all', 'also those that do nothing')
    .addHelpText(
      'after',
      `
LOCK says whether other writers of the database wait for the client.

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
    if (idle > 0) say(terminal, `${idle} more connections do nothing: --all lists them`, 'dim');
  });
  const kill = program
    .command('kill')
    .argument('<ID>', 'the number of the connection, from `dqlited sessions` or `dqlited top`')
    .description('end the running statement of a client, its open transaction, or a subscription')
    .addHelpText(
      'after',
      `
The statement fails with "interrupted". The connection stays open.

Example:
  dqlited kill 12`,
    );
  withLocalServer(kill, TIMEOUT_MS).action(async (text: string, options: LocalServerOptions) => {
    if (!/^\d{1,15}$/.test(text)) {
      throw new UsageError(`"${text}" is not the number of a connection: see \`dqlited sessions\``);
    }
    const { ended } = await askLocalServer(options, terminal.environment, 'kill', Number(text));
    const isEnded = ended === 'statement' || ended === 'transaction' || ended === 'subscription';
    if (!isEnded) throw new Failure(outcomes[ended]);
    say(terminal, outcomes[ended]);
  });
}

/** One line for each client. */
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
