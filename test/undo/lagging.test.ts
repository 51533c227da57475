// Plan: long 17s, covers src/archive/writer/archive-writer.ts src/server/request-flush.ts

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
      err: /deleted and created again/,
    },
  );
});

t.test('an undo goes on without the last writes only if waiting cannot bring them', async (t) => {
  const patience = { abandonedMs: 1, stalledMs: 1, lockedMs: [0, 0] };
  const leaderWith = (archived) => ({
    lastIndex: async () => 9,
    flushArchive: async () => archived,
  });
  const stuck = async () => ({ index: 5, renewal: 1 });
  const outcomeOf = (follow, archived, mayLag = false, abandonedMs = 1) => {
    const later = new LaterCommits(follow, mayLag, { ...patience, abandonedMs });
    return later.catchUp(leaderWith(archived)).then(() => later.isComplete, String);
  };
  let renewal = 0;
  const renewed = async () => ({ index: 5, renewal: renewal++ });
  t.match(await outcomeOf(stuck, 5), /nothing was changed/, 'the writer is behind');
  t.match(
    await outcomeOf(renewed, undefined, false, 60_000),
    /nothing was changed/,
    'an older writer is',
  );
  t.equal(await outcomeOf(stuck, 5, true), false, 'a script is printed');
  t.equal(await outcomeOf(stuck, 9), false, 'the archive is a copy');
  t.equal(await outcomeOf(stuck, undefined), false, 'archiving is off');
  t.equal(await outcomeOf(async () => undefined, 5), false, 'the timeline has ended');

  const later = new LaterCommits(stuck, false, patience);
  t.equal(await later.readLocked(leaderWith(5)), false);
  await t.rejects(later.readLocked(leaderWith(5)), /nothing was changed/);
});
