import t from 'tap';
import { SqlRunner } from '../../src/cli/sql-runner.ts';
import { ScriptedServer } from '../client/scripted-server.ts';
import { until } from '../support/until.ts';
import { sqlCommand } from './sql-command.ts';

t.test('after a lost transaction no statement runs until the transaction is ended', async (t) => {
  const server = await ScriptedServer.for(t);
  const runner = new SqlRunner([server.address], 'app');
  t.teardown(() => runner.close());
  const run = (sql) => runner.query(sql, () => {}, undefined);
  await run('BEGIN');
  const connection = await runner.connect(undefined);
  server.disconnect();
  await until(() => !connection.usable, 'the end of the connection');

  for (const sql of ['DELETE FROM a', 'DELETE FROM b', 'COMMIT']) {
    await t.rejects(run(sql), { message: /rolled back: run it again/ });
  }
  t.equal(runner.inTransaction, false);
  await run('DELETE FROM c');
  t.strictSame(server.asked, ['BEGIN', 'DELETE FROM c']);
});

t.test(
  'a lost answer is told as unknown exactly when the statement may be committed',
  async (t) => {
    const unknown = /may have been executed/;
    const rolledBack = /was rolled back/;
    for (const [script, lost, told] of [
      ['DELETE FROM a;', 'DELETE FROM a;', unknown],
      ['DELETE FROM a RETURNING b;', 'DELETE FROM a RETURNING b;', unknown],
      ['BEGIN; DELETE FROM a; COMMIT;', 'DELETE FROM a;', rolledBack],
      ['BEGIN; DELETE FROM a; COMMIT;', 'COMMIT;', unknown],
      ['SAVEPOINT a; SAVEPOINT b; RELEASE b; RELEASE a;', 'RELEASE b;', rolledBack],
      ['SAVEPOINT a; SAVEPOINT b; RELEASE b; RELEASE a;', 'RELEASE a;', unknown],
    ]) {
      const server = await ScriptedServer.for(t);
      server.fail(lost, 'closed');
      t.match(await sqlCommand(server.address, ['app', script]), { code: 1, err: told }, lost);
      t.equal(server.asked.at(-1), lost, 'nothing runs behind it');
    }
  },
);

t.test('a query does not run again when its first rows are printed', async (t) => {
  const server = await ScriptedServer.for(t);
  server.fail('SELECT n', 'closed after a row');
  const ended = await sqlCommand(server.address, ['app', '--format', 'csv', 'SELECT n']);
  t.match(ended, { code: 1, out: /^n\n1\n$/ });
});
