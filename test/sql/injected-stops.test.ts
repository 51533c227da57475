// Plan: long

/**
 * The code on the main thread must survive the false errors that stop a statement there. Like
 * SQLite's own out-of-memory tests, this injects each kind at one point after another. The statements
 * must then either fail in a way that makes them run again, and commit nothing, or give exactly the
 * rows and pages of an undisturbed run.
 */
import t from 'tap';
import { DqliteError } from '../../src/base/errors.ts';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { pageBytes } from '../../src/protocol/commands.ts';
import type { Engine } from '../../src/sql/engine.ts';
import type { CoreConnection } from '../../src/sql/engines/core.ts';
import { scratchDatabase } from '../../src/sql/schema-queries.ts';
import { exceedsConfinement, isFailedConstraint } from '../../src/sql/sqlite-failures.ts';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { PageFault } from '../../src/vfs/backing/page-source.ts';
import { noFullEngine } from '../support/engines.ts';
import { numberSetting, testSeed } from '../support/settings.ts';

/** The number of statements or transactions for each module. */
const units = numberSetting('STOP_UNITS', { short: 1, full: 6, nightly: 60 });
/** The most points that are tried for each of them, and each kind of stop. 0 tries all. */
const maxPoints = numberSetting('STOP_POINTS', { short: 5, full: 5, nightly: 0 });
const timeout = 7_200_000;
t.setTimeout(timeout);

const kinds = ['interrupt', 'allocation', 'page fault', 'length limit'] as const;
type Kind = (typeof kinds)[number];

/** SQLITE_LIMIT_LENGTH, and the range within which the main thread lowers it. */
const lengthLimit = { id: 0, minBytes: 8192, points: 40, growth: 1.1 };

const words = ['alder', 'birch', 'cedar', 'elm', 'fir', 'oak'];
const pick = <Item>(random: Random, items: readonly Item[]): Item =>
  items[random.int(0, items.length - 1)];
/** Some texts are longer than the lowest length limit, and so are their lists of positions. */
const text = (random: Random): string =>
  `replace(hex(zeroblob(${pick(random, [1, 3, 20, 5000])})), '00', '${pick(random, words)} ${pick(random, words)} ')`;
const series = (count: number): string => `generate_series(1, ${count})`;

const fullText = (module: string, commands: string[], queries: string[]) => ({
  schema: [
    `CREATE VIRTUAL TABLE f USING ${module}(a, b)`,
    ...words.map(
      (word) =>
        `INSERT INTO f SELECT '${word}', replace(hex(zeroblob(900)), '00', 'oak ') FROM ${series(4)}`,
    ),
  ],
  statements: (random: Random) => [
    `INSERT INTO f VALUES (${text(random)}, '${pick(random, words)}')`,
    `INSERT INTO f SELECT 'w' || value, 'elm fir' FROM ${series(12)}`,
    `UPDATE f SET a = ${text(random)} WHERE rowid = ${random.int(1, 24)}`,
    `DELETE FROM f WHERE f MATCH '${pick(random, words)}' AND rowid % 7 = ${random.int(0, 6)}`,
    ...commands,
    ...queries.map(
      (query) =>
        `SELECT rowid, ${query} FROM f WHERE f MATCH '${pick(random, ['birch', 'ce*', 'elm OR fir'])}' LIMIT 5`,
    ),
    'PRAGMA integrity_check',
  ],
});

const optimize = "INSERT INTO f (f) VALUES ('optimize')";
const workloads = {
  FTS5: fullText(
    'fts5',
    [
      optimize,
      "INSERT INTO f (f, rank) VALUES ('merge', -4)",
      "INSERT INTO f (f) VALUES ('integrity-check')",
    ],
    ["snippet(f, 0, '[', ']', '', 3)", "bm25(f), length(highlight(f, 0, '[', ']'))"],
  ),
  'R*Tree': {
    schema: [
      'CREATE VIRTUAL TABLE r USING rtree(id, x0, x1, y0, y1, +note)',
      `INSERT INTO r SELECT value, value, value + 3, value % 17, 20, 'n' FROM ${series(150)}`,
    ],
    statements: (random: Random) => [
      `INSERT INTO r SELECT NULL, value, value + ${random.int(1, 9)}, 0, value, 'n' FROM ${series(30)}`,
      `INSERT OR REPLACE INTO r VALUES (${random.int(1, 150)}, 1, 2, 3, 4, ${text(random)})`,
      `UPDATE r SET x1 = x1 + 50 WHERE id % 20 = ${random.int(0, 19)}`,
      `DELETE FROM r WHERE x0 < ${random.int(1, 40)}`,
      `SELECT id, length(note) FROM r WHERE x1 > ${random.int(1, 150)} AND y0 < 3`,
      "SELECT rtreecheck('r')",
    ],
  },
  JSON: {
    schema: [
      "CREATE TABLE j (doc, n AS (doc ->> 'n'), CHECK (json_valid(doc, 5)))",
      'CREATE INDEX by_n ON j (n)',
      `INSERT INTO j SELECT json_object('n', value, 'list', json_array(1, 'two', value)) FROM ${series(8)}`,
    ],
    statements: (random: Random) => [
      `INSERT INTO j VALUES (${pick(random, ['json', 'jsonb'])}_object('n', 1, 'text', ${text(random)}))`,
      `UPDATE j SET doc = ${pick(random, ['json', 'jsonb'])}_set(doc, '$.list[#]', ${text(random)}) WHERE n = ${random.int(1, 8)}`,
      `UPDATE j SET doc = json_patch(doc, json_object('more', json_object('a', ${text(random)}))) WHERE n = 2`,
      "INSERT INTO j SELECT json_group_array(json_remove(doc, '$.list[0]')) FROM j WHERE n < 4",
      'INSERT INTO j SELECT json_group_object(fullkey, atom) FROM j, json_tree(doc) WHERE n = 3',
      'SELECT json_pretty(doc), json_error_position(doc), json_valid(doc), json_quote(n) FROM j WHERE n = 1',
    ],
  },
  'the added functions': {
    schema: [
      'CREATE TABLE a (t, v F32_BLOB(3))',
      'CREATE INDEX near ON a (libsql_vector_idx(v))',
      `INSERT INTO a SELECT 'birch ' || value, vector(json_array(value, 1, 2)) FROM ${series(8)}`,
    ],
    statements: (random: Random) => [
      `INSERT INTO a VALUES (${text(random)}, vector32('[1, 2, ${random.int(1, 9)}]'))`,
      `UPDATE a SET t = hex(sha256(t || ${text(random)})) || soundex(t) WHERE t REGEXP 'b.rch ${random.int(1, 8)}'`,
      "INSERT INTO a SELECT stddev(vector_distance_l2(v, '[0, 0, 1]')), vector('[1, 1, 1]') FROM a",
      "INSERT INTO a SELECT id, vector('[3, 2, 1]') FROM vector_top_k('near', '[2, 1, 2]', 3)",
      "SELECT vector_extract(v), vector_distance_cos(v, '[1, 0, 0]'), stddev(rowid) OVER (ROWS 2 PRECEDING) FROM a",
    ],
  },
};

/** Runs the statements on a new connection to a copy of `image`. `point` 0 disturbs nothing. */
function attempt(
  engine: Engine,
  image: Buffer | undefined,
  unit: string[],
  kind: Kind,
  point: number,
) {
  const database = scratchDatabase();
  if (image !== undefined) {
    const count = image.length / pageBytes;
    database.restore(
      Array.from({ length: count }, (_, i) => image.subarray(i * pageBytes, (i + 1) * pageBytes)),
    );
  }
  const connection = engine.connect(database) as CoreConnection;
  let points = 0;
  const isReached = (): boolean => ++points >= point && point > 0;
  const readPage = database.page.bind(database);
  const rows: unknown[] = [];
  let error: DqliteError | undefined;
  try {
    for (const sql of unit) {
      const { statement } = connection.prepare(Buffer.from(sql));
      connection.confined = !statement.controls && kind !== 'page fault';
      if (kind === 'length limit' && point > 0 && connection.confined) {
        const bytes = Math.floor(lengthLimit.minBytes * lengthLimit.growth ** (point - 1));
        connection.core.build.api.sqlite3_limit(connection.pointer, lengthLimit.id, bytes);
      }
      if (kind === 'interrupt' || kind === 'allocation') connection.onProgress(isReached);
      else connection.onProgress(() => false);
      // As on the main thread, a write in a transaction waits for its pages.
      connection.interruptsOnPageFault = kind === 'page fault' && unit.length === 1;
      database.page = (number, version, mayWait) => {
        if (mayWait === false && isReached() && points === point) throw new PageFault(1);
        return readPage(number, version, mayWait);
      };
      try {
        while (statement.step()) {
          for (let i = 0; i < statement.columnCount; i++)
            rows.push(
              statement.columnType(i),
              Buffer.from(statement.columnBytes(i)).toString('hex'),
            );
        }
      } finally {
        statement.finalize();
        connection.onProgress(undefined);
        connection.confined = false;
        database.page = readPage;
      }
    }
  } catch (thrown) {
    if (!(thrown instanceof DqliteError)) throw thrown;
    error = thrown;
  }
  const hasFaulted = connection.takeFaultedSlot() !== 0;
  connection.close();
  const hasCommitted = database.speculativeCount > 0;
  while (database.speculativeCount > 0) database.commitOldest();
  const pinned = database.pinCommitted();
  const pages = Buffer.alloc(pinned.pageCount * pageBytes);
  for (let number = 1; number <= pinned.pageCount; number++)
    pinned.copyPage(number, pages, (number - 1) * pageBytes);
  pinned.release();
  // These are the rules of `MainThread.afterError`.
  const isStopped = kind === 'length limit' ? exceedsConfinement(error) : points >= point;
  const runsAgain =
    error !== undefined && (hasFaulted || (isStopped && !isFailedConstraint(error)));
  return { error, hasCommitted, pages, points, rows: String(rows), runsAgain };
}

/** Returns the number of injected stops, and a description of the first that did harm. */
function inject(
  name: 'sqlite-wasm' | 'sqlite-full',
  workload: (typeof workloads)['FTS5'],
  count = units,
  pointLimit = maxPoints,
) {
  const random = seededRandom(testSeed);
  const usual = loadEngine(name, { stepsPerCheck: 1 })();
  const allocating = loadEngine(name, { checksEveryAllocation: true })();
  let image = attempt(usual, undefined, workload.schema, 'interrupt', 0).pages;
  let stops = 0;
  for (let i = 0; i < count; i++) {
    // The statements take turns, so that each occurs with any seed.
    const next = (offset: number): string => {
      const all = workload.statements(random);
      return all[(testSeed + i + offset) % all.length];
    };
    const unit =
      random.int(1, 4) === 1 ? ['BEGIN', next(random.int(1, 9)), next(0), 'COMMIT'] : [next(0)];
    let after = image;
    for (const kind of kinds) {
      const engine = kind === 'allocation' ? allocating : usual;
      const expected = attempt(engine, image, unit, kind, 0);
      if (expected.error !== undefined) throw new Error(`${unit}: ${expected.error.message}`);
      const last = kind === 'length limit' ? lengthLimit.points : expected.points;
      const stride = pointLimit === 0 ? 1 : Math.ceil(last / pointLimit);
      for (let point = random.int(1, Math.max(stride, 1)); point <= last; point += stride) {
        const got = attempt(engine, image, unit, kind, point);
        const isSame = !got.error && got.rows === expected.rows && got.pages.equals(expected.pages);
        stops++;
        if (got.runsAgain ? !got.hasCommitted : isSame) continue;
        const outcome = got.error?.message ?? 'other rows or pages';
        return { stops, harm: `${kind} ${point} in ${unit.join('; ')}: ${outcome}` };
      }
      after = expected.pages;
    }
    image = after;
  }
  return { stops, harm: undefined };
}

for (const [name, workload] of Object.entries(workloads)) {
  t.test(`no stop harms ${name}`, { timeout }, async (t) => {
    const { harm, stops } = inject('sqlite-wasm', workload);
    t.equal(harm, undefined);
    t.comment(`told: ${name}: ${stops} stops in ${units} statements and transactions`);
  });
}

t.test(
  'stops do harm FTS4, which is why it is foreign',
  { skip: noFullEngine, timeout },
  async (t) => {
    const { harm } = inject(
      'sqlite-full',
      { ...fullText('fts4', [], []), statements: () => [optimize] },
      1,
      // Too few points could miss the harmful ones.
      maxPoints === 0 ? 0 : Math.max(maxPoints, 12),
    );
    t.match(harm, /other rows or pages/);
    t.comment(`told: ${harm}`);
  },
);
