// Reads programs from stdin, runs each on a new file with native SQLite, and prints the results.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const { DatabaseSync } = process.getBuiltinModule('node:sqlite');

function resultOf(database, sql) {
  try {
    const statement = database.prepare(sql);
    statement.setReadBigInts(true);
    statement.setReturnArrays(true);
    const rows = statement.all().map((row) => row.map((value) => `${typeof value} ${value}`));
    return JSON.stringify([statement.columns().map(({ name }) => name), ...rows]);
  } catch (error) {
    return `failure ${error.errcode} ${error.message}`;
  }
}

const results = JSON.parse(readFileSync(0, 'utf8')).map((statements, i) => {
  const options = { defensive: false, enableDoubleQuotedStringLiterals: true };
  const database = new DatabaseSync(join(process.argv[2], `${i}.db`), options);
  // The settings with which C dqlite opens a connection.
  database.exec('PRAGMA synchronous=OFF; PRAGMA journal_mode=WAL; PRAGMA foreign_keys=ON');
  const all = statements.map((sql) => resultOf(database, sql));
  database.close();
  return all;
});
process.stdout.write(JSON.stringify(results));
