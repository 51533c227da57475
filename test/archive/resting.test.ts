// Plan: long

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { decodeHolder } from '../../src/archive/format/holder.ts';
import { ArchiveHeartbeats } from '../../src/server/archive-heartbeats.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';
import { sqlite3 } from './restored.ts';

// The first run builds an old release.
t.setTimeout(900_000);

async function site(t, count) {
  const to = await temporaryDirectory(t);
  const out = join(await temporaryDirectory(t), 'app.db');
  const cluster = await steadyCluster(t, count, ['--backup-to', to]);
  const sql = (text) => dqlited(['sql', '--servers', cluster.addresses.join(), 'app', text]);
  await sql('CREATE TABLE t (v); INSERT INTO t VALUES (1)');
  const lease = () => {
    const name = readdirSync(to, { recursive: true }).find((one) => one.endsWith('/writer'));
    return name === undefined ? {} : decodeHolder(readFileSync(join(to, name)));
  };
  return {
    to,
    cluster,
    sql,
    lease,
    untilLease: (isMeant, what) =>
      until(
        () => isMeant(lease()),
        () => `${what}: ${JSON.stringify(lease())}`,
      ),
    restore: (...flags) => dqlited(['restore', '--from', to, '--database', 'app', out, ...flags]),
    values: () => sqlite3(out, 'SELECT group_concat(v) FROM t'),
  };
}

t.test('an idle cluster leaves its archive alone, and still restores and fails over', async (t) => {
  const { cluster, lease, restore, sql, to, untilLease, values } = await site(t, 3);
  await untilLease(({ idleUntilMs, leads }) => idleUntilMs && !leads, 'a follower rests');
  for (const node of cluster.nodes) {
    await until(
      async () => {
        const askedMs = Date.now();
        const { ageMs } = (await cluster.status(node)).archive;
        return askedMs - ageMs > lease().completeMs + 4000;
      },
      () => `${node.address} knows more than the lease object says`,
    );
  }
  t.match(await dqlited(['backup', 'verify', '--from', to]), { code: 0 });
  t.match(await dqlited(['backup', 'list', '--from', to]), { code: 0, err: /was idle/ });

  const writer = cluster.at(lease().address);
  await writer.process.kill();
  const at = ['--at', new Date(lease().completeMs + 2000).toISOString()];
  t.match(await restore(...at), { code: 0, err: /warning: the cluster was idle at/ });
  t.equal(values(), '1');

  await sql('INSERT INTO t VALUES (2)');
  const writtenMs = Date.now();
  await untilLease(({ completeMs }) => completeMs > writtenMs, 'another member has taken over');
  t.same(await restore(...at).then(({ err }) => /warning/.test(err)), false);
  await restore();
  t.equal(values(), '1,2');
  t.equal(lease().end.timeline, '000001');
});

t.test('the writer rests while a member is down, which is no rival when it returns', async (t) => {
  const { cluster, lease, untilLease } = await site(t, 3);
  await untilLease(({ idleUntilMs, leads }) => idleUntilMs && !leads, 'a follower rests');
  const { address, run } = lease();
  const leader = await cluster.leader();
  const other = cluster.nodes.find((node) => node !== leader && node.address !== address);
  await other.process.kill();
  await untilLease(({ restMs }) => restMs === undefined, 'the writer misses the member');
  await untilLease(({ restMs }) => restMs > 0, 'the writer rests again');
  await cluster.start(other);
  await until(
    async () => (await cluster.status(other)).archive.ageMs < 5000,
    () => 'the member knows that the archive is current',
  );
  t.match((await cluster.status(other)).archive, { writer: address, problem: undefined });
  t.equal(lease().run, run);
});

t.test('a member that still follows the leader does not count as down', async (t) => {
  const dial = () => {
    throw new Error('there is no route to the member');
  };
  const members = [2n, 3n].map((id) => ({ id, address: `127.0.0.1:${id}` }));
  t.same(await new ArchiveHeartbeats(dial, async () => ['3']).send(members, ''), ['3']);
});
