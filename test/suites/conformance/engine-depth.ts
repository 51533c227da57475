import type { Test } from 'tap';
import { deepStatements } from '../../support/deep-statements.ts';
import { sampleOf } from '../../support/settings.ts';
import { Bench, type EngineMaker, failureOf, type TestConnection } from './engine-bench.ts';

/**
 * Tests that statements that would overflow the stack fail without harming other connections, and
 * that ordinary statements are unaffected.
 */
export function depthConformance(t: Test, make: EngineMaker): void {
  t.test('a statement that is nested too deeply fails, and other connections continue', (t) => {
    const plain = deepStatements.filter(({ setUp }) => setUp === '');
    const withSchema = deepStatements.filter(({ setUp }) => setUp !== '').toReversed();
    const statements = [...plain, ...sampleOf('ENGINE_DEEP_SCHEMAS', withSchema, 1)];
    for (const { name, setUp, sql, failure } of statements) {
      const bench = new Bench(make);
      const [a, b] = bench.connectAll(2) as [TestConnection, TestConnection];
      const cursor = b.prepare('SELECT a FROM t');
      cursor.step();
      if (setUp !== '') a.run(`BEGIN; ${setUp}; COMMIT`);
      bench.commitAll();
      const [code, text] = failureOf(() => a.run(sql)) ?? [];
      t.equal(code, 1, name);
      t.match(text, failure, name);
      t.notOk(bench.engine.broken, `${name}: the engine is not broken`);
      t.notOk(cursor.step(), `${name}: another connection can still read`);
      t.equal(a.value('SELECT b FROM t'), 'one', `${name}: the same connection can still read`);
      cursor.finalize();
      bench.engine.discard();
    }
    t.end();
  });

  t.test('deeply nested statements within the limits are executed', (t) => {
    const bench = new Bench(make);
    const [a] = bench.connectAll(1) as [TestConnection];
    const text = 'no wildcard '.repeat(4000);
    t.equal(a.value(`SELECT '${text}' LIKE ?`, [text]), 1n, 'a pattern of 48 000 bytes');
    t.equal(a.value(`SELECT '${'a'.repeat(2000)}' LIKE '${'%a'.repeat(2000)}'`), 1n);
    t.equal(a.value(`SELECT 'a*' GLOB 'a[*]'`), 1n);
    t.equal(a.run(`SELECT 1 ${'UNION SELECT 2 '.repeat(499)}`).length, 2, '500 terms');
    t.equal(a.value(`SELECT a ${'+ a '.repeat(990)} FROM t`), 991n, '990 operators');
    const path = `$${'.a'.repeat(900)}`;
    t.equal(a.value('SELECT json_extract(json_set(?1, ?2, 5), ?2)', ['{}', path]), 5n);
    a.run(`BEGIN; ${viewsOf(200)}; COMMIT`);
    bench.commitAll();
    t.equal(a.value('SELECT a FROM v199'), 1n, '200 nested views');
    t.end();
  });
}

function viewsOf(count: number): string {
  const views = Array.from({ length: count - 1 }, (_, i) => {
    return `CREATE VIEW v${i + 1} AS SELECT * FROM v${i}`;
  });
  return ['CREATE VIEW v0 AS SELECT 1 AS a', ...views].join(';');
}
