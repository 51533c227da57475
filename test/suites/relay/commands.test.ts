// Plan: long

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import type { Command } from 'commander';
import t from 'tap';
import { createProgram } from '../../../src/cli/program.ts';
import { describeServer } from '../../../src/wire/queries/cluster.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonCommand, program, temporaryDirectory } from '../../support/daemon.ts';
import { sqlite } from '../../support/native-sqlite.ts';
import { isolatedNetworks } from '../../support/networks.ts';
import { lastingPort, startServer } from '../../support/server-process.ts';
import { isNightly, nightlyOnly } from '../../support/settings.ts';
import type { Node } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { needsHaproxy, runIn, startBalancer } from './load-balancer.ts';
import { secureCluster } from './secure-cluster.ts';

t.setTimeout(900_000);

function takingServers(command: Command, path: readonly string[] = []): string[] {
  const own = command.options.some(({ long }) => long === '--servers') ? [path.join(' ')] : [];
  return [...own, ...command.commands.flatMap((one) => takingServers(one, [...path, one.name()]))];
}

t.test('every command works through a tunnel to a follower', needsHaproxy, async (t) => {
  const directory = await temporaryDirectory(t);
  const archive = join(directory, 'archive');
  const { ca, certificates, cluster, flags, ops } = await secureCluster(
    t,
    isNightly ? ['--backup-to', archive] : [],
  );
  const leader = await cluster.leader();
  const [follower, other] = cluster.nodes.filter((node) => node !== leader) as [Node, Node];
  const [network = ''] = await isolatedNetworks(t, ['10.0.0.9']);
  await startBalancer(t, { ca, network, port: 7000, servers: [follower.address] });
  const startInside = async (line: readonly string[], ready: string) => {
    const args = ['netns', 'exec', network, ...line];
    const started = await startServer({ command: 'ip', args, port: 0, ready });
    t.teardown(() => started.kill());
    return started;
  };
  // On the user's machine, the leader's address and id belong to another cluster with the same CA,
  // and the third member's address swallows requests.
  const local = { directory: join(directory, 'local'), id: leader.id, port: leader.process.port };
  await startInside(
    [program, ...daemonCommand({ ...local, flags: flags.slice(0, 4) }).args],
    'ready',
  );
  const swallow = `net.createServer((s) => s.on('error', () => {})).listen(${other.process.port}, '127.0.0.1', () => console.log('ready'))`;
  await startInside([process.execPath, '-e', swallow], 'ready');

  const tried = new Set<string>();
  const lineOf = (name: string, args: readonly string[]) => {
    tried.add(name);
    return [program, ...name.split(' '), '--servers', '127.0.0.1:7000', '--tls-dir', ops, ...args];
  };
  const check = async (name: string, args: readonly string[], wanted: RegExp | string = /^/) => {
    const {
      code = 0,
      stderr,
      stdout,
    } = await runIn(network, lineOf(name, args), directory).catch((error) => error);
    t.match(
      { code, output: stdout + stderr },
      { code: 0, output: wanted },
      `${name} ${args.join(' ')}`,
      { stderr },
    );
    return String(stdout);
  };
  const checkOtherCluster = async () => {
    const list = ['database', 'list', '--json', '--servers', leader.address, '--tls-dir', ops];
    t.strictSame(
      JSON.parse((await runIn(network, [program, ...list])).stdout),
      [],
      'the other cluster is untouched',
    );
  };

  await check('sql', ['app', "CREATE TABLE t (v); INSERT INTO t VALUES ('first')"]);
  await check('status', [], `${leader.address} leads`);
  await check('cluster list', ['--json'], /("reachable": ?true.*){3}/s);
  await check('cluster weight', [String(other.id), '7']);
  await check('cluster describe', [other.address], /weight\W+7/);
  t.equal((await describeServer(other.address, undefined, cluster.dial)).weight, 7n);
  // The commands so far have reached the leader, the follower itself and a hidden member.
  if (!isNightly) {
    t.pass('the other commands', nightlyOnly);
    return checkOtherCluster();
  }

  await check('dump', ['app', 'app.db']);
  await check('import', ['imported', 'app.db']);
  const endless =
    'WITH RECURSIVE s(x) AS (SELECT 1 UNION ALL SELECT x FROM s) SELECT max(x) FROM s';
  const running = t.rejects(runIn(network, lineOf('sql', ['app', `BEGIN; ${endless}`])));
  const onLeader = async () => (await dqlited(['sessions', '--data-dir', leader.directory])).out;
  await until(
    async () => /ops.*RECURSIVE/.test(await onLeader()),
    () => 'the statement runs',
  );
  const sessions = await check('sessions', [], /ops.*relayed to the leader/);
  await check('kill', [/(\d+) +127\S+ +ops.*relayed/.exec(sessions)?.[1] ?? ''], 'closed');
  await running;
  await check('sql', ['app', '.databases'], 'app');
  await check('explain', ['app', 'SELECT * FROM t'], 'SCAN');
  await check('database create', ['created']);
  await check('database drop', ['created', '--yes']);
  await check('database copy', ['imported', 'copied']);
  await check('database rename', ['copied', 'renamed']);
  await check('database vacuum', ['renamed']);
  await check('database drop', ['imported', '--yes']);
  await check('database set', ['app', 'ids', 'reserved', '--yes']);
  await check('database get', ['app', 'ids'], 'reserved');
  await check('database list', [], /app.*\nrenamed/);
  await check('database usage', [], /app.*\nrenamed/);
  const insert = "INSERT INTO t VALUES ('second'); SELECT group_concat(v) FROM t";
  await check(
    'run',
    ['--exclusive', '--map', 'own.db=renamed', '--', 'sqlite3', 'own.db', insert],
    'first,second',
  );
  const holding = [
    '--map',
    `${directory}/held.db=renamed`,
    '--',
    'sh',
    '-c',
    'echo ready; exec sleep 600',
  ];
  const holder = await startInside(lineOf('run', ['--exclusive', ...holding]), 'ready');
  await check('database release', ['renamed']);
  await holder.stop();
  await (
    await startInside(
      lineOf('watch', ['renamed', 'SELECT v FROM t', '--json']),
      '{"rows":[{"v":"first"}',
    )
  ).kill();
  await (
    await startInside(lineOf('follow', ['renamed', `${directory}/followed.db`]), 'ready')
  ).kill();
  t.equal(sqlite(join(directory, 'followed.db'), 'SELECT v FROM t'), 'first\nsecond\n');
  mkdirSync(join(directory, 'steps'));
  writeFileSync(join(directory, 'steps', '1.sql'), 'CREATE TABLE migrated (v);');
  await check('database create', ['tenant']);
  await check('migrate', ['tenant', 'steps']);
  await check('sql', ['tenant', '.tables'], 'migrated');
  await check('access revoke', ['--database', 'tenant'], 'revoked');

  await check('backup snapshot', []);
  await check('cluster compact', [], 'has dropped');
  await check('restore', ['--from', archive, '--database', 'app', '--as', 'restored']);
  await check('sql', ['app', 'DELETE FROM t']);
  let id: string | undefined;
  let history = '';
  await until(
    async () => {
      history = (await dqlited(['history', 'app', '--from', archive, '--json'])).out;
      const line = history.split('\n').find((one) => /"delete\w*":1/.test(one));
      id = line && JSON.parse(line).id;
      return id !== undefined;
    },
    () => `the archive has the deletion: ${history}`,
  );
  await check('undo', ['app', String(id), '--from', archive, '--yes']);
  await check('sql', ['app', '.dump'], "'first'");
  await check('backup erase', ['created', '--from', archive, '--yes'], /^(?!.*warning)/s);

  await check('health', [], 'the databases are open');
  await check('top', [], `follows ${leader.address}`);
  await check('statements', ['app'], 'DELETE FROM t');
  await check('settings', ['log-level'], 'info');

  await check('cluster upgrade-check', [], other.address);
  await check('cluster invite', ['--dir', certificates], '--join');
  await check('cluster leader', [], leader.address);
  await check('cluster weight', [leader.address, '5']);
  await check('cluster describe', [], /weight\W+5/);
  await check('cluster transfer', [String(other.id)], `${other.address} is now the leader`);
  await check('sql', ['restored', 'SELECT v FROM t'], 'first');
  const port = await lastingPort();
  const waiting = {
    directory: join(directory, 'new'),
    id: 9,
    port,
    flags: [...flags, '--no-bootstrap'],
  };
  const added = await startServer(daemonCommand(waiting));
  t.teardown(() => added.kill());
  await check('cluster add', ['9', added.address], 'spare');
  await check('cluster assign', ['9', 'standby'], 'a standby');
  await check('cluster remove', ['9', '--yes'], 'removed');

  const stream = new PassThrough();
  const all = takingServers(
    await createProgram({ in: stream, out: stream, err: stream, environment: {} }, ''),
  );
  t.strictSame([...tried].sort(), all.sort(), `all ${all.length} commands were tried`);
  await checkOtherCluster();
});
