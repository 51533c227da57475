// Plan: long

import t from 'tap';
import { LaterCommits } from '../../src/undo/later-commits.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { TestCluster } from '../support/test-cluster.ts';

t.setTimeout(600_000);

t.test('an undo has the last writes archived at once, whichever server does that', async (t) => {
  const archive = await temporaryDirectory(t);
  const cluster = await TestCluster.empty(t, ['--backup-to', archive, '--backup-interval', '1h']);
  await cluster.populate(3);
  const proxy = await FaultyProxy.before(t, cluster.addresses);
  const servers = ['--servers', cluster.addresses.join()];
  const sql = (text) => dqlited(['sql', ...servers, 'app', text]);
  await dqlited(['backup', 'snapshot', ...servers]);
  await sql(
    'CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 10); UPDATE t SET v = 0',
  );
  await dqlited(['backup', 'snapshot', ...servers]);
  const { out } = await dqlited(['history', 'app', '--from', archive]);
  const [, id] = out.match(/^(\S+) .*1 updated/m);
  proxy.arm({ atText: 'BEGIN EXCLUSIVE', action: () => sql('REPLACE INTO t VALUES (1, 0)') });
  t.match(
    await dqlited([
      'undo',
      'app',
      id,
      '--from',
      archive,
      '--servers',
      proxy.addresses.join(),
      '--yes',
    ]),
    {
      code: 1,
      err: /deleted and created again since \(commit \d+\)/,
    },
  );
});

t.test('an undo waits longer for an archive that has a writer, and then goes on', async (t) => {
  const patience = { abandonedMs: 0, stalledMs: 600_000, lockedMs: 0, lockedAttempts: 2 };
  const leaderWith = (archived) => ({
    lastIndex: async () => 9,
    flushArchive: async () => archived,
  });
  /** An archive that catches up when it is read for the fourth time. */
  const slow = (isRenewed = false) => {
    let reads = 0;
    return async () => ({ index: ++reads < 4 ? 5 : 9, renewal: isRenewed ? reads : 1 });
  };
  const isComplete = async (follow, archived, more = {}) => {
    const later = new LaterCommits(follow, { ...patience, ...more });
    await later.catchUp(leaderWith(archived));
    return later.isComplete;
  };
  const impatient = { abandonedMs: 600_000, stalledMs: 0 };
  t.equal(await isComplete(slow(), 5), true, 'the writer is behind');
  t.equal(await isComplete(slow(), 5, impatient), false, 'it has stalled');
  t.equal(await isComplete(slow(true), undefined, impatient), false, 'an older writer has');
  t.equal(await isComplete(slow(), 9), false, 'the archive is a copy');
  t.equal(await isComplete(slow(), undefined), false, 'archiving is off');
  t.equal(await isComplete(async () => undefined, 5), false, 'the timeline has ended');

  const later = new LaterCommits(slow(), patience);
  t.strictSame([await later.readLocked(leaderWith(5)), later.isComplete], [false, true]);
  t.strictSame([await later.readLocked(leaderWith(5)), later.isComplete], [true, false]);
});
