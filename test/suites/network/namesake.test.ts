// Plan: long 25s, covers src/cluster/members

import { cpSync, rmSync } from 'node:fs';
import t from 'tap';
import { readOriginal } from '../../../src/storage/directory/clone-marker.ts';
import { program } from '../../support/daemon.ts';
import { until } from '../../support/until.ts';
import { ipOf, needsSite, Site } from './site.ts';

t.setTimeout(1800_000);

const next = (n: number) => (n % 3) + 1;

t.test("a clone that resolves its original's name to itself stays out", needsSite, async (t) => {
  const site = await Site.open(t, { bindsName: true });
  await site.form();
  await site.untilRedundant();
  for (const isLeader of [true, false]) {
    const n = isLeader ? await site.leader() : next(await site.leader());
    rmSync(site.dataDir(4), { recursive: true, force: true });
    site.signal(n, 'SIGSTOP');
    cpSync(site.dataDir(n), site.dataDir(4), {
      recursive: true,
      filter: (path) => !path.endsWith('.sock'),
    });
    site.signal(n, 'SIGCONT');
    site.writeEtc(4, 'hosts', `${ipOf(4, 4)} db${n}.test`);
    const flags = ['--address', `db${n}.test:9001`, '--cluster', site.list.join()];
    const sql = [program, 'sql', '--servers', `${ipOf(4, 4)}:9001`, 'app', 'DELETE FROM t'];
    site.start(4, flags);
    // A clone exits if the members were too slow for its first check.
    await until(
      () => /this server is a clone/.test(site.log(4)),
      () => site.log(4),
    );
    await site.discard(4);

    await site.kill(n);
    site.start(4, flags);
    await site.until('the clone to refuse its clients', async () =>
      /this server is a clone/.test((await site.run(4, ...sql)).output),
    );
    site.start(n);
    await site.untilWritable([1, 2, 3]);
    await site.kill(4);
    await site.untilRedundant();
  }
  for (const n of [1, 2, 3]) t.equal(await readOriginal(site.dataDir(n)), undefined);
  t.strictSame((await site.audit()).lost, []);
});
