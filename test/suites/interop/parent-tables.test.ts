// Plan: nightly "builds GORM and goose with their drivers", downloads

/**
 * Real migration tools alter a table that has children, and the result must equal what the same tool
 * leaves in an SQLite file. Each tool knows two versions of a schema. The first has `users` and a
 * child table for each kind of foreign key action, and the second makes the tool rebuild `users`.
 */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { sqlite } from '../../support/native-sqlite.ts';
import { outside } from '../../support/outside.ts';
import { goProgramWithC, nodeProject, pythonProgram, shippedNode } from './tools.ts';

// The first run installs the tools.
t.setTimeout(1_200_000);

const at = (path) => join(import.meta.dirname, path);

const go = goProgramWithC(at('go/migrators'), ['libsqlite3', 'nosqlite3']);
const [alembic, node] = [pythonProgram('alembic'), shippedNode()];
const [knex, drizzle] = [nodeProject(at('knex')), nodeProject(at('migrations'))];
const { address } = await daemonFor(t);
const directory = await temporaryDirectory(t);

const variables = ['DO_NOT_TRACK=1', 'PYTHONDONTWRITEBYTECODE=1'];
const run = (args, cwd = directory) =>
  promisify(execFile)(...outside('env', [...variables, ...args]), { cwd });

const goTool = (name, drivers) => ({
  needs: [go],
  drivers,
  migrate: (version, driver, database) =>
    run([go.command, name, version, driver, address, database]),
});

const drizzleKit = (...commands) => ({
  needs: [drizzle],
  drivers: ['http'],
  async migrate(version, driver, database) {
    const url = driver === 'file' ? `file:${database}` : `http://${address}/${database}/`;
    // drizzle-kit accepts only a relative directory.
    const out = relative(drizzle.command, resolve(directory, `${database}.migrations`));
    const config = join(directory, 'drizzle.json');
    const settings = { dialect: 'turso', schema: 'users.mjs', out, dbCredentials: { url } };
    writeFileSync(config, JSON.stringify(settings));
    const kit = [`SCHEMA_VERSION=${version}`, process.execPath, 'node_modules/drizzle-kit/bin.cjs'];
    for (const command of commands)
      await run([...kit, command, '--config', config], drizzle.command);
  },
});

/** `migrate` takes a database's name, or a path if the driver is `file`. */
const tools = {
  "GORM's AutoMigrate": goTool('gorm', ['dqlite', 'http', 'ws']),
  // goose needs a TIMESTAMP as a time, which the WebSocket driver leaves as text.
  goose: goTool('goose', ['dqlite', 'http']),
  "Knex's migrate.latest()": {
    needs: [knex, node],
    drivers: ['dqlite'],
    migrate(version, driver, database) {
      const cluster = [`dqlite://${address}/${database}`, at('../../../dist/js/client.js')];
      const target = driver === 'file' ? [database] : cluster;
      return run([node.command, 'migrate.mjs', version, ...target], knex.command);
    },
  },
  'drizzle-kit migrate': drizzleKit('generate', 'migrate'),
  'drizzle-kit push': drizzleKit('push'),
  Alembic: {
    needs: [alembic],
    drivers: ['dqlite'],
    migrate(version, driver, database) {
      // The driver's timer follows real time.
      const cluster = `dqlite://${address}/${database}?timeout=86400`;
      const url = driver === 'file' ? `sqlite:///${database}` : cluster;
      return run([alembic.command, ...alembic.args, version, url]);
    },
  },
};

const children = ['orders', 'visits', 'bills'];
const rows = [
  "INSERT INTO users (id, name, note) VALUES (1, 'Ada', 'a'), (2, 'Bob', NULL)",
  ...children.map((name) => `INSERT INTO ${name} (id, user_id) VALUES (1, 1), (2, 2), (3, 2)`),
].join(';');

/** Leaves out the rows of the tools' own tables, which contain times. */
const queries = [
  'SELECT name, sql FROM sqlite_schema ORDER BY name',
  ...['users', ...children].map((name) => `SELECT * FROM ${name} ORDER BY id`),
];
const contentOf = (file) =>
  queries.map((sql) => JSON.parse(sqlite(file, '.mode json', sql) || '[]'));

let databases = 0;
for (const [name, { needs, drivers, migrate }] of Object.entries(tools)) {
  const skip = needs.find(({ missing }) => missing)?.missing ?? false;
  t.test(`${name} alters a parent table as it does in a file`, { skip }, async (t) => {
    const file = join(directory, `file${databases++}`);
    await migrate('1', 'file', file);
    sqlite(file, rows);
    const [before] = contentOf(file);
    await migrate('2', 'file', file);
    const expected = contentOf(file);
    t.notSame(expected[0], before, 'the schema has changed');
    t.match(expected.slice(2), Array(3).fill([{ user_id: 1 }, { user_id: 2 }, { user_id: 2 }]));

    for (const driver of drivers) {
      for (const setting of ['default', 'off']) {
        await t.test(`${driver}, ${setting}`, async (t) => {
          const name = `app${databases++}`;
          await migrate('1', driver, name);
          const database = await connect(`dqlite://${address}/${name}`);
          t.teardown(() => database.close());
          await database.exec(rows);
          if (setting === 'off') {
            const set = ['database', 'set', name, 'foreign-keys', 'off', '--servers', address];
            t.match(await dqlited(set), { code: 0 });
          }
          await migrate('2', driver, name);
          t.strictSame(
            await Promise.all(queries.map((sql) => database.query(sql).all())),
            expected,
          );
        });
      }
    }
  });
}
