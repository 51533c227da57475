import { deepStrictEqual, ok } from 'node:assert';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { applyPatch } from '../../../src/base/row-patch.ts';
import { Pacer } from '../../../src/changes/live/pacer.ts';
import { type Result, ResultLine } from '../../../src/changes/live/result-line.ts';
import { patchBetween } from '../../../src/changes/live/result-patch.ts';
import type { Rows } from '../../../src/frontends/forwarding/wire-session.ts';
import type { Value } from '../../../src/protocol/values.ts';
import { inSlices } from '../../../src/runtime/slices/time-slice.ts';
import { testSeed } from '../../support/settings.ts';

const pacer = new Pacer({ times: () => ({ active: 0, idle: 0 }), pause: async () => {} });
const text = (value: string): Value => ({ type: 'text', value });
const row = (id: number, value = text('x'.repeat(40))): Value[] => [
  { type: 'integer', value: BigInt(id) },
  value,
];
const table = (count: number): Value[][] => Array.from({ length: count }, (_, id) => row(id));

async function resultOf(rows: readonly Value[][], name = 'ä"]'): Promise<Result> {
  const line = new ResultLine('typed', pacer, () => {});
  const columns = ['id', name].map((name) => ({ name, declaredType: '' }));
  await line.take({ columns, rows } as unknown as Rows);
  return line.end();
}

async function patchOf(before: Value[][], after: Value[][]): Promise<string | undefined> {
  return (await inSlices(patchBetween(await resultOf(before), await resultOf(after))))?.toString();
}

t.test('a patch has only the rows that are new', async (t) => {
  const rows = table(10_000);
  const added = row(-1, text('new'));
  t.equal(
    await patchOf(rows, rows.with(41, added)),
    '{"patch":[{"from":0,"count":41},{"rows":[[-1,"new"]]},{"from":42,"count":9958}]}',
  );
  t.equal(
    await patchOf(rows, [added, ...rows.slice(0, -1)]),
    '{"patch":[{"rows":[[-1,"new"]]},{"from":0,"count":9999}]}',
  );
  t.equal(
    await patchOf(rows, [...rows.slice(5000), ...rows.slice(0, 5000)]),
    '{"patch":[{"from":5000,"count":5000},{"from":0,"count":5000}]}',
  );
  t.equal(await patchOf(rows, []), '{"patch":[]}');
  const equalRows = Array.from({ length: 10_000 }, () => row(1, text('')));
  const patch = await patchOf(equalRows, equalRows.toSpliced(7000, 0, added));
  t.ok(patch !== undefined && patch.length < 200, patch);
});

t.test('there is no patch when the columns differ', async (t) => {
  const [before, after] = [await resultOf(table(100), 'a'), await resultOf(table(100), 'b')];
  t.equal(await inSlices(patchBetween(before, after)), undefined);
});

t.test('a patch turns any result into the next one, and is shorter than that', async (t) => {
  const seed = testSeed;
  const source = seededRandom(seed);
  const random = (below: number): number => source.int(0, below - 1);
  const values: Value[] = [
    ...['', ']', '],[', '"', '\\', '\\"]', '\n\u2028😀', ']}'.repeat(30)].map(text),
    { type: 'null' },
    { type: 'float', value: -0 },
    { type: 'float', value: 0 },
    { type: 'blob', value: Buffer.from(']"\\') },
  ];
  // Occasionally use a 90 kB value, which is long enough that the scan for row boundaries has to
  // pause in the middle of it.
  const anyValue = () => (random(300) === 0 ? text('\\"]'.repeat(30_000)) : values[random(12)]);
  const anyRows = (max: number) =>
    Array.from({ length: random(max) }, () => row(random(5), anyValue()));
  let patches = 0;
  for (let round = 0; round < 200; round++) {
    const rows = anyRows(60);
    const changed = [...rows];
    for (let edits = random(4); edits >= 0; edits--) {
      const cut = changed.splice(random(changed.length + 1), random(10));
      changed.splice(random(changed.length + 1), 0, ...(random(2) === 0 ? cut : anyRows(4)));
    }
    const [before, after] = [await resultOf(rows), await resultOf(changed)];
    const line = await inSlices(patchBetween(before, after));
    if (line === undefined) continue;
    patches++;
    const made = applyPatch(JSON.parse(`${before.line}`).rows, JSON.parse(`${line}`).patch);
    const label = `TEST_SEED=${seed}, round ${round}`;
    deepStrictEqual(made, JSON.parse(`${after.line}`).rows, label);
    ok(line.length < after.line.length, label);
  }
  t.ok(patches > 100, `${patches} patches`);
});
