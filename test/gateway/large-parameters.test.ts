import t from 'tap';
import { Harness } from './harness.ts';

// On the main thread, a statement that calls a potentially slow function may only handle small
// values. A larger parameter moves it to an SQL thread, wherever that parameter is in the list.

const transactions = ['', 'BEGIN', 'BEGIN IMMEDIATE', 'BEGIN CONCURRENT'];
const sizes = [100, 4095, 4096, 4097, 70_000];

for (const begin of transactions) {
  t.test(
    `large parameters in any position ${begin ? `after ${begin}` : 'in autocommit mode'}`,
    async (t) => {
      const client = await new Harness({ moving: 'long' }).open();
      await client.exec('CREATE TABLE t(a, b, c)');
      for (const size of sizes) {
        for (const position of [0, 1, 2]) {
          const values = ['A', 'B', 'C'].map((one, at) => one.repeat(at === position ? size : 1));
          const lengths = values.map((one) => one.length).join('|');
          const what = `${size} bytes in position ${position}`;
          if (begin) await client.exec(begin);
          const insert = 'INSERT INTO t VALUES (lower(?), ?, ?)';
          t.match(await client.exec(insert, ...values), /^result \d+ 1$/, what);
          const script = `${insert}; DELETE FROM t WHERE rowid = last_insert_rowid() + ?`;
          t.match(await client.exec(script, ...values, 0), /^result \d+ 1$/, what);
          const select = 'SELECT length(lower(?)), length(?), length(?)';
          t.equal(await client.query(select, ...values), lengths, what);
          if (begin) t.match(await client.exec('COMMIT'), /^result/, what);
          const drain =
            'DELETE FROM t WHERE upper(a) = ? AND b = ? AND c = ? RETURNING length(a), length(b), length(c)';
          t.equal(await client.query(drain, ...values), lengths, what);
        }
      }
    },
  );
}
