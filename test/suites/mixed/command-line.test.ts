// Plan: long

import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { sqlite } from '../../support/native-sqlite.ts';
import { cNodeMissing } from '../interop/c-node.ts';
import { MixedCluster } from './mixed-cluster.ts';

t.test(
  'the commands `dump`, `cluster list` and `cluster remove --force` work with C servers',
  { skip: cNodeMissing() ?? false, timeout: 180_000 },
  async (t) => {
    const cluster = await MixedCluster.create(t, { firstPort: 22700 });
    const first = await cluster.add('C');
    const servers = ['--servers', first.address];

    const database = await connect({ servers: [first.address], database: 'dumped' });
    // Write 5 MB, which is enough to make an old C server checkpoint its write-ahead log. This is
    // needed because `dqlited dump` cannot handle a non-empty write-ahead log.
    await database.exec('CREATE TABLE t AS SELECT 7 AS x, zeroblob(5000000)');
    database.close();
    const file = join(await temporaryDirectory(t), 'dumped.db');
    t.match(await dqlited(['dump', 'dumped', file, ...servers]), { code: 0, err: /no digest/ });
    t.equal(sqlite(file, 'SELECT x FROM t'), '7\n');

    const second = await cluster.add('C');
    const list = await dqlited(['cluster', 'list', ...servers]);
    t.match(list, { code: 0, out: /ROLE +REACHABLE +DOMAIN +WEIGHT\n/ });
    t.match(list.out, new RegExp(`${second.address} +voter +yes`));
    const removed = await dqlited(['cluster', 'remove', second.address, '--force', ...servers]);
    t.match(removed, { code: 0, err: /was removed/ });
    t.equal((await cluster.roles()).size, 1);
  },
);
