// Runs in a pod. Several clients insert rows, and print "WRITER ID TIME" for each acknowledged one.
import { setTimeout as pause } from 'node:timers/promises';

const [library, url, count] = process.argv.slice(1);
const { connect } = await import(library);
const pauseMs = 200;

async function write(writer) {
  await pause((writer * pauseMs) / count);
  const database = await connect(url);
  await database.exec('CREATE TABLE IF NOT EXISTS writes (id TEXT)');
  for (; ; await pause(pauseMs)) {
    const id = crypto.randomUUID();
    try {
      await database.run('INSERT INTO writes VALUES (?)', [id]);
      process.stdout.write(`${writer} ${id} ${Date.now()}\n`);
    } catch (error) {
      process.stdout.write(`failed: ${error.message}\n`);
    }
  }
}

process.on('SIGTERM', () => process.exit());
await Promise.all(Array.from({ length: count }, (_, writer) => write(writer)));
