import { counted } from '../../base/trace.ts';
import type { Load } from '../../observe/load.ts';
import { type RequestRates, ratesBetween } from '../../observe/load-rates.ts';
import type { ClientStatus } from '../../observe/operations.ts';
import type { Status } from '../../observe/status.ts';
import { sessionsTable } from '../commands/sessions.ts';
import { duration } from '../duration.ts';
import { textTable } from './table.ts';

/** The data for one frame of `dqlited top`. */
export interface TopView {
  readonly status: Status;
  /** The previous reading. */
  readonly before: Load;
  readonly load: Load;
  readonly sessions: readonly ClientStatus[];
}

/** Renders the screen of `dqlited top` as plain lines, without escape sequences. */
export function topLines({ status, before, load, sessions }: TopView): string[] {
  const rates = ratesBetween(before, load);
  const { waiting, running, replicating, sending } = rates.phases;
  const busy = sessions.filter(({ doing }) =>
    ['statement', 'transaction', 'import'].includes(doing),
  );
  const lines = [
    `dqlited ${status.id} at ${status.address}, ${stateOf(status)}, term ${status.term}, up ${duration(status.uptimeMs)}`,
    '',
    requestLine('reads', rates.reads),
    requestLine('writes', rates.writes),
    `${'failed'.padEnd(8)}${figure(rates.failuresPerSecond)}/s   in flight ${load.requestsUnderWay}   connections ${status.connections}`,
    `${'time'.padEnd(8)}waiting ${percent(waiting)}   running ${percent(running)}   replicating ${percent(replicating)}   sending ${percent(sending)}`,
    `${'process'.padEnd(8)}main thread ${percent(rates.busy)}   CPUs ${rates.processors.toFixed(2)}   memory ${Math.round(load.residentBytes / 1024 ** 2)} MB`,
    '',
    ...tableLines(membersTable(status)),
  ];
  if (busy.length > 0) lines.push('', ...tableLines(sessionsTable(busy, 200)));
  return lines;
}

function stateOf({ leader, noLeaderBecause, state, toleratedFailures }: Status): string {
  if (state === 'leader')
    return `leads, survives ${counted(toleratedFailures ?? 0, 'more failure')}`;
  if (leader !== undefined) return `follows ${leader.address}`;
  return `NO LEADER: ${noLeaderBecause}`;
}

function requestLine(name: string, { medianMs, p99Ms, perSecond }: RequestRates): string {
  const times = `median ${milliseconds(medianMs)}   99 % ${milliseconds(p99Ms)}`;
  return `${name.padEnd(8)}${figure(perSecond)}/s   ${times}`;
}

function membersTable({ id: self, lastIndex, servers }: Status): string {
  const rows = servers.map(({ id, address, connected, matchIndex, problem, role }) => [
    String(id),
    address,
    role,
    id === self ? 'self' : connected ? 'yes' : 'NO',
    matchIndex === undefined ? '-' : String(Math.max(0, lastIndex - matchIndex)),
    problem ?? '',
  ]);
  return textTable(['ID', 'ADDRESS', 'ROLE', 'CONNECTED', 'LAG', ''], rows);
}

function tableLines(table: string): string[] {
  return table.trimEnd().split('\n');
}

function figure(value: number): string {
  return Math.round(value).toLocaleString('en-US').padStart(8);
}

function milliseconds(ms: number | undefined): string {
  if (ms === undefined) return '-'.padStart(9);
  return `${ms.toFixed(ms < 10 ? 2 : 0)} ms`.padStart(9);
}

function percent(share: number): string {
  return `${Math.round(share * 100)} %`.padStart(5);
}
