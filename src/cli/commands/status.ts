import type { Command } from 'commander';
import { toJson } from '../../base/json.ts';
import { escaped } from '../../base/terminal-text.ts';
import type { AsideStatus } from '../../operations/observe/status.ts';
import { duration } from '../duration.ts';
import { type AnyStatus, localOverview } from '../local-overview.ts';
import { type LocalServerOptions, withLocalServer } from '../local-server.ts';
import { clusterText } from '../output/cluster-text.ts';
import { fieldList, textTable } from '../output/table.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { withJson } from '../shared-options.ts';

interface StatusOptions extends LocalServerOptions {
  readonly json?: boolean;
}

const TIMEOUT_MS = 5000;
/** How many characters of a statement are shown. `--json` has more. */
const SQL_SHOWN = 60;
/** Where a server listens that reads files which were set aside. */
const READING_ADDRESS = '127.0.0.1:9099';

/** Adds `dqlited status`: shows the state of the server on this machine. */
export function addStatusCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('status')
    .description(
      'show the whole cluster, what to do next, and the server on this machine; also without a leader',
    )
    .addHelpText(
      'after',
      `
The exit code is 0 when the server answers, even if there is no leader, and 1 when it does not answer.

Examples:
  dqlited status
  dqlited status --data-dir /var/lib/dqlited --json`,
    );
  withJson(withLocalServer(command, TIMEOUT_MS)).action(async (options: StatusOptions) => {
    const { cluster, status } = await localOverview(options, terminal.environment);
    const text = options.json
      ? `${toJson({ ...status, conditions: cluster.conditions, cluster })}\n`
      : `${clusterText(cluster)}\n${statusText(status)}`;
    await print(terminal, text);
  });
}

function statusText(status: AnyStatus): string {
  const { leader } = status;
  const fields = fieldList([
    ['server', `${status.id} at ${status.address}`],
    ['listens on', status.listen === status.address ? undefined : status.listen],
    ['port', portText(status)],
    ['version', `${status.version}, ${status.engine}`],
    ['disk', diskText(status)],
    ['process', `${status.processId}, up ${duration(status.uptimeMs)}`],
    ['data', status.dataDir],
    [
      'role',
      `${status.role ?? 'not a member'}, ${status.state}${status.isWitness ? ', witness' : ''}`,
    ],
    ['leader', leader === undefined ? 'none' : `${leader.id} at ${leader.address}`],
    ['because', status.noLeaderBecause],
    ['stopped', status.stoppedBecause],
    ['term', String(status.term)],
    ['log', logText(status)],
    ['files', filesText(status)],
    ['archive', archiveText(status)],
    ['longest turns', turnsText(status)],
    ['connections', String(status.connections)],
    ['databases', status.databases.join(', ') || 'none'],
  ]);
  return `${fields}${(status.setAside ?? []).map(asideText).join('')}${statementsText(status)}`;
}

/** The folder becomes the directory of a cluster of one, with a new name: the real cluster does not talk to it. */
function asideText({ at, path, server, why }: AsideStatus): string {
  const folder = /^[\w/.-]+$/.test(path) ? path : `'${path.replaceAll("'", `'\\''`)}'`;
  return `
SET ASIDE at ${at}, because ${escaped(why)}
These files may be the only copy of acknowledged writes. To read them as SQLite files, with a free port:
  dqlited recover ${folder} --member ${server}=${READING_ADDRESS}
  dqlited start --data-dir ${folder} &
  dqlited dump --all --servers ${READING_ADDRESS} recovered
Then stop that server, and move the folder out of the data directory. No server deletes it.
`;
}

/** Who may use the port. */
function portText({ protection, tls }: AnyStatus): string | undefined {
  if (protection === undefined) return undefined;
  const texts: { readonly [protection: string]: string } = {
    'this machine': 'for programs on this machine only',
    'nobody checked': 'OPEN: without TLS, whoever reaches the port may do everything',
  };
  if (tls === undefined) return texts[protection] ?? protection;
  const { daysLeft, validUntil } = tls;
  const date = validUntil.slice(0, 10);
  const soon = daysLeft < 0 ? 'EXPIRED: was ' : daysLeft < 30 ? 'EXPIRES SOON: ' : '';
  return `${protection}; certificate "${tls.name}", ${soon}valid until ${date}`;
}

/** `NOSPACE` is in capitals because the operator must do something about it. */
function diskText({ disk, diskReason, lacksSpace }: AnyStatus): string {
  const backend = diskReason === '' ? `log on ${disk}` : `log on ${disk} (${diskReason})`;
  return lacksSpace
    ? `NOSPACE: this server takes no writes until there is space; ${backend}`
    : backend;
}

function logText(status: AnyStatus): string {
  const { lastIndex, commitIndex, appliedIndex, snapshotIndex } = status;
  return `last ${lastIndex}, committed ${commitIndex}, applied ${appliedIndex}, snapshot ${snapshotIndex}`;
}

/** `DAMAGED` is in capitals because the disk may be about to fail. */
function filesText({ scrub }: AnyStatus): string | undefined {
  const { ageMs, damaged = 0 } = scrub ?? {};
  if (damaged > 0) return `DAMAGED in ${damaged} places since the start: replace the disk`;
  return ageMs === undefined ? undefined : `all whole ${duration(ageMs)} ago`;
}

/** `LAGS` is in capitals because the operator must do something about it. */
function archiveText({ archive }: AnyStatus): string | undefined {
  if (archive === undefined) return undefined;
  const { ageMs, lags, problem, timeline = 1, to, writer } = archive;
  const age = ageMs === undefined ? 'age not known yet' : `${duration(ageMs)} old`;
  const by = writer === undefined ? 'no server writes it' : `written by ${writer}`;
  const line = timeline > 1 ? `, timeline ${timeline}` : '';
  const why = problem === undefined ? '' : `; ${problem}`;
  return `${lags ? 'LAGS: ' : ''}${to}, ${age}, ${by}${line}${why}`;
}

/** How long clients and other servers had to wait because a thread was busy. */
function turnsText({ longestTurns }: AnyStatus): string | undefined {
  if (longestTurns === undefined) return undefined;
  const turns = Object.entries(longestTurns).map(([thread, { because, ms }]) => {
    const why = because === undefined ? '' : ` (${because})`;
    return `${thread} thread ${ms.toFixed(0)} ms${why}`;
  });
  return `${turns.join(', ')}, in the last minute`;
}

/** One line for each request for SQL that is not answered yet. */
function statementsText({ statements = [] }: AnyStatus): string {
  if (statements.length === 0) return '';
  const rows = statements.map(({ client, database, forMs, waitsFor, sql }) => [
    duration(forMs),
    client,
    database,
    waitsFor ?? '-',
    (sql ?? '-').replaceAll(/\s+/g, ' ').slice(0, SQL_SHOWN),
  ]);
  return `\n${textTable(['FOR', 'CLIENT', 'DATABASE', 'WAITS FOR', 'STATEMENT'], rows)}`;
}
