// Like ../http/workload.mjs, but for @libsql/client with a token. Given a FILE, it only tries to
// sync an embedded replica there, and prints the error.
//
// Usage: `node workload.mjs FOLDER URL TOKEN [FILE]`, where FOLDER is the directory with the
// installed packages.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

const [, , directory, url, authToken, file] = process.argv;
const { createClient } = createRequire(join(directory, 'package.json'))('@libsql/client');
const print = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);

if (file !== undefined) {
  try {
    await createClient({ url: `file:${file}`, syncUrl: url, authToken }).sync();
  } catch (error) {
    print(String(error));
  }
  process.exit();
}

const database = createClient({ url, authToken });
await database.batch(['CREATE TABLE notes (text)', 'CREATE TABLE load (value)'], 'write');
for (const [text, end] of Object.entries({ kept: 'commit', undone: 'rollback' })) {
  const transaction = await database.transaction('write');
  await transaction.execute({ sql: 'INSERT INTO notes VALUES (:text)', args: { text } });
  await transaction[end]();
}
print({ texts: (await database.execute('SELECT text FROM notes')).rows.map(({ text }) => text) });
process.stdin.resume();
for (let value = 0; !process.stdin.readableEnded; value++) {
  await database.execute({ sql: 'INSERT INTO load VALUES (?)', args: [value] }).then(
    () => print({ value }),
    (error) => print({ value, error: String(error) }),
  );
  await pause(20);
}
process.exit();
