// Plan: long

import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { packageVersion } from '../../../src/runtime/process/package-version.ts';
import { builtRelease } from '../../support/built-release.ts';
import { dqlited } from '../../support/command-line.ts';
import { program, temporaryDirectory } from '../../support/daemon.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { allWell } from './acknowledgements.ts';
import { dumpHash } from './dump-hash.ts';
import { Load } from './load.ts';

t.setTimeout(1_200_000);

/** The last release without page deltas. */
const old = { version: '0.3.0', commit: '46f3c92a' };
const on = ['--page-deltas', 'on'];

t.test('under load and with an archive, a cluster goes to page deltas and back', async (t) => {
  const older = builtRelease(old.commit);
  const scratch = await temporaryDirectory(t);
  const archive = join(scratch, 'archive');
  const cluster = await TestCluster.empty(t, ['--backup-to', archive]);
  cluster.command = older;
  await cluster.populate(3);
  const load = await Load.start(cluster.addresses);
  t.teardown(() => load.close());
  await load.more(200);
  const restart = async (node: Node, command: string | undefined, flags: string[] = []) => {
    t.equal(await node.process.stop(), 0);
    cluster.command = command;
    await cluster.start(node, flags);
    await load.more(200);
  };
  const check = async (to: string) => {
    const { directory } = cluster.nodes[0];
    const { out } = await dqlited([
      'cluster',
      'upgrade-check',
      '--to',
      to,
      '--data-dir',
      directory,
      '--json',
    ]);
    return JSON.parse(out || '{}');
  };
  /** Follows the advice of `upgrade-check` until all servers run this version. */
  const moveTo = async (to: string, command: string | undefined, flags: string[]) => {
    for (let advice = { next: true, safe: false }; advice.next; ) {
      const isClear = () => advice.safe || advice.reason?.endsWith('--page-deltas off');
      await until(
        async () => {
          advice = await check(to);
          return isClear();
        },
        () => advice.reason,
      );
      const node = advice.next && cluster.at(advice.next.address);
      if (!advice.safe) await restart(node, undefined, ['--page-deltas', 'off']);
      else if (node) await restart(node, command, flags);
    }
  };
  const withDeltas = () =>
    cluster.nodes.filter(({ directory }) => existsSync(join(directory, 'deltas')));

  await moveTo(packageVersion(), undefined, on);
  await until(
    () => withDeltas().length === 3,
    () => 'all servers log deltas',
  );
  await load.more(500);
  const momentMs = Date.now();
  await load.more(200);

  cluster.command = older;
  const joiner = await cluster.add();
  await cluster.untilRoles({ voter: 3, standby: 1 });
  await load.more(200);
  const { commitIndex } = await cluster.status(await cluster.leader());
  await until(
    async () => (await cluster.status(joiner)).appliedIndex >= commitIndex,
    () => `a server of ${old.version} joins, and follows`,
  );

  await cluster.members.remove(BigInt(joiner.id));
  await joiner.process.stop();
  cluster.nodes.pop();
  await cluster.untilRoles({ voter: 3 });

  t.match(await check(old.version), { safe: false, reason: /--page-deltas off/ });
  await moveTo(old.version, older, []);
  t.strictSame(withDeltas(), []);
  await load.stop();
  t.strictSame(await load.check(), allWell, `none of ${load.acknowledged.length} writes is lost`);
  await cluster.untilApplied();
  const hashes = await Promise.all(cluster.addresses.map((address) => dumpHash(address)));
  t.equal(new Set(hashes).size, 1, 'all servers have the same database');
  // A clean shutdown completes the archive.
  for (const { process } of cluster.nodes) await process.stop();

  const lostFrom = (command: string, name: string, beforeMs?: number): number[] => {
    const file = join(scratch, name);
    const at = beforeMs === undefined ? [] : ['--at', new Date(beforeMs).toISOString()];
    execFileSync(command, ['restore', '--from', archive, '--database', 'app', ...at, file]);
    const query =
      'import sqlite3, sys; print(*(v for v, in sqlite3.connect(sys.argv[1]).execute("SELECT value FROM load")))';
    const values = new Set(
      String(execFileSync('python3', ['-c', query, file]))
        .split(' ')
        .map(Number),
    );
    const due = [...load.acknowledgedAtMs].filter(
      ([, atMs]) => atMs < (beforeMs ?? Number.POSITIVE_INFINITY),
    );
    return due.map(([value]) => value).filter((value) => !values.has(value));
  };
  t.strictSame(lostFrom(older, 'old.db'), [], `${old.version} restores every write`);
  t.strictSame(lostFrom(program, 'new.db'), [], 'so does this version');
  t.strictSame(lostFrom(program, 'moment.db', momentMs), [], 'also to a time with deltas');
  t.match(await dqlited(['backup', 'verify', '--from', archive, '--all']), { code: 0 });
});
