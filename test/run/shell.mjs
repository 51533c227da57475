// Runs the SQL on each line of stdin, and prints its rows or its error. See application.ts.
import { createInterface } from 'node:readline';

const { DatabaseSync } = process.getBuiltinModule('node:sqlite');
// biome-ignore lint/style/noProcessEnv: this is how applications find the extension
new DatabaseSync(':memory:', { allowExtension: true }).loadExtension(process.env.DQLITED_EXTENSION);
const database = new DatabaseSync(process.argv[2]);

const reply = (value) => process.stdout.write(`${JSON.stringify(value)}\n`);
reply(process.pid);
for await (const line of createInterface({ input: process.stdin })) {
  try {
    reply({ rows: database.prepare(JSON.parse(line)).all().map(Object.values) });
  } catch ({ errcode, message }) {
    reply({ code: errcode, message });
  }
}
