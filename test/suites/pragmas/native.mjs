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

function open(path) {
  const database = new DatabaseSync(path, {
    defensive: false,
    enableDoubleQuotedStringLiterals: true,
  });
  // The settings with which C dqlite opens a connection.
  database.exec('PRAGMA synchronous=OFF; PRAGMA journal_mode=WAL; PRAGMA foreign_keys=ON');
  database.exec('PRAGMA secure_delete=ON');
  return database;
}

const results = JSON.parse(readFileSync(0, 'utf8')).map((steps, i) => {
  const path = join(process.argv[2], `${i}.db`);
  const own = open(path);
  const other = steps.some(({ isOthers }) => isOthers) ? open(path) : undefined;
  const all = steps.map(({ isOthers, sql }) => resultOf(isOthers ? other : own, sql));
  own.close();
  other?.close();
  return all;
});
process.stdout.write(JSON.stringify(results));
