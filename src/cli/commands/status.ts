import type { Command } from 'commander';
import { toJson } from '../../base/json.ts';
import { shellWord } from '../../base/shell-word.ts';
import { escaped } from '../../base/terminal-text.ts';
import { encryptionStatusText } from '../../observe/encryption-status.ts';
import type { AsideStatus, ExtensionStatus, Status } from '../../observe/status.ts';
import { fallbacks } from '../../runtime/process/fallbacks.ts';
import { duration } from '../duration.ts';
import { clusterText } from '../output/cluster-text.ts';
import { fieldList, textTable } from '../output/table.ts';
import { print, type Terminal } from '../output/terminal.ts';
import {
  connectionOptions,
  type RunningServerOptions,
  withRunningServer,
} from '../running-server.ts';
import { serverOverview } from '../server-overview.ts';
import { withJson } from '../shared-options.ts';

interface StatusOptions extends RunningServerOptions {
  readonly json?: boolean;
}

const timeoutMs = 5000;
/** Statements are truncated to this many characters. `--json` shows more. */
const sqlShown = 60;
/** Lists that grow with the number of databases or clients are cut off after this many items. */
const itemsShown = 10;
/** Adds `dqlited status`, which shows the state of the cluster as one server sees it. */
export function addStatusCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('status')
    .description('show the state of the cluster and what to do next')
    .addHelpText(
      'after',
      `
The exit code is 0 if the server responds, even without a leader, and 1 otherwise.
With --servers, the first server that responds is shown.

Examples:
  dqlited status
  dqlited status --servers 10.0.0.1:9001 --tls-dir dqlited-certs/ops
  dqlited status --data-dir /var/lib/dqlited --json`,
    );
  withJson(withRunningServer(command, timeoutMs)).action(async (options: StatusOptions) => {
    const { cluster, status } = await serverOverview(options, terminal.environment);
    const connection = connectionOptions(command, status.address, status.tls?.files);
    const text = options.json
      ? `${toJson({ ...status, conditions: cluster.conditions, cluster })}\n`
      : `${clusterText(cluster, connection)}\n${statusText(status)}`;
    await print(terminal, text);
  });
}

function statusText(status: Status): string {
  const { leader } = status;
  const fields = fieldList([
    ['server', `${status.id} at ${status.address}`],
    ['listens on', status.listen === status.address ? undefined : status.listen],
    ['port', portText(status)],
    ['version', `${status.version}, ${status.engine}`],
    ...(status.extensions ?? []).map((one) => ['extension', extensionText(one)] as const),
    ['disk', diskText(status)],
    ['fallbacks', fallbacksText(status)],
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
    ['encryption', status.archive?.encryption && encryptionStatusText(status.archive.encryption)],
    ['longest turns', turnsText(status)],
    ['connections', String(status.connections)],
    ['databases', databasesText(status)],
  ]);
  return `${fields}${leasesText(status)}${status.setAside.map(asideText).join('')}${statementsText(status)}`;
}

/**
 * Explains how to inspect data that the server moved to a separate directory because it diverged
 * from the cluster's. The command starts no server, so the settings in the environment do not matter.
 */
function asideText({ at, isDamaged, path, why }: AsideStatus): string {
  const directory = shellWord(path);
  if (isDamaged) {
    return `
DAMAGED FILES set aside at ${at}: ${escaped(why)}
You can delete ${directory} once the data is complete again. Keep it while the cluster has no leader, or reports lost data.
`;
  }
  return `
SET ASIDE at ${at}, because ${escaped(why)}
These files may be the only copy of acknowledged writes. To export them as SQLite files:
  dqlited doctor ${directory} --salvage recovered
Then move that directory out of the data directory. No server deletes it.
`;
}

/** Describes what is slower because of the server's Node.js. Returns undefined if nothing is. */
function fallbacksText({ fallbacks: names }: Status): string | undefined {
  if (names.length === 0) return undefined;
  // A newer server may report a name that this program does not know.
  const effects: Readonly<Record<string, string>> = fallbacks;
  return `slower on this Node.js: ${names.map((name) => effects[name] ?? name).join('; ')}`;
}

function extensionText({ collations, digest, functions, name }: ExtensionStatus): string {
  const added = [
    ...functions.map((one) => `${one}()`),
    ...collations.map((one) => `COLLATE ${one}`),
  ];
  const more = added.length > itemsShown ? `, and ${added.length - itemsShown} more` : '';
  return escaped(
    `${name} (${digest}): ${added.slice(0, itemsShown).join(', ') || 'nothing'}${more}`,
  );
}

/** Describes who can use the port. */
function portText({ protection, tls }: Status): string {
  const texts: { readonly [protection: string]: string } = {
    'this machine': 'for programs on this machine only',
    'nobody checked': 'OPEN: without TLS, anyone who can reach the port has full access',
  };
  if (tls === undefined) return texts[protection] ?? protection;
  const { daysLeft, validUntil } = tls;
  const date = validUntil.slice(0, 10);
  const soon = daysLeft < 0 ? 'EXPIRED: was ' : daysLeft < 30 ? 'EXPIRES SOON: ' : '';
  return `${protection}; certificate "${tls.name}", ${soon}valid until ${date}`;
}

/**
 * Describes the state of the disk. `NOSPACE` is in capitals because it needs the operator's
 * attention.
 */
function diskText({ disk, diskReason, lacksSpace }: Status): string {
  const backend = diskReason === '' ? `log on ${disk}` : `log on ${disk} (${diskReason})`;
  return lacksSpace
    ? `NOSPACE: this server rejects writes until space is freed; ${backend}`
    : backend;
}

function logText(status: Status): string {
  const { lastIndex, commitIndex, appliedIndex, snapshotIndex } = status;
  return `last ${lastIndex}, committed ${commitIndex}, applied ${appliedIndex}, snapshot ${snapshotIndex}`;
}

/**
 * Describes the result of the last scrub, the periodic check of the server's files for corruption.
 * `DAMAGED` is in capitals because the disk may be about to fail.
 */
function filesText({ scrub }: Status): string | undefined {
  const { ageMs, damaged = 0 } = scrub;
  if (damaged > 0) return `DAMAGED in ${damaged} places since the start: replace the disk`;
  return ageMs === undefined ? undefined : `verified intact ${duration(ageMs)} ago`;
}

/**
 * Describes the state of the backup archive. `LAGS` is in capitals because it needs the operator's
 * attention.
 */
function archiveText({ archive }: Status): string | undefined {
  if (archive === undefined) return undefined;
  const { ageMs, lags, problem, timeline = 1, to, writer } = archive;
  const { damage, damagedAgeMs, unreadable, verifiedAgeMs } = archive;
  if (damage !== undefined)
    return `DAMAGED: ${to}, ${damage}; ${problem ?? 'uploading a new snapshot'}`;
  const verified =
    verifiedAgeMs === undefined ? 'not verified yet' : `verified ${duration(verifiedAgeMs)} ago`;
  const skipped =
    unreadable === undefined ? '' : `, older objects that cannot be read: ${unreadable.count}`;
  const damaged =
    damagedAgeMs === undefined ? '' : `, damage last found ${duration(damagedAgeMs)} ago`;
  const age = ageMs === undefined ? 'age not known yet' : `${duration(ageMs)} old`;
  const by = writer === undefined ? 'no server writes it' : `written by ${writer}`;
  const line = timeline > 1 ? `, timeline ${timeline}` : '';
  const why = problem === undefined ? '' : `; ${problem}`;
  return `${lags ? 'LAGS: ' : ''}${to}, ${age}, ${by}${line}, ${verified}${skipped}${damaged}${why}`;
}

/**
 * Describes each thread's longest event loop iteration in the last minute, which is how long that
 * thread kept clients or peers waiting.
 */
function turnsText({ longestTurns }: Status): string {
  const turns = Object.entries(longestTurns).map(([thread, { because, ms }]) => {
    const why = because === undefined ? '' : ` (${because})`;
    return `${thread} thread ${ms.toFixed(0)} ms${why}`;
  });
  return `${turns.join(', ')}, in the last minute`;
}

function databasesText({ databases, databaseCount = databases.length }: Status): string {
  const names = databases.slice(0, itemsShown).join(', ') || 'none';
  if (databaseCount <= itemsShown) return names;
  return `${databaseCount} (${names}, ...): see \`dqlited database list\``;
}

/** Renders the first rows of a table after a blank line, or nothing if there are none. */
function shortTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return '';
  const rest = rows.length > itemsShown ? `and ${rows.length - itemsShown} more: see --json\n` : '';
  return `\n${textTable(header, rows.slice(0, itemsShown))}${rest}`;
}

/** Renders a table of the holders and standbys of `dqlited run --exclusive`. */
function leasesText({ leases = [] }: Status): string {
  const rows = leases.map(({ database, holder, standbys }) => [
    database,
    holder?.name ?? 'none',
    holder?.state ?? '-',
    standbys.join(', ') || 'none',
  ]);
  return shortTable(['LEASED DATABASE', 'HOLDER', 'STATE', 'STANDBYS'], rows);
}

/** Renders a table of the SQL requests in flight. */
function statementsText({ statements }: Status): string {
  const rows = statements.map(({ client, database, forMs, waitsFor, sql }) => [
    duration(forMs),
    client,
    database,
    waitsFor ?? '-',
    (sql ?? '-').replaceAll(/\s+/g, ' ').slice(0, sqlShown),
  ]);
  return shortTable(['FOR', 'CLIENT', 'DATABASE', 'WAITS FOR', 'STATEMENT'], rows);
}
