/**
 * Uses a database at its limit on connections. ../connection-limits.test.ts describes the steps and
 * the report.
 *
 * Usage: `limits.mjs PACKAGES DRIVER ADDRESS DATABASE LIMIT ROUNDS`
 */
import { createRequire } from 'node:module';

const [packages, name, address, database, ...numbers] = process.argv.slice(2);
const [limit, rounds] = numbers.map(Number);
const load = createRequire(`${packages}/`);
const url = `${name === 'ws' ? 'ws' : 'http'}://${address}/${database}/`;
const insert = 'INSERT INTO t VALUES (1)';

/** Each driver's `begin` opens a transaction, and returns the function that writes and commits. */
function libsqlClient() {
  const client = load('@libsql/client').createClient({ url });
  return {
    run: (sql) => client.execute(sql),
    async begin() {
      const transaction = await client.transaction('deferred');
      await transaction.execute('SELECT 1');
      return () => transaction.execute(insert).then(() => transaction.commit());
    },
  };
}

/** Like an application that connects for each web request, and leaves its streams open. */
function serverless() {
  const connect = () => load('@tursodatabase/serverless').connect({ url });
  return {
    run: (sql) => connect().exec(sql),
    async begin() {
      const connection = connect();
      await connection.exec('BEGIN');
      await connection.exec('SELECT 1');
      return () => connection.exec(insert).then(() => connection.exec('COMMIT'));
    },
  };
}

function libsql() {
  const Database = load('libsql');
  return {
    run(sql) {
      const connection = new Database(url);
      connection.prepare(sql).all();
      connection.close();
    },
    begin() {
      const connection = new Database(url);
      connection.exec('BEGIN');
      connection.prepare('SELECT 1').all();
      return () => {
        connection.exec(insert);
        connection.exec('COMMIT');
        connection.close();
      };
    },
  };
}

const driver = { http: libsqlClient, ws: libsqlClient, serverless, libsql }[name]();
const inParallel = (length, work) => Promise.all(Array.from({ length }, (_, i) => work(i)));

await inParallel(limit, async () => {
  for (let round = 0; round < rounds; round++) {
    await driver.run('SELECT count(*) FROM t');
    await driver.run(insert);
    await (await driver.begin())();
  }
});

const admitted = await inParallel(limit, () => driver.begin());
const refusals = [];
let late = 0;
async function tryLate() {
  let finish;
  try {
    finish = await driver.begin();
  } catch (error) {
    refusals.push(error.message);
    return;
  }
  await finish();
  late++;
}
await tryLate();
const excess = late;
await inParallel(3 * limit, async (i) => {
  await admitted[i]?.();
  for (let round = 0; round < rounds; round++) await tryLate();
});
process.stdout.write(JSON.stringify({ excess, late, refusals }), () => process.exit());
