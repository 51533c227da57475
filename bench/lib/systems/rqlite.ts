import { openAsBlob, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type ServerCommand, startServer } from '../../../test/support/server-process.ts';
import { until } from '../../../test/support/until.ts';
import { buildGo } from '../traffic/load.ts';
import { type Contestant, type Member, type RunningCluster, startTogether } from './contestant.ts';

const modfileFlag = '-modfile=rqlite.mod';
const server = join(import.meta.dirname, '../../bin/rqlite');
const load = join(import.meta.dirname, '../../bin/load-rqlite');

/**
 * Builds the rqlite version that bench/lib/load/rqlite.mod pins, and returns it as a system under test.
 * The first build takes minutes.
 */
export function rqlite(): Contestant {
  // The server embeds SQLite, so it needs cgo.
  buildGo(server, [modfileFlag, 'github.com/rqlite/rqlite/v8/cmd/rqlited'], true);
  buildGo(load, [modfileFlag, '-tags', 'rqlite', '.']);
  const modules = readFileSync(join(import.meta.dirname, '../load/rqlite.mod'), 'utf8');
  return {
    name: `rqlite ${/rqlite\/v8 v(\S+)/.exec(modules)?.[1]}`,
    load,
    start: (surroundings) => startTogether(surroundings, commandOf, load),
    importFile: boot,
  };
}

/**
 * Loads a file into a new cluster. rqlite's way to load a large one requires a single server, so
 * the followers leave and then join again.
 */
async function boot(cluster: RunningCluster, file: string): Promise<void> {
  const { addresses, commands, servers } = cluster;
  const leader = await cluster.leader();
  const ask = async (path: string, request: RequestInit): Promise<void> => {
    const response = await fetch(`http://${leader}${path}`, request);
    if (!response.ok) throw new Error(`rqlite rejects ${path}: ${await response.text()}`);
  };
  await untilResponse(leader, '/readyz', 'leader ok');
  const followers = [...commands.entries()].filter(([at]) => addresses[at] !== leader);
  for (const [at, { args }] of followers) {
    await ask('/remove', { method: 'DELETE', body: JSON.stringify({ id: String(at + 1) }) });
    await servers[at]?.kill();
    rmSync(args.at(-1) as string, { recursive: true });
  }
  await ask('/boot', { method: 'POST', body: await openAsBlob(file) });
  for (const [at, command] of followers) servers[at] = await startServer(command);
  const firstTable = `/db/query?level=none&q=${encodeURIComponent('SELECT name FROM sqlite_schema')}`;
  for (const address of addresses) await untilResponse(address, firstTable, '"values"');
}

/** Waits until a server's response contains `text`. */
function untilResponse(address: string, path: string, text: string): Promise<void> {
  const hasText = async (): Promise<boolean> => {
    const response = await fetch(`http://${address}${path}`).catch(() => undefined);
    return response?.ok === true && (await response.text()).includes(text);
  };
  return until(hasText, () => `rqlite at ${address} answers ${path}`, 2);
}

function commandOf(member: Member, all: readonly Member[]): ServerCommand {
  const { address, directory, id, peerAddress, port } = member;
  const cluster = all.map((one) => one.peerAddress).join(',');
  const args = [
    ...['-node-id', String(id), '-http-addr', address, '-raft-addr', peerAddress],
    ...['-bootstrap-expect', '3', '-join', cluster, directory],
  ];
  // Treat the server as ready once it prints its startup banner. That is enough, because the load
  // generator waits for a leader.
  return { command: server, args, port, ready: '\n' };
}
