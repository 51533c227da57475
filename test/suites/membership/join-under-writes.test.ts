// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { askControl } from '../../../src/observe/control.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { numberSetting } from '../../support/settings.ts';
import { until } from '../../support/until.ts';

// Allow extra time, because this test takes several times as long on a busy machine.
t.setTimeout(300_000);

/** Each row has 200 kB. */
const rowCount = numberSetting('JOIN_ROWS', { short: 50, full: 50, nightly: 200 });
const flags = ['--max-log-size', '1MiB', '--role-interval', '200'];

t.test('a server that joins under heavy writes gets one snapshot, and then the log', async (t) => {
  const [first, second] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  const leader = await startDaemon({ directory: first, flags });
  t.teardown(() => leader.kill());
  const database = await connect({ servers: [leader.address], database: 'app', timeoutMs: 60_000 });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  const write = (id: number) =>
    database.exec('INSERT OR REPLACE INTO t VALUES (?, randomblob(200000))', [id % rowCount]);
  for (let id = 0; id < rowCount; id++) await write(id);
  let isWriting = true;
  const writing = (async () => {
    for (let id = 0; isWriting; id++) await write(id);
  })();
  t.teardown(() => {
    isWriting = false;
  });

  const joining = [...flags, '--join', leader.address];
  const joiner = await startDaemon({ directory: second, id: 2, flags: joining });
  t.teardown(() => joiner.kill());
  const statusOf = (directory: string) => askControl(directory, 'status', 30_000);
  // Wait until the new server has applied another `rowCount` entries. That takes long enough for the
  // leader to take snapshots in the meantime, even on a fast machine.
  const { commitIndex } = await statusOf(first);
  await until(
    async () => (await statusOf(second)).appliedIndex > commitIndex + rowCount,
    () => 'the new server follows the writes',
    3,
  );
  const metrics = await (await fetch(`http://${joiner.address}/metrics`)).text();
  isWriting = false;
  await writing;
  t.match(metrics, /^dqlited_snapshots_received_total 1$/m);
});
