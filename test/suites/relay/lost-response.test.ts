// Plan: long, downloads

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { FaultyProxy } from '../../support/faulty-proxy.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { cNodeMissing, startCNode } from '../interop/c-node.ts';
import { goProgram } from '../interop/tools.ts';

t.setTimeout(600_000);

const go = goProgram(join(import.meta.dirname, '../interop/go/v3/transactions'));

/** Counts the rows that go-dqlite stores if it loses the response to an `Exec`, and to a `Commit`. */
async function rowsAfterLostResponses(t, address, database) {
  const proxy = await FaultyProxy.before(t, [address]);
  const connection = await SqlConnection.open(Number(address.split(':')[1]), database);
  t.teardown(() => connection.close());
  await connection.exec('CREATE TABLE t (v)');
  for (const [atText, script] of [
    ['INSERT', 'alone INSERT INTO t VALUES (1)'],
    ['COMMIT', 'begin\nwrite INSERT INTO t VALUES (2)\ncommit'],
  ]) {
    proxy.arm({ atText, losesAnswer: true });
    const run = promisify(execFile)(go.command, ['dqlite', proxy.addresses[0], database]);
    run.child.stdin.end(script);
    await run;
    t.ok(proxy.arm(undefined), `the response to ${atText} was lost`);
  }
  return String(await connection.query('SELECT count(*) FROM t GROUP BY v'));
}

t.test(
  'go-dqlite resends the same writes to a relay, a leader and a C server',
  { skip: go.missing ?? cNodeMissing() ?? false },
  async (t) => {
    const node = await startCNode({ directory: await temporaryDirectory(t) });
    t.teardown(() => node.kill());
    const reference = await rowsAfterLostResponses(t, node.address, 'app');
    t.equal(reference, '2,1', 'database/sql resends an Exec, but no transaction');

    const cluster = await TestCluster.of(t, 3);
    const leader = await cluster.leader();
    t.equal(await rowsAfterLostResponses(t, leader.address, 'direct'), reference);

    const relay = cluster.nodes.find((one) => one !== leader);
    await relay.process.kill();
    await cluster.start(relay, ['--client-address', relay.address]);
    t.equal(await rowsAfterLostResponses(t, relay.address, 'relayed'), reference);
  },
);
