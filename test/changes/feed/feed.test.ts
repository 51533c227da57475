// Plan: long

import { cp, open, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { finishAside, markAside } from '../../../src/storage/directory/set-aside.ts';
import { dqlited } from '../../support/command-line.ts';
import { errorLines, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/server-process.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';
import { command, cursorNow, linesAfter, Subscriber, sql, switchFeed } from './subscriber.ts';

t.setTimeout(600_000);

/** Creates a server that can be restarted on the same directory. */
async function serverFor(t, flags = []) {
  const [directory, port] = [join(await temporaryDirectory(t), 'data'), await lastingPort()];
  const server = {
    directory,
    address: `127.0.0.1:${port}`,
    start: async () => {
      server.process = await startDaemon({ directory, port, flags });
    },
  };
  await server.start();
  t.teardown(() => server.process.kill());
  return server;
}

async function withFeed(address, database) {
  await sql(address, database, 'CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, n)');
  await switchFeed(address, database);
  return cursorNow(address, database);
}

async function refusal(address, path) {
  const { body, status } = await ask(`http://${address}/${path}`);
  return { status, ...JSON.parse(body) };
}

/** Returns the HTTP status of a feed request. */
async function statusOf(address, path) {
  const subscriber = await Subscriber.open(address, path);
  subscriber.close();
  return subscriber.status;
}

const gone = { status: 410, code: 'CURSOR_GONE' };

t.test('one server', async (t) => {
  const { address, process } = await serverFor(t);
  const follow = async (t, path, headers) => {
    const subscriber = await Subscriber.open(address, path, headers);
    t.teardown(() => subscriber.close());
    return subscriber.until('"cursor"');
  };

  await t.test('committed changes come in their order, with exact values', async (t) => {
    await withFeed(address, 'a');
    const feed = await follow(t, 'a/changes');
    t.match(feed.lines[0], { cursor: String, time: /^\d{4}-.*Z$/ });
    await sql(address, 'a', "INSERT INTO t VALUES (1, 1.0), (9223372036854775807, x'00ff')");
    await sql(address, 'a', 'BEGIN; DELETE FROM t; ROLLBACK');
    await sql(address, 'a', `UPDATE t SET n = 'é"' || char(10) WHERE id = 1`);
    await sql(address, 'a', 'DELETE FROM t WHERE id = 1');
    await feed.until('"delete"');
    const max = '"id":9223372036854775807';
    t.same(feed.texts.map((text) => /"changes":\[(.*)\]\}$/.exec(text)[1]).filter(Boolean), [
      `{"table":"t","op":"insert","key":{"id":1},"new":{"id":1,"n":1.0}},{"table":"t","op":"insert","key":{${max}},"new":{${max},"n":"AP8="}}`,
      '{"table":"t","op":"update","key":{"id":1},"old":{"id":1,"n":1.0},"new":{"id":1,"n":"é\\"\\n"}}',
      '{"table":"t","op":"delete","key":{"id":1},"old":{"id":1,"n":"é\\"\\n"}}',
    ]);
    const { length } = feed.texts;
    await until(
      () => feed.texts.length > length,
      () => 'a line without changes',
    );
    t.same(feed.lines.at(-1).changes, []);
  });

  await t.test('initial rows, filters, and server-sent events', async (t) => {
    await withFeed(address, 'b');
    await sql(
      address,
      'b',
      'CREATE TABLE u(x); INSERT INTO u VALUES (1); INSERT INTO t(n) VALUES (2)',
    );
    const [all, onlyU] = [
      await follow(t, 'b/changes?initial=rows'),
      await follow(t, 'db/b/changes?initial=all&tables=U,sqlite_sequence'),
    ];
    const { cursor } = all;
    await sql(address, 'b', 'INSERT INTO t(n) VALUES (3)');
    await sql(address, 'b', 'ALTER TABLE u RENAME TO v');
    const told = async (feed, last = '"alter"') =>
      (await feed.until(last)).changes.map(({ op, table }) => `${op} ${table}`).sort();
    t.same(await told(all), ['alter v', 'insert t', 'insert t', 'insert u']);
    t.same(await told(onlyU, '"drop"'), [
      'create u',
      'drop u',
      'insert sqlite_sequence',
      'insert u',
      'update sqlite_sequence',
    ]);
    const headers = { accept: 'text/event-stream', 'last-event-id': cursor };
    const events = await (await follow(t, 'b/changes?initial=rows', headers)).until('"alter"');
    const line = all.texts.find((text) => text.includes('"n":3'));
    t.equal(events.response.headers['content-type'], 'text/event-stream');
    t.same(events.texts.slice(3, 6), [`id: ${JSON.parse(line).cursor}`, `data: ${line}`, '']);
  });

  await t.test(
    'a large transaction has one cursor, and a reader that pauses holds up nobody',
    async (t) => {
      const cursor = await withFeed(address, 'c');
      const [slow, quick] = [await follow(t, 'c/changes'), await follow(t, 'c/changes')];
      slow.response.pause();
      await sql(
        address,
        'c',
        'INSERT INTO t(n) SELECT hex(randomblob(1000)) FROM generate_series(1, 8000)',
      );
      await sql(address, 'c', "INSERT INTO t(n) VALUES ('last')");
      await quick.until('"last"');
      slow.response.resume();
      await slow.until('"last"');
      const lines = await linesAfter(address, 'c', cursor, '"last"');
      const cursors = lines.map((text) => text.startsWith('{"cursor"'));
      t.ok(lines.length > 50);
      t.equal(cursors.indexOf(true), lines.length - 2);
      for (const feed of [slow, quick]) t.equal(feed.changes.length, 8001);
    },
  );

  await t.test('a drop is the last event, also for a reader that comes back', async (t) => {
    const cursor = await withFeed(address, 'd');
    const present = await follow(t, 'd/changes');
    await sql(address, 'd', 'INSERT INTO t(n) VALUES (1)');
    await command(address, 'database', 'drop', 'd', '--yes');
    for (const feed of [present, await follow(t, `d/changes?after=${cursor}`)]) {
      await feed.until('CHANGES_OFF');
      t.match(feed.changes, [{ op: 'insert' }, { op: 'drop', type: 'database', name: 'd' }]);
    }
    t.match(await refusal(address, `d/changes?after=${present.cursor}`), gone);
    await sql(address, 'd', 'CREATE TABLE other(x)');
    t.match(
      await refusal(address, `d/changes?after=${cursor}`),
      gone,
      'a new database with the name',
    );
  });

  await t.test('no cursor leads over a time without the feed', async (t) => {
    const cursor = await withFeed(address, 'e');
    const feed = await follow(t, 'e/changes');
    await switchFeed(address, 'e', 'off');
    await feed.until('CHANGES_OFF');
    t.match(await refusal(address, 'e/changes'), { status: 409, message: /changes on/ });
    t.match(await refusal(address, `e/changes?after=${cursor}`), gone);
    await sql(address, 'e', 'INSERT INTO t(n) VALUES (1)');
    await switchFeed(address, 'e');
    t.match(await refusal(address, `e/changes?after=${cursor}`), gone);
  });

  await t.test('wrong requests are refused with their cause', async (t) => {
    const cursor = await withFeed(address, 'f');
    t.match(await refusal(address, 'nothing/changes'), { status: 404 });
    t.match(await refusal(address, `a/changes?after=${cursor}`), gone);
    t.match(await refusal(address, `f/changes?after=${cursor.replace(/-\d+-/, '-99999-')}`), gone);
    for (const query of [
      'after=',
      'after=7',
      `afer=${cursor}`,
      'initial=1',
      'format=csv',
      'tables=',
      'tables=a,',
    ]) {
      t.match(await refusal(address, `f/changes?${query}`), { status: 400 }, query);
    }
  });
  t.same(errorLines(process), []);
});

t.test('the feed is on disk before a snapshot passes it, and knows its history', async (t) => {
  const server = await serverFor(t, ['--snapshot-threshold', '8', '--snapshot-trailing', '8']);
  const { address, directory } = server;
  const first = await withFeed(address, 'app');
  const insert = async (from, to) => {
    for (let n = from; n <= to; n++) await sql(address, 'app', `INSERT INTO t(n) VALUES (${n})`);
  };
  await insert(1, 60);
  await server.process.kill();
  await cp(directory, `${directory}-copy`, {
    recursive: true,
    filter: (path) => !path.endsWith('.sock'),
  });
  await server.start();
  await insert(61, 62);
  const lines = await linesAfter(address, 'app', first, '"n":62');
  t.same(
    lines.map((text) => JSON.parse(text).changes[0].new.n),
    Array.from({ length: 62 }, (_, at) => at + 1),
  );

  await server.process.kill();
  await rm(directory, { recursive: true });
  await cp(`${directory}-copy`, directory, { recursive: true });
  await server.start();
  await insert(71, 75);
  const lost = JSON.parse(lines.at(-1)).cursor;
  t.match(
    await refusal(address, `app/changes?after=${lost}`),
    gone,
    'the directory is from a copy',
  );

  await server.process.stop();
  t.match(await dqlited(['doctor', directory]), {
    code: 0,
    out: /CHANGE FEED.*\napp .*no problems/s,
  });
  await markAside(directory, { server: '1', at: 'now', why: 'a test' });
  await finishAside(directory);
  const aside = join(directory, 'aside-now');
  t.notOk((await readdir(directory)).includes('changes'));
  t.ok((await readdir(aside)).includes('changes'), 'the feed is set aside with the log');
  t.match(await dqlited(['convert', aside, '--to', 'c']), { code: 0 });
  t.notOk((await readdir(aside)).includes('changes'));
});

t.test('old commits expire, and a cursor without later commits stays valid', async (t) => {
  const { address } = await serverFor(t, ['--changes-keep', '1s']);
  const before = await withFeed(address, 'app');
  await sql(address, 'app', 'INSERT INTO t(n) VALUES (1)');
  const behind = await cursorNow(address, 'app');
  await until(
    async () => (await statusOf(address, `app/changes?after=${before}`)) === 410,
    () => 'the commit expires',
  );
  t.equal(await statusOf(address, `app/changes?after=${behind}`), 200);
});

t.test('the oldest commits leave when the feeds are too large', async (t) => {
  const { address } = await serverFor(t, ['--changes-max-size', '100KiB']);
  const cursors = [await withFeed(address, 'app')];
  for (let n = 0; n < 20; n++) {
    await sql(address, 'app', 'INSERT INTO t(n) VALUES (hex(randomblob(5000)))');
    cursors.push(await cursorNow(address, 'app'));
  }
  await until(
    async () => (await statusOf(address, `app/changes?after=${cursors[9]}`)) === 410,
    () => 'the oldest commits leave',
  );
  t.equal((await linesAfter(address, 'app', cursors[11], '"id":20')).length, 9);
});

t.test('a damaged file of the feed comes from another server', async (t) => {
  const cluster = await TestCluster.of(t, 3, ['--snapshot-threshold', '8']);
  const [first, second] = cluster.nodes;
  const cursor = await withFeed(first.address, 'app');
  for (let n = 1; n <= 30; n++) await sql(first.address, 'app', `INSERT INTO t(n) VALUES (${n})`);
  const lines = await linesAfter(second.address, 'app', cursor, '"n":30');
  await second.process.stop();
  const file = await open(join(second.directory, 'changes', '1'), 'r+');
  await file.write('x', 200);
  await file.close();
  t.match(await dqlited(['doctor', second.directory]), {
    code: 0,
    out: /warning: .*changes\/1.*checksum/,
  });
  await cluster.start(second);
  t.same(await linesAfter(second.address, 'app', cursor, '"n":30'), lines);
  t.match(second.process.log(), /cannot read or write a change feed file/);
});
