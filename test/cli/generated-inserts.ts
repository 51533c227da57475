// Generates scripts whose runs of INSERTs `dqlited sql` may join, to compare with other ways to run them.

import type { Random } from '../../src/base/random.ts';
import { minJoinedRows } from '../../src/cli/sql/statement-sender.ts';

/** Tables `t(id, a, b, c)`, with whatever could tell a joined INSERT from separate ones. */
export const schemas: Readonly<Record<string, string>> = {
  untyped: 'CREATE TABLE t(id INTEGER PRIMARY KEY, a, b, c);',
  affinities: 'CREATE TABLE t(id INT UNIQUE, a TEXT, b NUMERIC, c REAL);',
  'no constraints': 'CREATE TABLE t(id, a INTEGER, b BLOB, c);',
  'without rowid': 'CREATE TABLE t(id INT PRIMARY KEY, a, b, c) WITHOUT ROWID;',
  strict: 'CREATE TABLE t(id INT, a ANY, b ANY, c ANY) STRICT;',
  autoincrement: 'CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, a, b, c CHECK (id >= 0));',
  ignoring: 'CREATE TABLE t(id INTEGER PRIMARY KEY ON CONFLICT IGNORE, a, b, c);',
  replacing: 'CREATE TABLE t(id INTEGER PRIMARY KEY, a UNIQUE ON CONFLICT REPLACE, b, c);',
  failing: 'CREATE TABLE t(id UNIQUE ON CONFLICT FAIL, a, b, c);',
  'rolling back': 'CREATE TABLE t(id UNIQUE ON CONFLICT ROLLBACK, a, b, c);',
  'counters as defaults':
    'CREATE TABLE t(id INTEGER PRIMARY KEY, a, b, c, n DEFAULT (changes()), r DEFAULT (last_insert_rowid()));',
  trigger: `CREATE TABLE t(id INTEGER PRIMARY KEY, a, b, c);
    CREATE TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO log VALUES (changes(), last_insert_rowid()); END;`,
  'temporary trigger': `CREATE TABLE t(id INTEGER PRIMARY KEY, a, b, c);
    CREATE TEMP TRIGGER r BEFORE INSERT ON t BEGIN INSERT INTO log VALUES (changes(), new.id); END;`,
  view: `CREATE TABLE u(id UNIQUE, a, b, c); CREATE VIEW t AS SELECT * FROM u;
    CREATE TRIGGER r INSTEAD OF INSERT ON t BEGIN INSERT INTO u VALUES (new.id, new.a, changes(), new.c); END;`,
  child: `CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE t(id REFERENCES p, a, b, c);
    INSERT INTO p WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 9999) SELECT i FROM n;`,
  // The row with the id 50 refers to the next one.
  'own child':
    'CREATE TABLE t(id INTEGER PRIMARY KEY, a, b, c, up AS (iif(id = 50, 51, NULL)) STORED REFERENCES t);',
  'deferred child':
    'CREATE TABLE t(id INTEGER PRIMARY KEY, a, b, c, up AS (iif(id = 50, 51, NULL)) STORED REFERENCES t DEFERRABLE INITIALLY DEFERRED);',
};

/** Every SQLite reads these alike. */
const plainLiterals = String.raw`NULL null 0 -0 007 -1 2147483648 -2147483649 4294967296 -4294967296
  999999999999999 9007199254740993 9223372036854775807 -9223372036854775808 TRUE false
  0.0 -0.0 1. .5 -.25 10.0 1e3 1E+2 25e-2 9e999 -9e999 '' '''' 'it''s;--' '12' '1.50' 'é€😀' X'' x'00fF'
  CAST(X'610D0A62'AS/**/TEXT) replace('a\nb''\n','\n',char(10))
  replace(replace('$&\r\n','\r',char(13)),'\n',char(10))`.split(/\s+/);
/** The results of these depend on the version of SQLite. */
const delicateLiterals =
  String.raw`9223372036854775808 -9223372036854775809 503.844144 4.9e-324 1e-400
  1.7976931348623157e308 9007199254740993.0000000000000000000001 CAST(X'6100ff'AS/**/TEXT)
  unistr('a\u000a\\u0041''')`.split(/\s+/);
/** These interrupt a run. */
const expressions = [
  ...['changes()', 'last_insert_rowid()', '0x10', '+1', '1+1', '- 1', "'a'||'b'", '(2)'],
  ...["replace('ab','',char(10))", "replace('ab','a',char(65))", "CAST(X'31' AS INT)"],
];
/** Each is an error in some of the tables, as the id. */
const badIds = ['1', '1', "'x'", '1.5', '-5', '1e', "X'1'", "X'zz'", 'nullx', '1,2', '1_', '?'];
const heads = [
  'INSERT',
  'insert',
  'INSERT OR IGNORE',
  'INSERT OR REPLACE',
  'INSERT OR FAIL',
  'REPLACE',
];

export interface GeneratedScript {
  /** Creates the tables, and begins the transaction if there is one. */
  readonly setup: string;
  readonly inserts: string;
}

/** @param isPortable whether to leave out what other versions of SQLite would store differently */
export function generateScript(
  random: Random,
  schema: string,
  { hasError, isPortable }: { readonly hasError: boolean; readonly isPortable: boolean },
): GeneratedScript {
  const pick = <T>(choices: readonly T[]): T => choices[random.int(0, choices.length - 1)] as T;
  const digits = (count: number): string =>
    Array.from({ length: count }, () => random.int(0, 9)).join('');
  const value = (): string => {
    if (random.int(0, 600) === 0) return pick(expressions);
    if (random.int(0, 600) === 0) return "'two\n.lines\n# of text'";
    if (isPortable || random.int(0, 1) === 0) return pick(plainLiterals);
    if (random.int(0, 3) === 0) return pick(delicateLiterals);
    const exponent = pick(['', '', `e${random.int(-330, 310)}`]);
    return `${pick(['', '-'])}${digits(random.int(1, 5))}.${digits(random.int(1, 22))}${exponent}`;
  };
  const lines: string[] = [];
  const rowLines: number[] = [];
  for (let run = 0; run < 2; run++) {
    const verb = pick(['INSERT', pick(heads)]);
    const head = `${verb} INTO ${pick(['t', '"t"', 'main.[t]'])}(id, a, b, c) VALUES${pick(['', ' '])}`;
    for (let left = random.int(3, 12) * minJoinedRows + random.int(0, 9); left > 0; left--) {
      rowLines.push(lines.length);
      lines.push(`${head}(${rowLines.length},${value()}, ${value()} ,${value()});`);
    }
    lines.push('INSERT INTO log VALUES (changes(), last_insert_rowid());');
  }
  if (hasError) {
    const at = pick(rowLines);
    lines[at] = (lines[at] as string).replace(/\(\d+,/, `(${pick(badIds)},`);
  }
  const keys = `PRAGMA foreign_keys=${/REFERENCES/.test(schema) ? 'ON' : pick(['ON', 'OFF'])};`;
  const begin = pick(['BEGIN;', 'BEGIN;', 'BEGIN IMMEDIATE;', 'SAVEPOINT s;']);
  const setup = `${keys} CREATE TABLE log(x, y); ${schema.replaceAll('\n', '')} ${begin}`;
  return { setup, inserts: `${lines.join('\n')}\n` };
}

/** Makes each statement's start differ from that of the one before, so that none is joined. */
export function separated(inserts: string): string {
  let count = 0;
  return inserts.replace(/ INTO /g, (word) => (count++ % 2 === 0 ? word : `${word} `));
}
