import { createHash } from 'node:crypto';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { Migration } from '../../src/cli/migrate/migration-files.ts';
import { describeIgnored, readMigrationFolder } from '../../src/cli/migrate/migration-folder.ts';
import { forwardSql, markerToolOf } from '../../src/cli/migrate/migration-markers.ts';
import { planOf } from '../../src/cli/migrate/migration-plan.ts';
import { causeOfOrphans, parentEditsOf } from '../../src/cli/migrate/orphans.ts';
import type { Statement } from '../../src/cli/sql/script-reader.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import {
  atlasSumOf,
  type Files,
  journalOf,
  prismaLock,
  writeFolder,
} from '../support/migration-folders.ts';
import { numberSetting } from '../support/settings.ts';

const base = await temporaryDirectory(t);
let count = 0;

const noBaseline = { files: [], overrulesHistory: true };
const read = (files: Files) => readMigrationFolder(writeFolder(join(base, `${count++}`), files));
const named = (...names: string[]): Files => Object.fromEntries(names.map((name) => [name, '']));

/** Plans for a database that has recorded the files `applied`. */
async function plan(files: Files, applied: Record<string, string> = {}) {
  const hashes = new Map(
    Object.entries(applied).map(([name, text]) => [
      name,
      createHash('sha256').update(text).digest('hex'),
    ]),
  );
  return planOf({ hashes, hasTables: hashes.size > 0 }, await read(files), noBaseline);
}

const pendingOf = async (files: Files, applied?: Record<string, string>) =>
  (await plan(files, applied)).pending.map(({ name }) => name);

/** Returns the statements of a file, each after its line number. */
async function statementsOf(text: string): Promise<string[]> {
  const [file] = (await plan({ '1_a.sql': text })).pending;
  return (await allOf(file)).map(({ line, sql }) => `${line} ${String(sql).replace(/\s*;$/, '')}`);
}

async function allOf(file: Migration): Promise<Statement[]> {
  const all: Statement[] = [];
  for await (const statements of file.statements()) all.push(...statements);
  return all;
}

t.test("drizzle-kit's journal decides the files and their order", async (t) => {
  const files = named('0_a.sql', '1_b.sql', '1_stray.sql', '2_b_down.sql');
  const folder = await read({ ...files, ...journalOf('0_a', '2_b_down', '1_b') });
  t.strictSame(
    folder.migrations.map(({ name, refusal }) => refusal ?? name),
    ['0_a.sql', '2_b_down.sql', '1_b.sql'],
  );
  t.strictSame(describeIgnored(folder.ignored), [
    'ignoring what meta/_journal.json does not list: 1_stray.sql',
  ]);
  await t.rejects(read({ ...files, ...journalOf('../0/0_a') }), /0_a.sql, which is missing/);
  await t.rejects(read({ ...files, ...journalOf('0_a', '0_a') }), /0_a.sql twice/);
  await t.rejects(read({ ...files, ...journalOf() }), /no .sql files to apply; ignoring .*0_a/);
  for (const text of ['<<<<<<< HEAD', 'null', '{"entries":[{}]}'])
    await t.rejects(read({ ...files, 'meta/_journal.json': text }), /is damaged/, text);
  await t.rejects(read({ ...files, 'meta/_journal.json': '[\r\n<' }), { message: /^.*$/ });
  const withBom = { 'meta/_journal.json': '\ufeff{"entries":\r\n[{"tag":"1_b"}]}' };
  t.strictSame(await pendingOf({ ...files, ...withBom }), ['1_b.sql']);
});

t.test('a layout runs its forward files, and lists the other SQL files', async (t) => {
  const [dbmate, goose] = ['-- migrate:up\n-- migrate:down', '-- +goose Up'];
  const layouts: [Files, string[], string[]][] = [
    [
      named('2_b/up.sql', '2_b/down.sql', '10_c/up.sql', 'old/x/1.sql', '.x.sql', 'embed.go'),
      ['2_b/up.sql', '10_c/up.sql'],
      ['ignoring down files: 2_b/down.sql', 'ignoring files in subfolders: old/x/1.sql'],
    ],
    [{ '9_a.sql': '-- migrate:up', '10_b.sql': dbmate }, ['9_a.sql', '10_b.sql'], []],
    [
      { '1_a.sql': dbmate, '2_b.sql': '', '10_c.sql': dbmate },
      ['1_a.sql', '2_b.sql', '10_c.sql'],
      [],
    ],
    [named('1_a.sql', '1_a.test.ts', '2_b/up.sql', '2_b_test.py'), ['1_a.sql', '2_b/up.sql'], []],
    [named('1.up.sql', '1.DOWN.sql'), ['1.up.sql'], ['ignoring down files: 1.DOWN.sql']],
    [
      { '9_a.sql': dbmate, '10_b.sql': dbmate, 'schema.sql': '' },
      ['10_b.sql', '9_a.sql'],
      ['ignoring files without a number, as dbmate does: schema.sql'],
    ],
    [
      { '9_a.sql': goose, '10_b.sql': goose, '10_b_test.go': '', '11_tool.py': '' },
      ['9_a.sql', '10_b.sql'],
      [],
    ],
  ];
  for (const [files, pending, ignored] of layouts) {
    t.strictSame(await pendingOf(files), pending);
    t.strictSame(describeIgnored((await read(files)).ignored), ignored);
  }
});

t.test("a tool's marks decide which files run, and in which order", async (t) => {
  const inFolders = (file: string, ...names: string[]) => names.map((name) => `${name}/${file}`);
  const collated = ['1_a', '10_b', '20250110093000_c', '20250215_d', '20250215_d_e', 'init'];
  const ofPrisma = inFolders('migration.sql', ...collated);
  const ofDiesel = inFolders('up.sql', '20230101000000_a', '2024-01-01-120000_b', '20240102_c');
  const counted = inFolders('up.sql', '1_a', '10_b', '2_c');
  const ofAtlas = ['10_b.sql', '1_a.sql', '2_c.sql', 'views.sql'];
  const [goose, sqlMigrate] = ['-- +goose Up', '-- +migrate Up'];
  const layouts: [marks: Files, run: string[], ignored: string[]][] = [
    [prismaLock, ofPrisma, ['3_x.sql', '4_x/up.sql', 'reset.sql']],
    [named('1_a/snapshot.json'), ofPrisma, ['reset.sql']],
    [{}, ofDiesel, ['3_x.sql', '4_x/migration.sql', 'reset.sql']],
    [named('.diesel_lock'), counted, ['reset.sql']],
    [named('2_c/metadata.toml'), counted, ['reset.sql']],
    [atlasSumOf(...ofAtlas), ofAtlas, ['3_x/up.sql', 'reset.sql']],
    [{ '1_a.sql': goose }, ['1_a.sql'], ['2_x/up.sql', 'reset.sql']],
    [{ '1_a.sql': sqlMigrate, 'b.sql': sqlMigrate }, ['1_a.sql', 'b.sql'], ['reset.sql']],
    [{}, inFolders('migration.sql', '2_a', '10_b'), []],
    [prismaLock, ['2_a.sql', '10_b.sql'], []],
    [atlasSumOf('2_a.up.sql', '10_b.up.sql'), ['2_a.up.sql', '10_b.up.sql'], []],
  ];
  for (const [marks, run, ignored] of layouts) {
    const folder = await read({ ...named(...run, ...ignored), ...marks });
    t.strictSame(
      [
        folder.migrations.map(({ name, refusal }) => refusal ?? name),
        folder.ignored.map(({ name }) => name),
      ],
      [run, ignored],
    );
  }
  await t.rejects(
    plan({ ...named('1.sql', '2.sql'), ...atlasSumOf('1.sql') }),
    /2.sql is not in atlas.sum/,
  );
});

t.test('a database goes on in the order by number, if it has begun that', async (t) => {
  const [first, second, ninth, tenth] = [1, 2, 9, 10].map((n) => `${n}_a/migration.sql`);
  const files = { ...named(first, second, ninth, tenth), ...prismaLock };
  t.strictSame(await pendingOf(files, { [first]: '', [second]: '' }), [ninth, tenth]);
  t.strictSame(await pendingOf(files, { [first]: '', [tenth]: '' }), [second, ninth]);
  await t.rejects(plan(files, { [first]: '', [ninth]: '' }), /is pending, but sorts before/);
});

t.test('an unnumbered script that was applied may stay or go, but not run again', async (t) => {
  const applied = { '1.sql': 'SELECT 1', 'seed.sql': 'SELECT 2' };
  const files = { '1.sql': 'SELECT 1', '2.sql': '' };
  t.strictSame(await pendingOf({ ...files, ...applied }, applied), ['2.sql']);
  t.strictSame(await pendingOf(files, applied), ['2.sql']);
  await t.rejects(plan({ ...files, '3_seed.sql': 'SELECT 2' }, applied), /seed.sql was applied/);
  await t.rejects(plan(files, { 'init.sql': 'SELECT 3' }), /init.sql was applied/);
});

t.test('links to files and folders are followed', async (t) => {
  const target = writeFolder(join(base, 'target'), { 'up.sql': 'SELECT 1' });
  const directory = writeFolder(join(base, 'links'), named('3.sql'));
  symlinkSync(target, join(directory, '1'));
  symlinkSync(join(target, 'up.sql'), join(directory, '2.sql'));
  symlinkSync(target, join(target, 'loop'));
  const { migrations } = await readMigrationFolder(directory);
  t.strictSame(
    await Promise.all(migrations.map(async (file) => `${file.name} ${(await allOf(file)).length}`)),
    ['1/up.sql 1', '2.sql 1', '3.sql 0'],
  );
});

t.test('a file that reverses another is refused, and its advice excludes it', async (t) => {
  for (const [forward, reverse] of [
    ['0002.orders.sql', '0002.orders.rollback.sql'],
    ['2_orders.sql', '2_orders_down.sql'],
    ['2_orders.sql', '2_orders.UNDO.sql'],
    ['2_orders.sql', '2_revert_orders.sql'],
    ['2_orders.sql', 'rollback_2.sql'],
    ['2_Orders.sql', '2_OrdersRollback.sql'],
    ['2_UP.sql', '2_Down.sql'],
    ['2_undo_log-up.sql', '2_undo_log-down.sql'],
    ['2_upgrade_orders.sql', '2_downgrade_orders.sql'],
    ['2.do.add.sql', '2.undo.remove.sql'],
    ['V2__add.sql', 'U2__remove.sql'],
    ['2.sql', 'rollback.sql'],
    ['2_create_orders.sql', '2_drop_orders_down.sql'],
    ['20240101_orders.sql', '20240101_orders_down.sql'],
    ['2024-01-01_orders.sql', '2024-01-01_rollback.sql'],
    ['2_a/migration.sql', '2_a_down/migration.sql'],
  ]) {
    const message = await plan(named(forward, reverse)).then(String, (error) => error.message);
    t.ok(message.startsWith(`${reverse} seems to reverse`), message);
    const [, advised] = /name it (\S+) to exclude/.exec(message) ?? [];
    t.strictSame(await pendingOf(named(forward, advised)), [forward]);
  }
});

t.test('a name that merely has such a word runs', async (t) => {
  const names = [
    '1_down_payments.sql',
    '1_markdown.sql',
    '1_prices.sql',
    '2_revert_prices.sql',
    '3_rollback.sql',
    '4_undo_log.sql',
    '20240101_drill_down.sql',
    '20240101_sign_up.sql',
  ];
  t.strictSame(await pendingOf(named(...names)), names);
  t.strictSame(await pendingOf(named('after_sales.sql')), ['after_sales.sql']);
});

t.test('an unnumbered file is refused beside numbered ones, and only there', async (t) => {
  for (const [migration, script] of [
    ['0001_a.sql', 'schema.sql'],
    ['0001_a.sql', '_reset.sql'],
    ['0001_a.sql', 'seed_2024.sql'],
    ['0001_a.sql', 'v2_schema.sql'],
    ['1_a.up.sql', 'seed.up.sql'],
    ['1_a/migration.sql', 'reset.sql'],
    ['1_a/up.sql', 'reset/up.sql'],
    ['V1__a.sql', 'reset.sql'],
    ['m1.sql', 'reset.sql'],
    ['db-patch-1.sql', 'reset.sql'],
    ['users/migration.sql', 'reset.sql'],
  ]) {
    const message = await plan(named(migration, script)).then(String, (error) => error.message);
    t.ok(message.startsWith(`${script} is not named like ${migration}`), message);
  }
  for (const names of [
    ['add_oauth2.sql', 'users.sql'],
    ['patch-2.sql', 'patch-10.sql'],
  ])
    t.strictSame(await pendingOf(named(...names)), names);
});

t.test('after an up heading, any reverse heading that SQL follows is refused', async (t) => {
  const textOf = (up: string, down: string): string => `${up}\nSELECT 1;\n${down}\nSELECT 2;`;
  for (const [up, down] of [
    ['-- UP', '-- DOWN (rollback)'],
    ['-- Up', '-- Down: undo the above'],
    ['-- Up migration', '-- Rollback SQL'],
    ['-- ==== up ====', '-- Undo migration'],
    ['-- Up: rename notes', '-- To roll back:\n-- mind the rows'],
    ['-- UP rename notes', '/* Revert the rename */'],
    ['/*\n * Migration 2\n * 1. Upgrade\n */', '/*\n * Migration 2\n * 2. Downgrade it\n */'],
    ['-- 002 notes (up)', '-- 002 notes (down)'],
    ['-- Migrate up', '-- Reverse of the above'],
  ])
    await t.rejects(statementsOf(textOf(up, down)), /begins a down section/, down);
  await t.rejects(statementsOf('-- Up\n-- Down: undo\n-- all of it\nSELECT 1'), /line 2: /);
  for (const text of [
    textOf('-- Prices', '-- Revert the discount'),
    textOf('-- Set up prices', '-- Revert the discount'),
    textOf('-- up votes', '-- down votes'),
    textOf('-- Rollback: by hand', '-- Up'),
    textOf('-- Up', '-- Download counts'),
    textOf('-- +goose Up\n-- Up', '-- Revert the discount'),
    '-- Up\nSELECT 1;\nSELECT 2;\n-- Down (by hand)\n-- DROP TABLE t;',
    '-- Up\nSELECT 1;\nSELECT\n  -- down votes\n  2;',
  ])
    t.equal((await statementsOf(text)).length, 2, text);
  const ofPrisma = { '1/migration.sql': textOf('-- Up', '-- Undo the discount'), ...prismaLock };
  t.strictSame(await pendingOf(ofPrisma), ['1/migration.sql'], 'Prisma has no sections');
});

t.test('a file that its tool would not simply run once is refused', async (t) => {
  const refusals: [Files, RegExp][] = [
    [named('V1__a.sql', 'R__views.sql'), /^R__views.sql is a repeatable/],
    [named('V1__a.sql', 'B1__all.sql'), /^B1__all.sql is a baseline/],
    [named('V1__a.sql', 'afterMigrate.sql'), /^afterMigrate.sql is a callback/],
    [named('V1__a.sql', '2026/V2__b.sql'), /^2026.V2__b.sql is a migration in a subfolder/],
    [named('1.up.sql', 'seed.sql'), /^seed.sql is not named like 1.up.sql/],
    [named('1.sqlite3.up.sql', '1.mysql.up.sql'), /^1.mysql.up.sql is meant for another/],
    [named('1/migration.sql', '1/up.sql'), /^1.up.sql has a migration.sql/],
    [named('1.sql', '2.py', '3.py'), /^2.py is a migration in code.*1 of 2 refused/],
    [named('1.sql', '2_ab_test.py'), /^2_ab_test.py is a migration in code/],
    [{ '1_a.sql': '-- +goose Up', '2_b.go': '' }, /^2_b.go is a migration in code/],
    [{ 'V1__a.sql': `\nSELECT '\${owner}'` }, /line 2: ..owner. is a placeholder/],
  ];
  for (const [files, message] of refusals) await t.rejects(plan(files), { message }, `${message}`);
});

t.test('only up sections run, and their lines keep their numbers', async (t) => {
  const files: [string, string[]][] = [
    [
      "-- note\n-- migrate:up\nSELECT 1\n-- migrate:down\nit's\n-- migrate:up transaction:false\nSELECT 2",
      ['3 SELECT 1', '7 SELECT 2'],
    ],
    [
      '-- +goose NO TRANSACTION\r\n-- +goose up\r\n-- +goose StatementBegin\r\nSELECT 1\r\n-- +goose StatementEnd\r\nSELECT 2;\r\n-- +goose DOWN\r\n-- +goose ENVSUB ON\r\nVACUUM;',
      ['4 SELECT 1', '6 SELECT 2'],
    ],
    ['-- +migrate Down\nSELECT 1;\n-- +migrate Up notransaction\nSELECT 2;', ['4 SELECT 2']],
    ["SELECT '\n-- migrate:up\n'", ["1 SELECT '\n-- migrate:up\n'"]],
    ['-- Rollback:\n-- DROP TABLE t;\nSELECT 1;\n-- rollback\n-- DROP TABLE t;', ['3 SELECT 1']],
    [
      '--changeset a:1\nSELECT 1;\n--rollback DROP TABLE t;\nSELECT 2',
      ['2 SELECT 1', '4 SELECT 2'],
    ],
  ];
  for (const [text, statements] of files) t.strictSame(await statementsOf(text), statements);
});

t.test('other down sections, and sections with a meaning of their own, are refused', async (t) => {
  for (const marker of [
    '-- migrate:down',
    '-- ==== ROLLBACK ====\n-- the table',
    '/* Revert */',
    '# Down',
    "# it's next\n-- //@UNDO",
    '-- +micrate Down',
    '---- create above / drop below ----',
  ])
    await t.rejects(statementsOf(`SELECT 1;\n${marker}\nDROP TABLE t`), /down section/, marker);
  const refusals: [string, RegExp][] = [
    ['-- rollback\nDROP TABLE t', /line 1: .* down section/],
    ['-- migrate:up\nSELECT 1;\n  -- migrate:down\nSELECT 2', /line 3: .* down section/],
    [
      '-- Migrate:Up\nSELECT 1;\n-- Migrate:Down',
      /line 3: .* exactly "-- migrate:up" .* letter case/,
    ],
    ['-- +Goose Up\nSELECT 1;\n-- +Goose Down', /line 3: .* exactly "-- \+goose Up"/],
    ['SELECT 1;\n-- +migrate Up\nSELECT 2;', /line 1: sql-migrate would not run this/],
    ['-- +goose Up\n-- +goose ENVSUB ON', /line 2: .* not supported/],
    ['-- atlas:txtar\n-- checks.sql --\nSELECT 1;', /line 1: .* not supported/],
    ['-- atlas:checkpoint\nSELECT 1;', /line 1: .* not supported/],
    ['\n--changeset a:1 runAlways:true\nSELECT 1;', /line 2: .* not supported/],
  ];
  for (const [text, message] of refusals) await t.rejects(statementsOf(text), { message }, text);
});

t.test("a file may end with BEGIN only if it has left its tool's transaction", async (t) => {
  t.strictSame(await statementsOf('COMMIT; BEGIN; SELECT 1; COMMIT; BEGIN;'), ['1 SELECT 1']);
  await t.rejects(statementsOf('BEGIN; SELECT 1; COMMIT; BEGIN; SELECT 2'), /has no COMMIT/);
});

t.test('a record stays valid whatever the folder now says about its files', async (t) => {
  const applied = { '1.sql': 'SELECT 1', '1_down.sql': 'SELECT 2', '2.sql': 'VACUUM' };
  const files = { ...applied, '3.sql': '' };
  t.strictSame(await pendingOf(files, applied), ['3.sql'], 'an applied file is not judged');

  const reordered = { ...files, ...journalOf('2', '1', '3') };
  t.match(await plan(reordered, applied), { last: '1.sql', pending: { length: 1 } });
  const inserted = { ...files, ...journalOf('2', '3', '1') };
  await t.rejects(plan(inserted, applied), /3.sql is pending, but sorts before 1.sql/);

  const { '1_down.sql': reverse, ...others } = files;
  t.strictSame(await pendingOf({ ...others, '1_down.down.sql': reverse }, applied), ['3.sql']);
  await t.rejects(plan({ ...others, '1_down.down.sql': '' }, applied), /1_down.sql was applied/);
  t.equal((await plan({ '1.sql': 'SELECT 1' }, applied)).last, '2.sql', 'the folder may be older');
});

t.test('markers and comments mean the same wherever a chunk ends', async (t) => {
  const refuse = (line: number, problem: string): never => {
    throw new Error(`${line}: ${problem}`);
  };
  const outcome = async (chunks: string[]): Promise<string> => {
    let sql = '';
    try {
      for await (const bytes of forwardSql(chunks, await markerToolOf(chunks), refuse))
        sql += bytes;
    } catch (error) {
      return (error as Error).message;
    }
    return sql;
  };
  const long = 'x'.repeat(5000);
  const files = [
    ["SELECT 'a''\n-- down\n' /* -- */\n--> statement-breakpoint\nSELECT 2", /\n;-- statement/],
    [
      `-- +goose Up\nSELECT '${long}';\n-- +goose Down\nSELECT '${long}'`,
      `;\nSELECT '${long}';\n;\n`,
    ],
    ["# it's\nSELECT 1;\n-- rollback\n-- how\nSELECT 2", /^3: "-- rollback" begins a down/],
    ['-- rollback\n-- by hand\nSELECT 1;\n-- revert', /SELECT 1/],
  ] as const;
  for (const [text, expected] of files) {
    const whole = await outcome([text]);
    t.match(whole, expected);
    for (const size of [1, 2, 3, 7])
      t.equal(await outcome(text.match(new RegExp(`.{1,${size}}`, 'gs')) as string[]), whole);
  }
});

t.test('a large file is read again when it runs, and must not have changed', async (t) => {
  // The file must exceed the 256 KiB up to which its statements are kept in memory.
  const lineCount = numberSetting('MIGRATION_LINES', {
    short: 30_000,
    full: 30_000,
    nightly: 70_000,
  });
  // The odd length of a line puts the end of some chunk between a CR and its LF.
  const lines = (end: string): string => `SELECT 1;${end}`.repeat(lineCount);
  const directory = writeFolder(join(base, 'large'), {
    '1.sql': `BEGIN;${lines('\r\n')}COMMIT; \n`,
  });
  const [file] = (await readMigrationFolder(directory)).migrations;
  t.equal(
    file.hash,
    createHash('sha256')
      .update(`BEGIN;${lines('\n')}COMMIT;`)
      .digest('hex'),
  );
  const all = await allOf(file);
  t.strictSame([all.length, all.at(-1)?.line], [lineCount, lineCount]);
  writeFileSync(join(directory, '1.sql'), lines('\n'));
  await t.rejects(allOf(file), /changed while the command was running/);
});

t.test('only a file that can orphan rows has the child tables scanned', async (t) => {
  const causeIn = async (text: string) => {
    const [file] = (await plan({ '1_a.sql': text })).pending;
    return causeOfOrphans(file, await parentEditsOf(file, async () => [['Users']]));
  };
  for (const text of [
    "DROP TABLE unused; UPDATE users SET name = 'a'; UPDATE users SET name = 'b'",
    'ALTER TABLE unused RENAME TO old; DROP TABLE old; PRAGMA foreign_keys=ON',
    'ALTER TABLE users RENAME COLUMN a TO unused; DROP TABLE unused; DROP INDEX users',
  ])
    t.equal(await causeIn(text), undefined, text);
  for (const text of [
    'SELECT 1;\nDROP TABLE IF EXISTS main."USERS"',
    'ALTER TABLE users RENAME TO old;\nDROP TABLE old',
    'CREATE TABLE child (x REFERENCES [new]);\nDROP TABLE new',
    'SELECT 1;\nPRAGMA foreign_keys=0',
  ])
    t.match(await causeIn(text), /in line 2/, text);
});
