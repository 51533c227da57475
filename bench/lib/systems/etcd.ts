import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { ServerCommand } from '../../../test/support/server-process.ts';
import { buildGo } from '../traffic/load.ts';
import { type Contestant, type Member, startTogether } from './contestant.ts';

const modfileFlag = '-modfile=etcd.mod';
const server = join(import.meta.dirname, '../../bin/etcd');
const load = join(import.meta.dirname, '../../bin/load-etcd');

/**
 * Builds the etcd version that bench/lib/load/etcd.mod pins, and returns it as a system under test. The
 * first build takes minutes.
 */
export function etcd(): Contestant {
  buildGo(server, [modfileFlag, 'go.etcd.io/etcd/server/v3']);
  buildGo(load, [modfileFlag, '-tags', 'etcd', '.']);
  const version = /etcd Version: (\S+)/.exec(
    execFileSync(server, ['--version'], { encoding: 'utf8' }),
  );
  return {
    name: `etcd ${version?.[1]}`,
    load,
    start: (surroundings) => startTogether(surroundings, commandOf, load),
  };
}

function commandOf(member: Member, all: readonly Member[]): ServerCommand {
  const { address, directory, id, peerAddress, port } = member;
  const cluster = all.map((one) => `${one.id}=http://${one.peerAddress}`).join(',');
  const peerUrl = `http://${peerAddress}`;
  const clientUrl = `http://${address}`;
  const args = [
    ...['--name', String(id), '--data-dir', directory, '--initial-cluster', cluster],
    ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
    ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
    ...['--log-outputs', 'stdout'],
  ];
  // Treat the server as ready once it prints `{`, the start of its first JSON log line. The cluster
  // need not have a leader yet, because the load generator waits for one.
  return { command: server, args, port, ready: '{' };
}
