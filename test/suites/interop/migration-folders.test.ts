// Plan: long, downloads

/**
 * `dqlited migrate` must leave the same schema and rows as a folder's own tool leaves in an SQLite
 * file. The folder grows by one migration at a time, and rows are added in between. It must also
 * take over from the tool's own file.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { type Files, journalOf, writeFolder } from '../../support/migration-folders.ts';
import { contentOfFile, sqlite } from '../../support/native-sqlite.ts';
import { outside } from '../../support/outside.ts';
import { sampleOf } from '../../support/settings.ts';
import { blocksOf } from '../docs/page.ts';
import { goProgramWithC, nodePackages, nodeProject } from './tools.ts';

// The first run installs the tools.
t.setTimeout(900_000);

const at = (path: string) => join(import.meta.dirname, path);
const { address } = await daemonFor(t);
const base = await temporaryDirectory(t);

const run = (cwd: string, ...args: string[]) =>
  promisify(execFile)(...outside('env', ['DO_NOT_TRACK=1', ...args]), { cwd });

interface Step {
  readonly up: readonly string[];
  readonly down: string;
  /** What the application writes after this migration. */
  readonly rows: string;
}

const steps: readonly Step[] = [
  {
    up: [
      'CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, phone TEXT);',
      'CREATE TABLE posts (user REFERENCES users ON DELETE CASCADE, title TEXT);',
      'CREATE TABLE log (text);',
      "CREATE TRIGGER noted AFTER INSERT ON posts BEGIN\n  INSERT INTO log VALUES ('ü; ' || new.title);\nEND;",
    ],
    down: 'DROP TABLE posts;\nDROP TABLE users;\nDROP TABLE log;',
    rows: "INSERT INTO users VALUES (1, 'a', '555'), (2, NULL, NULL); INSERT INTO posts VALUES (1, 'x'), (2, 'y')",
  },
  {
    up: [
      'PRAGMA foreign_keys=OFF;',
      'CREATE TABLE copy (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL, phone TEXT);',
      "INSERT INTO copy SELECT id, coalesce(name, '-- migrate:down'), phone FROM users;",
      'DROP TABLE users;',
      'ALTER TABLE copy RENAME TO users;',
      'PRAGMA foreign_keys=ON;',
    ],
    down: 'DELETE FROM users;',
    rows: "INSERT INTO users (name) VALUES ('c'); INSERT INTO posts VALUES (3, 'z')",
  },
  {
    up: [
      'ALTER TABLE users ADD posts INTEGER;',
      'UPDATE users SET posts = (SELECT count(*) FROM posts WHERE user = users.id);',
      'CREATE INDEX by_user ON posts (user);',
    ],
    down: 'ALTER TABLE users DROP posts;',
    rows: "INSERT INTO posts VALUES (1, 'last')",
  },
];

/** No tool runs this, although it lies in the folder. */
const stray = 'ALTER TABLE users DROP phone;';
/** As after a merge, the journal's order is not that of the names. */
const tags = ['0000_init', '0002_rebuild', '0001_count'];

const tools = {
  'drizzle-kit': {
    install: () => nodeProject(at('migrations')),
    record: '__drizzle_migrations',
    filesOf: ({ up }: Step, i: number): Files => ({
      [`${tags[i]}.sql`]: up.join('--> statement-breakpoint\n'),
      '0001_abandoned.sql': stray,
      ...journalOf(...tags.slice(0, i + 1)),
    }),
    apply: (packages: string, folder: string, file: string) => {
      const config = { dialect: 'sqlite', out: folder, dbCredentials: { url: `file:${file}` } };
      writeFolder(base, { 'drizzle.json': JSON.stringify(config) });
      const program = [process.execPath, 'node_modules/drizzle-kit/bin.cjs'];
      return run(packages, ...program, 'migrate', '--config', join(base, 'drizzle.json'));
    },
  },
  dbmate: {
    install: () => nodePackages(at('dbmate')),
    record: 'schema_migrations',
    filesOf: ({ down, up }: Step, i: number): Files => ({
      [`2026010${i}_step.sql`]: ['-- migrate:up', ...up, '-- migrate:down', down].join('\n'),
      'schema.sql': stray,
    }),
    apply: (packages: string, folder: string, file: string) => {
      const program = join(packages, 'node_modules/.bin/dbmate');
      return run(base, program, '--url', `sqlite:${file}`, '-d', folder, '--no-dump-schema', 'up');
    },
  },
  goose: {
    install: () => goProgramWithC(at('go/goose-up'), ['libsqlite3']),
    record: 'goose_db_version',
    filesOf: ({ down, up }: Step, i: number): Files => ({
      [`${i + 9}_step.sql`]: [
        ...(i === 1 ? ['-- +goose NO TRANSACTION'] : []),
        '-- +goose Up',
        ...up.flatMap((sql) => ['-- +goose StatementBegin', sql, '-- +goose StatementEnd']),
        '-- +goose Down',
        down,
      ].join('\n'),
      'old/1_step.sql': `-- +goose Up\n${stray}`,
    }),
    apply: (program: string, folder: string, file: string) => run(base, program, folder, file),
  },
};

// Installing blocks the event loop, so it must be over before the first test starts.
const kit = nodeProject(at('migrations'));

// dbmate is by far the quickest to install.
for (const name of sampleOf('MIGRATION_TOOLS', ['dbmate', 'drizzle-kit', 'goose'], 1)) {
  const { apply, filesOf, install, record } = tools[name];
  const tool = install();
  t.test(`a folder of ${name} gives what ${name} gives`, { skip: tool.missing }, async (t) => {
    const [folder, theirs, ours] = ['', '.db', '-export.db'].map((end) => join(base, name + end));
    const command = async (...args: string[]) =>
      t.match(await dqlited([...args, '-s', address]), { code: 0 }, args[0]);
    for (const [i, step] of steps.entries()) {
      writeFolder(folder, filesOf(step, i));
      await apply(tool.command, folder, theirs);
      sqlite(theirs, step.rows);
      await command('migrate', name, folder);
      if (i === 1) await command('import', `${name}-adopted`, theirs);
      await command('sql', name, step.rows);
    }
    await command('dump', name, ours);
    t.match(await dqlited(['migrate', `${name}-adopted`, folder, '--dry-run', '-s', address]), {
      code: 0,
      out: /\(baseline\) +1 /,
    });
    await command('migrate', `${name}-adopted`, folder);
    sqlite(theirs, `DROP TABLE ${record}`);
    sqlite(ours, 'DROP TABLE dqlited_migrations');
    // Whether a tool's own table has left a gap in sqlite_sequence is no part of the result.
    for (const file of [theirs, ours]) sqlite(file, 'UPDATE sqlite_sequence SET rowid = 1');
    t.equal(contentOfFile(ours), contentOfFile(theirs));
    t.equal(sqlite(ours, 'SELECT count(*) FROM posts'), '4\n', 'the rebuild has kept the children');
  });
}

t.test(
  "a push with the Drizzle guide's settings keeps our tables",
  { skip: kit.missing },
  async (t) => {
    const database = await connect(`dqlite://${address}/pushed?exactlyOnce=true`);
    t.teardown(() => database.close());
    await database.exec('CREATE TABLE dqlited_migrations (a)');
    const [guide = ''] = blocksOf('docs/guides/drizzle.md', 'Create the tables', 'json');
    const dbCredentials = { url: `http://${address}/pushed/` };
    const config = { ...JSON.parse(guide), schema: 'schema.mjs', dbCredentials };
    writeFolder(base, { 'push.json': JSON.stringify(config) });
    const program = [process.execPath, 'node_modules/drizzle-kit/bin.cjs'];
    await run(kit.command, ...program, 'push', '--force', '--config', join(base, 'push.json'));
    const tables =
      "SELECT group_concat(name, ' ' ORDER BY name) FROM sqlite_schema WHERE type = 'table'";
    t.equal(
      await database.query(tables).value(),
      'dqlited_migrations dqlited_outcomes posts posts_tags',
    );
  },
);
