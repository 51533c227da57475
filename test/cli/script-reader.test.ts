import t from 'tap';
import { ScriptReader } from '../../src/cli/sql/script-reader.ts';

t.test('the reader keeps nothing of the statements that it has returned', async (t) => {
  const statement = "INSERT INTO t VALUES ('a; b');";
  const script = Buffer.from(statement.repeat(50_000));
  // Make each chunk one byte longer than 1000 statements, so that few chunks end on a statement
  // boundary.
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
  // Allow for the size of Node's buffer pool (64 KiB in Node.js 26), because a small buffer is a
  // slice of that pool and keeps all of it alive.
  const limit = 2 * Math.max(chunkBytes, Buffer.poolSize);
  t.ok(largest < limit, `a statement holds on to ${largest} bytes`);
});
