/**
 * Drives `@libsql/client` with commands from stdin, which ../failed-transactions.test.ts describes.
 *
 * Usage: `driver.mjs PACKAGES SCHEME ADDRESS DATABASE`
 */
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';

const [packages, scheme, address, database] = process.argv.slice(2);
const { createClient } = createRequire(`${packages}/`)('@libsql/client');
const usualFetch = (request) => fetch(request);
let send = usualFetch;
const client = createClient({
  url: `${scheme}://${address}/${database}/`,
  fetch: (request) => send(request),
});

/** Runs a statement of the transaction with a different `fetch`. */
function executeWith(sql, otherFetch) {
  send = (request) => {
    send = usualFetch;
    return otherFetch(request);
  };
  return transaction.execute(sql);
}

let transaction;
const commands = {
  begin: async () => {
    transaction = await client.transaction('write');
  },
  read: (sql) => transaction.execute(sql),
  write: (sql) => transaction.execute(sql),
  cancel: (sql) =>
    executeWith(sql, (request) => fetch(request, { signal: AbortSignal.timeout(300) })),
  drop: (sql) =>
    executeWith(sql, async (request) => {
      await (await fetch(request)).text();
      throw new Error('canceled');
    }),
  commit: () => transaction.commit(),
  rollback: () => transaction.rollback(),
  alone: (sql) => client.execute(sql),
};

for await (const line of createInterface(process.stdin)) {
  const [command, ...words] = line.split(' ');
  const response = await commands[command](words.join(' ')).then(
    () => 'ok',
    (error) => `error ${JSON.stringify(error.message)}`,
  );
  process.stdout.write(`${response}\n`);
}
client.close();
