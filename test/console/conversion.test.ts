import sqlite3InitModule from '@sqlite.org/sqlite-wasm';
import t from 'tap';
import {
  affinityOf,
  fitsReal,
  numberStoredFor,
} from '../../packages/console/src/table/conversion.ts';
import { problemOf, type Value } from '../../packages/console/src/table/values.ts';

const sqlite3 = await sqlite3InitModule();

const inputs =
  `7|-7|+7|007| 7 |\u00a07|0|-0|0.0|-0.0|1.0|1.|.5|1.5|1.10|01.5|1e3|12e45678|1e-999|0x10|1_000|1,5|x|
  |2026-12-28|9007199254740993|9007199254740993.0|9223372036854775807|9223372036854775808
  |-9223372036854775808|-9223372036854775809|12345678901234567890123|0.12345678901234567890123`
    .replace(/\n +/g, '')
    .split('|');

t.test('the form predicts the number that SQLite stores, whenever digits are lost', (t) => {
  const db = new sqlite3.oo1.DB();
  t.teardown(() => db.close());
  const types = ['', 'INT', 'REAL', 'DATE', 'STRING', 'UUID', 'ANY', 'BLOB', 'FLOATING POINT'];
  const columns = [...types.map((type) => [type, '']), ['ANY', 'STRICT'], ['TEXT', '']];
  const wrong: string[] = [];
  for (const [declared, option] of columns) {
    db.exec(`DROP TABLE IF EXISTS t; CREATE TABLE t (v ${declared}) ${option}`);
    const affinity = affinityOf(declared, option === 'STRICT');
    const values = inputs.flatMap((text) =>
      (['text', 'integer', 'real'] as const).map((type): Value => ({ type, text })),
    );
    for (const value of values.filter((one) => problemOf(one) === undefined)) {
      const typed = value.type === 'text' ? value.text : value.text.trim();
      const [type, text] = db.selectArray(
        `INSERT INTO t VALUES (CAST(? AS ${value.type})) RETURNING typeof(v), CAST(v AS TEXT)`,
        [typed],
      ) as string[];
      const predicted = numberStoredFor(value, affinity);
      const [number, expected] = [text, predicted ?? typed].map((one) =>
        Number(one.replace('Inf', 'Infinity')),
      );
      // When SQLite stores typed-in text as a number, it may add a zero or print more digits, but
      // the digits that the user typed must survive.
      const isKept =
        value.type === 'text'
          ? type === 'text'
          : text.includes(typed.replace(/^\+|^-(?=0(\.0)?$)/, '')) ||
            (/e/.test(typed) && Number.isFinite(number) && number !== 0 && number === expected);
      const isPredicted = type === 'integer' ? text === predicted : number === expected;
      const staysText = value.type === 'text' && type === 'text';
      const isRight = predicted === undefined ? isKept : isPredicted && !staysText;
      if (!isRight)
        wrong.push(`${value.type} "${value.text}" in ${declared}: ${text}, ${predicted}`);
    }
  }
  t.strictSame(wrong, []);
  t.end();
});

t.test('ordinary input needs no warning', (t) => {
  t.equal(numberStoredFor({ type: 'integer', text: '7' }, 'real'), undefined);
  t.equal(numberStoredFor({ type: 'real', text: '19.99' }, 'numeric'), undefined);
  t.equal(numberStoredFor({ type: 'real', text: '-Inf' }, 'real'), undefined);
  t.equal(numberStoredFor({ type: 'text', text: '2026-12-28' }, 'numeric'), undefined);
  t.end();
});

t.test('a real fits if a double has its digits, in the short form or as SQLite prints it', (t) => {
  const fitting = ['0.0', '1.50', '0.30000000000000004', '0.1234567890123456', '1.5e300'];
  const lossy = ['0.10000000000000001', '9007199254740993.0', '1.0e999', '1.0e-999'];
  t.strictSame([...fitting, ...lossy].filter(fitsReal), fitting);
  t.ok(fitsReal('0.12345678901234559'));
  t.end();
});
