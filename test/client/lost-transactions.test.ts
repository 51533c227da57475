import t from 'tap';
import { errorTable } from '../../src/base/errors.ts';
import { connect, libsqlClient } from '../../src/client/index.ts';
import { ScriptedServer } from './scripted-server.ts';

const insert = 'INSERT INTO t VALUES (1)';
const { leadershipLost } = errorTable;

/** Begins a transaction as Drizzle and Kysely do, on a server that fails `sql` in the given way. */
async function transactionWith(t, sql, mishap) {
  const server = await ScriptedServer.for(t);
  const database = await connect(`dqlite://${server.address}/app`);
  t.teardown(() => database.close());
  server.fail(sql, mishap);
  return libsqlClient(database).transaction('write');
}

for (const [sql, mishap] of [
  [insert, 'closed'],
  [insert, leadershipLost.wire],
  [`${insert} RETURNING n`, 'closed after a row'],
  ['SELECT n FROM t', 'closed'],
  ['SELECT n FROM t', 'closed after a row'],
]) {
  t.test(`a transaction may be retried if ${sql} ends with: ${mishap}`, async (t) => {
    const transaction = await transactionWith(t, sql, mishap);
    await t.rejects(transaction.execute(sql), { retryable: true });
    await t.rejects(transaction.execute(insert), { retryable: true }, 'nothing runs outside it');
    await t.rejects(transaction.commit(), { retryable: true });
  });
}

for (const mishap of ['closed', leadershipLost.wire]) {
  t.test(`the outcome is unknown if COMMIT ends with: ${mishap}`, async (t) => {
    const transaction = await transactionWith(t, 'COMMIT', mishap);
    await transaction.execute(insert);
    await t.rejects(transaction.commit(), { name: 'ConnectionError', retryable: false });
  });
}
