import { openAsBlob, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ServerCommand } from '../test/support/server-process.ts';
import { until } from '../test/support/until.ts';
import { type Contestant, type Member, startTogether } from './contestant.ts';
import { buildGo } from './load.ts';

const modfileFlag = '-modfile=rqlite.mod';
const server = join(import.meta.dirname, 'bin/rqlite');
const load = join(import.meta.dirname, 'bin/load-rqlite');

/**
 * Builds the rqlite version that bench/load/rqlite.mod pins, and returns it as a system under test.
 * The first build takes minutes.
 */
export function rqlite(): Contestant {
  // The server embeds SQLite, so it needs cgo.
  buildGo(server, [modfileFlag, 'github.com/rqlite/rqlite/v8/cmd/rqlited'], true);
  buildGo(load, [modfileFlag, '-tags', 'rqlite', '.']);
  const modules = readFileSync(join(import.meta.dirname, 'load/rqlite.mod'), 'utf8');
  return {
    name: `rqlite ${/rqlite\/v8 v(\S+)/.exec(modules)?.[1]}`,
    load,
    start: (surroundings) => startTogether(surroundings, commandOf, load),
    async importFile(cluster, file) {
      // A new cluster has a leader before it accepts requests.
      await until(
        async () => (await fetch(`http://${await cluster.leader()}/readyz`)).ok,
        () => 'rqlite is ready',
      );
      const response = await fetch(`http://${await cluster.leader()}/db/load`, {
        method: 'POST',
        headers: { 'Content-Type': 'application/octet-stream' },
        body: await openAsBlob(file),
      });
      if (!response.ok) throw new Error(`rqlite does not take the file: ${await response.text()}`);
    },
  };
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
