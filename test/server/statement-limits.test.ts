// Plan: long

import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { daemonFor } from '../support/daemon.ts';
import { ask } from '../support/web-client.ts';

const numbers = 'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n';
const mebibyte = 1024 ** 2;

const flags = [
  ...['--max-value-size', `${40 * mebibyte}`],
  ...['--max-statement-size', '2000', '--max-temporary-size', `${32 * mebibyte}`],
  ...['--max-transaction-pages', '200'],
];

/** Statements that hit a limit, each with the end of its error message. */
const excessive = {
  [`${numbers}) SELECT count(*) FROM n`]: '--statement-timeout',
  'SELECT length(hex(zeroblob(30000000)))': '--max-value-size',
  'SELECT length(hex(zeroblob(18000000)))': '--max-temporary-size',
  [`${numbers} LIMIT 3000) SELECT max(v) FROM (SELECT hex(zeroblob(10000)) || i AS v FROM n ORDER BY v LIMIT 2999)`]:
    '--max-temporary-size',
  [`${numbers} LIMIT 2000) INSERT INTO t SELECT zeroblob(1000) FROM n`]: '--max-transaction-pages',
  [`SELECT 1 -- ${'x'.repeat(2000)}`]: '--max-statement-size',
};

t.test(
  'a statement that reaches a limit fails alone, and the error names the setting',
  async (t) => {
    const daemon = await daemonFor(t, flags);
    const open = (database: string) =>
      connect({ servers: [daemon.address], database, connections: 1 });
    const [client, other] = [await open('one'), await open('two')];
    await client.exec('CREATE TABLE t(v)');
    await other.session(async (session) => {
      await session.exec('CREATE TEMP TABLE mine AS SELECT 1 AS one');
      await session.exec('BEGIN');
      for (const [sql, setting] of Object.entries(excessive)) {
        // Only the endless statement gets a timeout, so that the others don't have to beat it.
        const timeout = { method: 'PUT', body: setting === '--statement-timeout' ? '200' : '0' };
        const url = `http://${daemon.address}/api/settings/statementTimeout`;
        t.match(await ask(url, timeout), { status: 200 });
        const run = async () =>
          void (sql.includes('INSERT') ? await client.exec(sql) : await client.query(sql).all());
        await t.rejects(
          run,
          { message: new RegExp(`${setting}(: see "dqlited settings")?$`) },
          setting,
        );
        t.match(await session.query('SELECT one FROM mine').all(), [{ one: 1 }]);
      }
      await session.exec('COMMIT');
    });
    t.match(await client.query('SELECT count(*) AS n FROM t').all(), [{ n: 0 }]);
    await client.close();
    await other.close();
  },
);
