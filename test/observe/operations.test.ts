import t from 'tap';
import { auditOf } from '../support/audit.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonWith, temporaryDirectory } from '../support/daemon.ts';
import { databaseFor } from '../support/database.ts';
import { until, untilLogged } from '../support/until.ts';

t.test('the commands that look into a running server, and change it', async (t) => {
  const directory = await temporaryDirectory(t);
  const daemon = await daemonWith(t, { directory });
  const run = (...args: string[]) => dqlited([...args, '--data-dir', directory]);
  const database = await databaseFor(t, [daemon.address], 'app');
  await database.exec('CREATE TABLE t (x)');

  const sql = 'WITH c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT max(x) FROM c';
  const endless = database.query(sql).all();
  const failure = t.rejects(endless, { message: /interrupted/ });
  let sessions = { code: 0, out: '', err: '' };
  await until(
    async () => {
      sessions = await run('sessions');
      return sessions.out.includes('WITH c(x)');
    },
    () => sessions.out,
  );
  const id = /^(\d+) +127\.0\.0\.1.* app /m.exec(sessions.out)?.[1] ?? '';
  t.match((await run('top')).out, /leads, survives 0 more failures[\s\S]*SELECT max\(x\)/);
  t.match(await run('kill', id), { code: 0, err: /the statement was interrupted/ });
  await failure;
  const ended = { name: 'a command on this machine', connection: Number(id), ended: 'statement' };
  await until(
    () => auditOf(daemon.log(), 'client interrupted').length > 0,
    () => daemon.log(),
  );
  t.match(auditOf(daemon.log(), 'client interrupted'), [ended]);
  t.match(await run('kill', id), { code: 1, err: /has no running statement/ });
  t.match(await run('kill', '999'), { code: 1, err: /no such connection/ });
  t.match(await run('kill', 'all'), { code: 2 });
  t.equal(auditOf(daemon.log(), 'client interrupted').length, 1, 'nothing else was ended');

  t.match(await run('settings', 'slow-statement'), { out: /slow-statement +1000 / });
  t.match(await run('settings', 'slow-statement', 'soon'), { code: 2, err: /must be a time/ });
  t.match(await run('settings', 'address', 'a:1'), { code: 2, err: /needs a restart/ });
  t.match(await run('settings', 'nothing'), { code: 2, err: /there is no setting/ });
  t.equal((await run('settings', 'slow-statement', '1')).code, 0);
  t.match(await run('settings', 'slow-statement'), { out: /1 \(changed\)/ });
  // Any finite query might beat the threshold, so run an endless one until the server itself has
  // measured more than that.
  const runSlow = async (mark: string): Promise<void> => {
    const interrupted = t.rejects(database.query(`${sql} AS run_${mark}`).all(), /interrupted/);
    let slow: { id: number } | undefined;
    await until(
      async () => {
        slow = JSON.parse((await run('sessions', '--json')).out).find(({ forMs }) => forMs > 1);
        return slow !== undefined;
      },
      () => `statement ${mark} has run for more than 1 ms`,
    );
    await run('kill', String(slow?.id));
    await interrupted;
  };
  const logged = (mark: string): Promise<void> => untilLogged(daemon, `run_${mark}`);
  await runSlow('one');
  await logged('one');
  await run('settings', 'log-level', 'error');
  await runSlow('two');
  // Run another query before restoring the log level. The server logs a slow statement only after
  // it has sent the response, so it takes another response to prove that the server has finished
  // with the statement marked "two".
  await database.query('SELECT 1').all();
  await run('settings', 'log-level', 'info');
  await runSlow('three');
  await logged('three');
  t.notMatch(daemon.log(), 'run_two', 'there was no warning while the level was error');
});
