import t from 'tap';
import { ScriptReader } from '../../src/cli/sql/script-reader.ts';

t.test('the reader keeps nothing of the statements that it has returned', async (t) => {
  const statement = "INSERT INTO t VALUES ('a; b');";
  const script = Buffer.from(statement.repeat(50_000));
  // With this size few chunks end between two statements.
  const chunkBytes = 1000 * statement.length + 1;
  const reader = new ScriptReader();
  let [count, largest] = [0, 0];
  for (let at = 0; at < script.length; at += chunkBytes) {
    for (const { sql } of reader.push(Buffer.from(script.subarray(at, at + chunkBytes)))) {
      count += Number(String(sql) === statement);
      largest = Math.max(largest, sql.buffer.byteLength);
    }
  }
  t.equal(count, 50_000);
  // A small buffer is a slice of the pool, which has 64 KiB in Node.js 26.
  const limit = 2 * Math.max(chunkBytes, Buffer.poolSize);
  t.ok(largest < limit, `a statement holds on to ${largest} bytes`);
});
