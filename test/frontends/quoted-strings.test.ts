// Plan: long, downloads

import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { builtRelease } from '../support/built-release.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { ask, execute, LibsqlStream, post } from '../support/libsql.ts';
import { releases } from '../support/releases.ts';
import { nightlyOnly, sampleOf } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { handshake, request, WireConnection } from '../support/wire.ts';

t.setTimeout(600_000);

const unknown = /no such column: \\?"emial/;
const users = `CREATE TABLE users (id INTEGER PRIMARY KEY, email); INSERT INTO users VALUES (1, 'a')`;
const typo = 'SELECT "emial" AS v FROM users';
/** Too long for the main thread. */
const slowTypo = `${typo} WHERE (SELECT count(*) FROM generate_series(1, 1000000))`;

const checked = `
  CREATE TABLE tasks (id INTEGER PRIMARY KEY, state CHECK (state IN ("open", "done")), spare,
    label AS ("task " || "id"));
  CREATE INDEX open_tasks ON tasks ("id") WHERE state = "open";
  INSERT INTO tasks (state) VALUES ('open'), ('done');`;
const withView = `${checked}
  CREATE VIEW "todo" AS SELECT "id" FROM tasks WHERE "state" = "open" AND state REGEXP 'o';`;
const withTrigger = `${checked}
  CREATE TABLE log (what);
  CREATE TRIGGER logs AFTER DELETE ON tasks BEGIN INSERT INTO log VALUES ("it's gone"); END;`;
/** A view of a virtual table, with a trigger, beside a view that does not compile. */
const tangled = `
  CREATE VIEW broken AS SELECT "a" FROM gone;
  CREATE VIRTUAL TABLE notes USING fts5(body);
  CREATE VIEW notes_in AS SELECT "body", "état" AS state FROM notes;
  CREATE TRIGGER adds INSTEAD OF INSERT ON notes_in WHEN "new"."body" <> ""
    BEGIN INSERT INTO notes ("body") VALUES (new."body" || "!"); END`;
const wellQuoted = `${users}; CREATE VIEW "emails" AS SELECT "email" FROM "users"`;

const cluster = await TestCluster.of(t, 3);
const leader = await cluster.leader();
const follower = cluster.nodes.find((node) => node !== leader);

const run = (server, ...args) => dqlited([...args, '--servers', server.address]);
const csv = async ({ address }, name, sql) =>
  (await ask(`http://${address}/${name}?format=csv`, sql)).body.replaceAll('\r', '');
const settingOf = async (server, name) =>
  (await run(server, 'database', 'get', name, 'double-quoted-strings')).out.trim();
const set = (server, name, value) =>
  run(server, 'database', 'set', name, 'double-quoted-strings', value);

/** Opens a connection as C dqlite's drivers do, and returns a function that sends one request. */
async function driver(t, { address }, name) {
  const wire = await WireConnection.connect(Number(address.split(':')[1]));
  t.teardown(() => wire.destroy());
  const send = async (bytes) => {
    wire.send(bytes);
    const response = (await wire.receive(60_000)).bytes;
    // Type 0 is a failure.
    return `${response[4] === 0 ? 'fails' : 'ok'} ${response.toString('latin1')}`;
  };
  wire.send(handshake);
  await send(request.open(name));
  return send;
}

/** Waits until a server's log has the mark that docs/reference/storage-format.md describes. */
const untilMarked = ({ directory }) =>
  until(
    () => spawnSync('grep', ['-rq', 'strings-examined', directory]).status === 0,
    () => 'the leader has recorded its check',
  );

function fileWith(directory, name, sql) {
  const path = join(directory, `${name}.db`);
  const input = `.dbconfig dqs_ddl on\n.dbconfig dqs_dml on\n${sql};`;
  execFileSync('sqlite3', [path], { input });
  return path;
}

t.test('a double-quoted name is a name in every front end, on every server', async (t) => {
  await csv(leader, 'app', users);
  await cluster.untilApplied();
  for (const server of sampleOf('QUOTING_SERVERS', [follower, leader], 1)) {
    for (const sql of [
      typo,
      slowTypo,
      `BEGIN; UPDATE users SET email = (SELECT count(*) FROM generate_series(1, 1000000)); ${typo}`,
      'UPDATE users SET email = "emial"',
      'CREATE INDEX i ON users ("emial")',
      'ALTER TABLE users ALTER COLUMN email TO email CHECK ("emial" <> 0)',
      'CREATE TABLE checked (email CHECK ("emial" <> 0))',
    ]) {
      t.match(await csv(server, 'app', sql), unknown, sql);
    }
    const stream = new LibsqlStream(`http://${server.address}/app`);
    t.match(await stream.send(execute(typo), { type: 'close' }), [{ message: unknown }]);
    const explained = await post(`http://${server.address}/api/explain`, {
      database: 'app',
      sql: typo,
    });
    t.match(explained.body, unknown);
    t.match(await run(server, 'sql', 'app', typo), { code: 1, err: unknown });
  }
  const database = await connect(`dqlite://${cluster.addresses.join()}/app`);
  t.teardown(() => database.close());
  await t.rejects(database.query(typo), unknown);
  t.equal(await csv(leader, 'app', 'SELECT * FROM users'), 'id,email\n1,a\n');
});

t.test('a migration that copies a column that does not exist fails', async (t) => {
  const sql = `BEGIN; CREATE TABLE new_users (id INTEGER PRIMARY KEY, email, reset_token TEXT);
    INSERT INTO new_users SELECT "id", "email", "reset_token" FROM users;
    DROP TABLE users; ALTER TABLE new_users RENAME TO users; COMMIT`;
  const stream = new LibsqlStream(`http://${follower.address}/app`);
  t.match(await stream.send({ type: 'sequence', sql }, { type: 'close' }), [
    { message: /no such column: "reset_token"/ },
  ]);
  t.equal(await csv(leader, 'app', 'SELECT * FROM users'), 'id,email\n1,a\n');
});

t.test("C dqlite's drivers keep its rule, and share no compiled statement", async (t) => {
  const send = await driver(t, leader, 'app');
  const database = await connect(`dqlite://${leader.address}/app`);
  t.teardown(() => database.close());
  for (const sql of [typo, typo, slowTypo, slowTypo]) {
    t.match(await send(request.querySql(sql)), /^ok .*emial/s);
    t.match(await csv(leader, 'app', sql), unknown);
    await t.rejects(database.query(sql), unknown);
  }
});

t.test('the setting overrides both rules, also for compiled statements', async (t) => {
  await csv(leader, 'set', users);
  const send = await driver(t, leader, 'set');
  const database = await connect(`dqlite://${leader.address}/set`);
  t.teardown(() => database.close());
  const update = 'UPDATE users SET email = "emial"';
  await send(request.prepare(update));
  await set(leader, 'set', 'on');
  await cluster.untilApplied();
  for (const sql of [typo, slowTypo]) {
    t.equal(await csv(follower, 'set', sql), 'v\nemial\n');
    t.same(await database.query(sql), [{ v: 'emial' }]);
  }
  t.match(await send(request.exec(0)), /^ok/);
  await set(leader, 'set', 'off');
  await cluster.untilApplied();
  for (const sql of [typo, slowTypo]) {
    t.match(await csv(follower, 'set', sql), unknown);
    await t.rejects(database.query(sql), unknown);
    t.match(await send(request.querySql(sql)), unknown);
  }
  t.match(await send(request.exec(0)), unknown);
});

t.test('a pragma overrides the rule for its connection, on every thread', async (t) => {
  for (const server of [leader, follower]) {
    const stream = new LibsqlStream(`http://${server.address}/app`);
    const rule = async () =>
      (await stream.execute('PRAGMA double_quoted_strings')).rows[0][0].value;
    t.equal(await rule(), 'off');
    await stream.execute('PRAGMA double_quoted_strings = on');
    t.equal(await rule(), 'on');
    for (const sql of [typo, slowTypo]) {
      t.match(await stream.execute(sql), { rows: [[{ value: 'emial' }]] });
      t.match(await csv(server, 'app', sql), unknown);
    }
    await stream.execute('PRAGMA double_quoted_strings = default');
    for (const sql of [typo, slowTypo]) t.match(await stream.execute(sql), { message: unknown });
    await stream.send({ type: 'close' });
  }
});

t.test('--no-double-quoted-strings applies to every driver, and imported views work', async (t) => {
  const strict = await daemonFor(t, ['--no-double-quoted-strings']);
  await csv(strict, 'app', users);
  t.match(await (await driver(t, strict, 'app'))(request.querySql(typo)), unknown);
  await run(strict, 'import', 'old', fileWith(await temporaryDirectory(t), 'old', withView));
  t.equal(await csv(strict, 'old', 'SELECT * FROM todo'), 'id\n1\n');
});

t.test('an import gives the strings of views and triggers single quotes', async (t) => {
  const directory = await temporaryDirectory(t);
  const ways = {
    command: async (name, path) => (await run(follower, 'import', name, path)).err,
    upload: async (name, path) => {
      const url = `http://${follower.address}/v1/namespaces/${name}/file`;
      return (await fetch(url, { method: 'PUT', body: readFileSync(path) })).text();
    },
  };
  const cases = [
    [
      'tangled',
      tangled,
      ['view notes_in', 'trigger adds'],
      "INSERT INTO notes_in VALUES ('x', 'y'); SELECT * FROM notes_in",
      'x!,état\n',
    ],
    ['view', withView, ['view todo'], 'SELECT * FROM todo', 'id\n1\n'],
    ['trigger', withTrigger, ['trigger logs'], 'DELETE FROM tasks; SELECT * FROM log', 'gone\n'],
    ['checked', checked, [], 'SELECT label FROM tasks', 'label\ntask 1\ntask 2\n'],
    ['quoted', wellQuoted, [], 'SELECT * FROM emails', 'email\na\n'],
    [
      'small-pages',
      `PRAGMA page_size = 1024; PRAGMA journal_mode = WAL; ${withView}`,
      ['view todo'],
      'SELECT * FROM todo',
      'id\n1\n',
    ],
  ];
  for (const [kind, schema, rewritten, sql, rows] of sampleOf('IMPORTED_SCHEMAS', cases, 1)) {
    const path = fileWith(directory, kind, schema);
    const before = readFileSync(path);
    for (const [way, load] of Object.entries(ways)) {
      const name = `${way}-${kind}`;
      const notes = (await load(name, path)).match(/(?<=strings of the ).*?(?= now have)/g);
      t.strictSame(notes ?? [], rewritten, name);
      t.ok((await csv(follower, name, sql)).endsWith(rows), name);
      t.match(await csv(follower, name, 'SELECT "emial"'), unknown, name);
      t.equal(await csv(leader, name, 'PRAGMA integrity_check'), 'integrity_check\nok\n');
      t.equal(await settingOf(leader, name), 'auto', name);
    }
    t.ok(before.equals(readFileSync(path)), 'the file is unchanged');
  }
});

t.test('a copy and an unchecked import keep their views, and relax nothing', async (t) => {
  const path = fileWith(await temporaryDirectory(t), 'view', withView);
  await run(leader, 'import', 'view', path, '--skip-check');
  await run(leader, 'database', 'copy', 'view', 'strict-copy');
  for (const name of ['view', 'strict-copy'])
    t.match(await csv(leader, name, 'SELECT * FROM todo'), `set ${name} double-quoted-strings on`);
  await set(leader, 'view', 'on');
  await run(leader, 'database', 'copy', 'view', 'copy');
  t.equal(await csv(follower, 'copy', 'SELECT * FROM todo'), 'id\n1\n');
});

t.test('a damaged schema does not end the server that checks it', async (t) => {
  const server = await daemonFor(t);
  const path = fileWith(await temporaryDirectory(t), 'damaged', withView);
  const sound = readFileSync(path);
  // The page's count of cells, its pointers to them, and the cells themselves.
  for (const [from, to] of [
    [103, 105],
    [108, 116],
    [3500, 4096],
  ]) {
    writeFileSync(path, Buffer.from(sound).fill(0xff, from, to));
    t.match(await run(server, 'import', `damaged${from}`, path, '--skip-check'), { code: 0 });
    t.match(await csv(server, `damaged${from}`, 'SELECT * FROM todo'), /SQLITE_CORRUPT/);
  }
});

t.test('tables and indexes with such strings can be vacuumed and altered', async (t) => {
  await run(leader, 'import', 'altered', fileWith(await temporaryDirectory(t), 'old', checked));
  for (const sql of [
    'VACUUM',
    'ALTER TABLE tasks RENAME TO jobs',
    'ALTER TABLE jobs ADD COLUMN more CHECK (more <> 0)',
    'ALTER TABLE jobs ALTER COLUMN more TO more TEXT',
    'BEGIN; ALTER TABLE jobs DROP COLUMN spare; COMMIT',
  ]) {
    t.match(await run(leader, 'sql', 'altered', sql), { code: 0 }, sql);
  }
  t.match(await csv(leader, 'altered', 'VACUUM; CREATE INDEX i ON jobs ("emial")'), unknown);
});

t.test('a dump reloads into a database that allows no such strings', async (t) => {
  const directory = await temporaryDirectory(t);
  await run(leader, 'import', 'tables', fileWith(directory, 'tables', checked));
  await run(leader, 'import', 'trigger', fileWith(directory, 'old', withTrigger), '--skip-check');
  await set(leader, 'trigger', 'on');
  const dumps = {
    shell: async (name) => (await run(leader, 'sql', name, '.dump')).out,
    http: async (name) => (await fetch(`http://${follower.address}/${name}/dump`)).text(),
  };
  const cases = [
    ['trigger', 'DELETE FROM tasks WHERE id = 1; SELECT * FROM log', "what\nit's gone\n"],
    ['view', 'SELECT * FROM todo', 'id\n1\n'],
    ['tables', 'SELECT label FROM tasks', 'label\ntask 1\ntask 2\n'],
  ];
  for (const [name, sql, rows] of sampleOf('DUMPED_SCHEMAS', cases, 1)) {
    for (const [kind, dump] of Object.entries(dumps)) {
      const [path, target] = [join(directory, 'dump.sql'), `${kind}-${name}`];
      writeFileSync(path, await dump(name));
      t.match(await run(leader, 'sql', target, `.read ${path}`), { code: 0 }, target);
      t.ok((await csv(leader, target, sql)).endsWith(rows), target);
      t.equal(await settingOf(leader, target), 'auto');
    }
  }
});

t.test('a typo in a new view never turns the setting on', async (t) => {
  const fresh = await TestCluster.of(t, 1);
  const [node] = fresh.nodes;
  await csv(node, 'app', `${users}; CREATE VIEW emails AS ${typo}`);
  t.match(await csv(node, 'app', 'SELECT * FROM emails'), unknown);
  t.match((await run(node, 'sql', 'app', '.dump')).out, typo, 'a dump keeps the mistake');
  await untilMarked(node);
  await node.process.stop();
  await fresh.start(node);
  t.match(await csv(node, 'app', 'SELECT * FROM emails'), /emial.*double-quoted-strings on/);
  t.equal(await settingOf(node, 'app'), 'auto');
});

t.test('only one leader reads the schemas of many databases', async (t) => {
  const many = await TestCluster.of(t, 1);
  const [node] = many.nodes;
  await Promise.all(Array.from({ length: 101 }, (_, at) => csv(node, `app${at}`, users)));
  await node.process.stop();
  await many.start(node);
  await t.resolves(untilMarked(node));
});

t.test(
  'the data of 0.7.0 is checked once, and its archive is restored with single quotes',
  nightlyOnly,
  async (t) => {
    const archive = await temporaryDirectory(t);
    // A delta could split the mark's text.
    const old = await TestCluster.empty(t, ['--backup-to', archive, '--page-deltas', 'off']);
    old.command = builtRelease(releases().find(({ version }) => version === '0.7.0').commit);
    const node = await old.add();
    const schemas = { checked, quoted: wellQuoted, view: withView, trigger: withTrigger };
    for (const [name, sql] of Object.entries(schemas)) await csv(node, name, sql);
    const restoreAs = async (database, name) => {
      await run(node, 'backup', 'snapshot');
      return (await run(leader, 'restore', '--from', archive, '--database', database, '--as', name))
        .err;
    };
    t.match(await restoreAs('view', 'restored'), 'the view todo now have single quotes');
    t.equal(await csv(leader, 'restored', 'SELECT * FROM todo'), 'id\n1\n');
    t.equal(await csv(leader, 'restored', 'PRAGMA integrity_check'), 'integrity_check\nok\n');
    t.equal(await settingOf(leader, 'restored'), 'auto');

    old.command = undefined;
    const restart = async () => {
      await node.process.stop();
      await old.start(node);
    };
    await restart();
    await until(
      () => node.process.log().match(/turned double-quoted-strings on/g)?.length === 2,
      () => 'the leader has checked the databases, which nobody has opened',
    );
    t.match(node.process.log(), /"trigger".*"logs"/);
    await untilMarked(node);
    await old.untilApplied();
    const expected = { view: 'on', trigger: 'on', checked: 'auto', quoted: 'auto' };
    for (const [name, value] of Object.entries(expected))
      t.equal(await settingOf(node, name), value, name);
    t.equal(await csv(node, 'view', 'SELECT * FROM todo'), 'id\n1\n');
    t.match(await csv(node, 'quoted', typo), unknown);

    await run(leader, 'database', 'create', 'existing');
    await restoreAs('view', 'existing');
    t.equal(await csv(leader, 'existing', 'SELECT * FROM todo'), 'id\n1\n');
    t.equal(await settingOf(leader, 'existing'), 'auto');
    await csv(node, 'quoted', `CREATE VIEW mistaken AS ${typo}`);
    await restoreAs('quoted', 'mistaken');
    t.match(await csv(leader, 'mistaken', 'SELECT * FROM mistaken'), unknown, 'a typo stays one');

    await set(node, 'view', 'default');
    await restart();
    t.match(await csv(node, 'view', 'SELECT * FROM todo'), /no such column/);
    t.equal(await settingOf(node, 'view'), 'auto');
  },
);
