// Plan: long, shared-servers

import t, { type Test } from 'tap';
import { connect } from '../../../src/client/index.ts';
import { LibsqlStream } from '../../support/libsql.ts';
import { sharedCluster } from '../../support/shared-servers.ts';

const cluster = await sharedCluster();
const { address: leader } = await cluster.leader();
const follower = cluster.addresses.find((address) => address !== leader);
const other = await connect(`dqlite://${leader}/app`);
t.teardown(() => other.close());
await other.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, n); INSERT INTO t VALUES (1, 0), (2, 0)');

/** Runs a statement, and returns `ok` or the error message. */
type Run = (sql: string) => Promise<string>;

function overLibsql(address: string | undefined): Run {
  const stream = new LibsqlStream(`http://${address}/app`);
  return async (sql) => (await stream.execute(sql)).message ?? 'ok';
}

const frontEnds: Record<string, (t: Test) => Run | Promise<Run>> = {
  'libSQL on the leader': () => overLibsql(leader),
  'libSQL on a follower': () => overLibsql(follower),
  async 'our client'(t) {
    const database = await connect(`dqlite://${follower}/app`, { connections: 1 });
    t.teardown(() => database.close());
    return (sql) =>
      database.run(sql).then(
        () => 'ok',
        (error) => error.message,
      );
  },
};

for (const [name, open] of Object.entries(frontEnds)) {
  t.test(`${name}: a write fails only if what its transaction has read has changed`, async (t) => {
    const run = await open(t);
    for (const [begin, commit] of [
      ['BEGIN', 'COMMIT'],
      ['SAVEPOINT s', 'RELEASE s'],
    ]) {
      for (const changed of [1, 2]) {
        t.equal(await run(begin), 'ok');
        t.equal(await run('SELECT n FROM t WHERE id = 1'), 'ok');
        await other.exec('UPDATE t SET n = n + 1 WHERE id = ?', [changed]);
        t.match(await run('INSERT INTO t (n) VALUES (0)'), changed === 1 ? /locked/ : /^ok$/);
        t.equal(await run(commit), 'ok');
        const { rowsAffected } = await other.exec('DELETE FROM t WHERE id > 2');
        t.equal(rowsAffected, changed === 1 ? 0 : 1);
      }
    }
  });
}
