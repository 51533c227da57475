import t from 'tap';
import { SqliteConnection } from '../../src/sql/connection.ts';
import { walkerLayouts } from '../../src/sql/engines/compile-hooks.ts';
import { SqliteCore } from '../../src/sql/engines/core.ts';
import { defaultEngineLimits } from '../../src/sql/engines/limits.ts';
import { instantiate } from '../../src/sql/engines/small-modules.ts';
import { instantiateSqliteWasm } from '../../src/sql/engines/sqlite-wasm.ts';
import { instantiateWaSqlite } from '../../src/sql/engines/wa-sqlite.ts';
import { WasmEngine } from '../../src/sql/engines/wasm-engine.ts';
import { scratchDatabase } from '../../src/sql/schema-queries.ts';
import { compileEngine } from '../../src/sql-loader/engine-loader.ts';
import { builtEngines } from '../support/engines.ts';

const host = { wallClockMs: () => 0, randomBytes: (target) => target.fill(7) };
const many = (count, item) => Array.from({ length: count }, (_, i) => item(i));
const nested = (levels, operators) =>
  `WITH c0(x) AS (SELECT name FROM sqlite_schema),
  ${many(levels, (i) => `c${i + 1}(x) AS (SELECT x${'+1'.repeat(operators)} FROM c${i})`)}
  SELECT x FROM c${levels}`;
const joined = (count, join) => `SELECT 1 FROM sqlite_schema ${many(count - 1, join).join(' ')}`;

/** SQLite walks a SELECT first to expand it, and then to resolve it. */
function findLayout(build) {
  const { memory, table } = build;
  const connect = (...made) => new SqliteConnection(...made);
  const connection = new SqliteCore(build, host, defaultEngineLimits, connect).open(
    scratchDatabase(),
  );
  const hasHeights = !connection.holds("SELECT sqlite_compileoption_used('MAX_EXPR_DEPTH=0')");
  const word = (at) => (at >= 0 && at < memory.sizeBytes - 4 ? memory.readUint32(at) : 0);
  const called = new Set();
  for (let index = 1; index < table.length; index++) {
    const run = table.get(index);
    if (run?.length !== 2) continue;
    const aborts = (walker) => {
      if (word(word(walker)) === connection.pointer) called.add(index);
    };
    try {
      table.set(index, instantiate('walkerHook', { run, aborts }).visit);
    } catch (error) {
      if (!(error instanceof WebAssembly.LinkError)) throw error;
    }
  }
  connection.holds('SELECT 1');
  const [expandSelect, , , resolveExpression] = called;
  return { expandSelect, resolveExpression, hasHeights };
}

for (const name of builtEngines) {
  const { module, glue } = compileEngine(name);
  const newBuild = () =>
    glue === undefined
      ? instantiateSqliteWasm(module, host, name)
      : instantiateWaSqlite(module, glue, host);

  t.test(`${name}: the recorded layout is that of the build`, async (t) => {
    const build = newBuild();
    t.strictSame(build.walkers ?? walkerLayouts[build.name], findLayout(build), build.name);
  });

  t.test(`${name}: deep expressions and huge joins are left to an SQL thread`, async (t) => {
    const connection = new WasmEngine(newBuild(), { host }).connect(scratchDatabase());
    connection.onProgress(() => false);
    const stays = (sql) => connection.prepareBriefly(Buffer.from(sql)) !== undefined;
    for (const sql of [nested(3, 900), nested(300, 10)]) {
      t.notOk(stays(sql));
      t.throws(() => connection.prepare(Buffer.from(sql)), /nested too deeply/);
    }
    t.notOk(stays(joined(7, () => 'NATURAL JOIN sqlite_schema')));
    t.notOk(stays(joined(60, () => `JOIN sqlite_schema USING (${many(20, () => 'name')})`)));
    t.throws(
      () => stays(`SELECT name${'+1'.repeat(3000)} FROM sqlite_schema`),
      /too deep|too large/,
    );
    t.ok(stays(nested(1, 900)));
    t.ok(stays(nested(20, 10)));
    t.ok(stays(joined(6, () => 'NATURAL JOIN sqlite_schema')));
    t.ok(stays(joined(20, () => 'JOIN sqlite_schema USING (name)')));
  });
}
