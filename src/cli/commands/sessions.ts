import type { Command } from 'commander';
import { Failure, UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import type { ClientStatus, Killed } from '../../observe/operations.ts';
import { duration } from '../duration.ts';
import { mergedItems, serverTable } from '../output/server-table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import {
  allReplies,
  failureText,
  type RunningServer,
  type RunningServerOptions,
  selectedServers,
  withRunningServer,
} from '../running-server.ts';
import { withJson } from '../shared-options.ts';

interface SessionsOptions extends RunningServerOptions {
  readonly json?: boolean;
  readonly all?: boolean;
}

const timeoutMs = 5000;

/**
 * The message that `dqlited kill` prints for each outcome. The command fails if nothing was killed.
 */
const outcomes: { readonly [outcome in Killed]: string } = {
  statement: 'the statement was interrupted',
  transaction: 'the open transaction is rolled back',
  subscription: 'the subscription was ended',
  relay: 'the relayed connection was closed, which ends its statement and its transaction',
  commit: 'the statement has already run, and is waiting to be replicated',
  nothing: 'this client has no running statement and no open transaction',
  gone: 'there is no such connection: see `dqlited sessions`',
};

/** Adds `dqlited sessions` and `dqlited kill`. */
export function addSessionCommands(program: Command, terminal: Terminal): void {
  const sessions = program
    .command('sessions')
    .description('list the clients and what they are waiting for')
    .option('--all', 'include idle connections')
    .addHelpText(
      'after',
      `
The LOCK column shows whether a client holds the write lock, which blocks the database's other writers.
With --servers, the command lists the clients of all those servers. Clients of different servers can have the same id.

Examples:
  dqlited sessions
  dqlited sessions --all --json`,
    );
  withJson(withRunningServer(sessions, timeoutMs)).action(async (options: SessionsOptions) => {
    const servers = await selectedServers(options, terminal.environment);
    const { failures, replies } = await allReplies(servers, (server) => server.ask('sessions'));
    if (failures.length > 0)
      say(terminal, `warning: the list is incomplete: ${failureText(failures)}`);
    const all = mergedItems(replies);
    const shown = options.all ? all : all.filter(({ doing }) => doing !== 'nothing');
    if (options.json) return print(terminal, `${toJson(shown)}\n`);
    if (shown.length > 0) await print(terminal, sessionsTable(shown));
    const idle = all.length - shown.length;
    if (idle > 0) say(terminal, `${idle} more connections are idle: --all lists them`, 'dim');
  });
  const kill = program
    .command('kill')
    .argument('<ID>', 'the connection id, from `dqlited sessions` or `dqlited top`')
    .description("end a client's statement, transaction or subscription")
    .addHelpText(
      'after',
      `
The statement fails with "interrupted". The connection stays open.

Examples:
  dqlited kill 12
  dqlited kill 12 --servers 10.0.0.2:9001`,
    );
  withRunningServer(kill, timeoutMs).action(async (text: string, options: RunningServerOptions) => {
    if (!/^\d{1,15}$/.test(text)) {
      throw new UsageError(`"${text}" is not a connection id: see \`dqlited sessions\``);
    }
    const id = Number(text);
    const server = await serverOfClient(await selectedServers(options, terminal.environment), id);
    const { ended } = await server.ask('kill', id);
    const isEnded = ['statement', 'transaction', 'subscription', 'relay'].includes(ended);
    if (!isEnded) throw new Failure(outcomes[ended]);
    say(terminal, outcomes[ended]);
  });
}

/**
 * Finds the one server that has connection `id`. Each server numbers its own connections, so any
 * doubt is an error: a guess could kill the wrong client.
 */
async function serverOfClient(
  servers: readonly RunningServer[],
  id: number,
): Promise<RunningServer> {
  if (servers[0] !== undefined && servers.length === 1) return servers[0];
  const advice = 'pass --servers with only the server that `dqlited sessions` shows for it';
  const { failures, replies } = await allReplies(servers, (server) => server.ask('sessions'));
  if (failures.length > 0) {
    throw new Failure(
      `cannot tell which server has connection ${id} (${failureText(failures)}): ${advice}`,
    );
  }
  const [owner, ...others] = replies.filter(({ value }) =>
    value.some((client) => client.id === id),
  );
  if (owner === undefined) throw new Failure(outcomes.gone);
  if (others.length === 0) return owner.server;
  const addresses = [owner, ...others].map(({ server }) => server.address).join(' and ');
  throw new UsageError(`${addresses} each have a connection ${id}: ${advice}`);
}

/** Renders a table with one row per client. */
export function sessionsTable(sessions: readonly ClientStatus[], sqlLength = 60): string {
  const header = ['ID', 'CLIENT', 'USER', 'DATABASE', 'FOR', 'LOCK', 'WAITS FOR', 'STATEMENT'];
  return serverTable(header, sessions, (session) => [
    String(session.id),
    session.client,
    session.user === 'nobody' ? '-' : session.user,
    session.database ?? '-',
    session.forMs === undefined ? '-' : duration(session.forMs),
    session.holdsWriteLock ? 'yes' : '-',
    awaitedBy(session),
    textOf(session).slice(0, sqlLength),
  ]);
}

function awaitedBy({ blockedBy, doing, waitsFor = '-' }: ClientStatus): string {
  if (doing === 'transaction') return 'its client';
  return blockedBy === undefined ? waitsFor : `${waitsFor}, behind ${blockedBy}`;
}

function textOf({ doing, sql, subscription }: ClientStatus): string {
  if (subscription === 'follow') return '(dqlited follow)';
  if (doing === 'transaction') return '(a transaction is open)';
  if (doing === 'import') return '(importing a file)';
  if (doing === 'relay') return '(relayed to the leader)';
  const text = sql?.replaceAll(/\s+/g, ' ');
  if (doing === 'subscription') return text === undefined ? '(the feed)' : `(live) ${text}`;
  return text ?? '-';
}
