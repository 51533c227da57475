// Plan: long, downloads
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { runOwn } from '../../../src/sql/own-sql.ts';
import { scratchDatabase } from '../../../src/sql/schema-queries.ts';
import { definitionsOf } from '../../../src/sql-extensions/user/definitions.ts';
import { loadEngine, withForeignCode } from '../../../src/sql-loader/engine-loader.ts';
import { usualEngine } from '../../support/engines.ts';
import { shippedNode } from '../interop/tools.ts';

const node = shippedNode();
const cases = join(import.meta.dirname, 'node-cases.mjs');

t.test('functions and aggregates are those of node:sqlite', { skip: node.missing }, async (t) => {
  const expected = JSON.parse(execFileSync(node.command, [cases], { maxBuffer: 2 ** 26 }));
  const { ask, define } = await import(cases);
  let outcomes: string[];
  const definitions = await definitionsOf((sqlite) => {
    outcomes = define(sqlite);
  });
  t.strictSame(outcomes, expected.definitions, `${outcomes.length} definitions`);
  const engine = loadEngine(usualEngine, {}, undefined, withForeignCode(definitions))();
  const connection = engine.connect(scratchDatabase());
  runOwn(connection, 'BEGIN');
  const answers = ask((sql) => runOwn(connection, sql).map(([value]) => value));
  const differences = answers.flatMap((ours, i) =>
    ours === expected.answers[i] ? [] : [{ ours, node: expected.answers[i] }],
  );
  t.strictSame(differences, [], `${answers.length} queries`);
  t.comment(`told: ${outcomes.length} definitions and ${answers.length} queries`);
});
