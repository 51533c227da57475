// Plan: long

/** The modules of `sqlite-full`, on the built program. */
import t from 'tap';
import { runOwn } from '../../../src/sql/own-sql.ts';
import { scratchDatabase } from '../../../src/sql/schema-queries.ts';
import { loadEngine } from '../../../src/sql-loader/engine-loader.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, errorLines } from '../../support/daemon.ts';
import { noFullEngine } from '../../support/engines.ts';
import { Subscriber } from '../../support/subscriber.ts';
import { until } from '../../support/until.ts';
import { sessionOn } from './sessions.ts';

t.test('sqlite-full', { skip: noFullEngine }, async (t) => {
  const daemon = await daemonFor(t, ['--engine', 'sqlite-full']);

  await t.test('merges of an FTS4 index lose nothing', async (t) => {
    const a = await sessionOn(t, daemon);
    await a.exec('CREATE VIRTUAL TABLE logs USING fts4(body)');
    const rows = Array(100).fill(`('${'error '.repeat(10)}')`);
    for (let i = 0; i < 280; i++) await a.exec(`INSERT INTO logs VALUES ${rows}`);
    t.equal(await a.ask("SELECT count(*) FROM logs WHERE logs MATCH 'error'"), '28000');
    t.equal(await a.ask('PRAGMA integrity_check'), 'ok');
  });

  await t.test('vec0 takes real embeddings', async (t) => {
    const a = await sessionOn(t, daemon);
    for (const size of [384, 1536, 8192]) {
      await a.exec(`CREATE VIRTUAL TABLE e${size} USING vec0(v float[${size}])`);
      await a.exec(`INSERT INTO e${size} (rowid, v) VALUES (7, zeroblob(4 * ${size}))`);
      const nearest = `SELECT rowid, distance FROM e${size} WHERE v MATCH zeroblob(4 * ${size}) AND k = 1`;
      t.equal(await a.ask(nearest), '7,0');
    }
  });

  await t.test('.schema has no table that vec0 creates', async (t) => {
    const sql = (...args: string[]) => dqlited(['sql', '-s', daemon.address, ...args]);
    const create =
      'CREATE VIRTUAL TABLE e USING vec0(v float[3], w int8[4], kind text, +note text);';
    await sql('schema', create);
    t.equal((await sql('schema', '.schema')).out, `${create}\n`);
  });

  await t.test('a vector adds no rows to the change feed', async (t) => {
    const a = await sessionOn(t, daemon, 'feed');
    await a.exec('CREATE VIRTUAL TABLE e USING vec0(v float[384]); CREATE TABLE last (n)');
    await dqlited(['database', 'set', 'feed', 'changes', 'on', '-s', daemon.address]);
    const feed = await Subscriber.open(t, `http://${daemon.address}/feed/changes?initial=all`);
    await until(() => feed.lines.join().includes('"cursor"'), 'the feed has "cursor"');
    for (const id of [1, 2])
      await a.exec(`INSERT INTO e (rowid, v) VALUES (${id}, zeroblob(1536))`);
    await a.exec("INSERT INTO last VALUES ('end')");
    await until(() => feed.lines.join().includes('"end"'), 'the feed has "end"');
    const changes = feed.lines.flatMap((line) => JSON.parse(line).changes ?? []);
    const tables = changes.filter((one) => one.new).map(({ table }) => table);
    t.strictSame(
      tables.filter((table) => table !== 'sqlite_sequence'),
      ['last'],
    );
  });

  await t.test('optimize() writes', async (t) => {
    const a = await sessionOn(t, daemon);
    await a.exec('CREATE VIRTUAL TABLE f USING fts4(body)');
    for (const setup of ['ANALYZE f', 'CREATE TEMP TABLE own (n)']) {
      await a.exec(`${setup}; INSERT INTO f VALUES ('one'); INSERT INTO f VALUES ('two')`);
      t.equal(await a.ask('SELECT optimize(f) FROM f LIMIT 1'), 'Index optimized');
      t.equal(await a.ask('SELECT count(*) FROM f_segdir'), '1', setup);
    }
  });

  await t.test('a statement that was prepared before a trigger reaches the module', async (t) => {
    const [a, b] = [await sessionOn(t, daemon), await sessionOn(t, daemon)];
    const insert = "INSERT INTO notes VALUES ('word')";
    await a.exec('CREATE TABLE notes (text); CREATE VIRTUAL TABLE words USING fts3(text)');
    await a.exec(insert);
    await b.exec(
      'CREATE TRIGGER r AFTER INSERT ON notes BEGIN INSERT INTO words VALUES (new.text); END',
    );
    for (const sql of [insert, 'BEGIN', insert, 'COMMIT', 'BEGIN CONCURRENT', insert, 'COMMIT'])
      await a.exec(sql);
    t.equal(await b.ask("SELECT count(*) FROM words WHERE words MATCH 'word'"), '3');
  });

  await t.test('the main thread describes the engine of the SQL threads', async (t) => {
    const a = await sessionOn(t, daemon, 'empty');
    const whole = loadEngine('sqlite-full')().connect(scratchDatabase());
    for (const sql of [
      'PRAGMA compile_options',
      "SELECT sqlite_compileoption_used('ENABLE_FTS4'), count(*) FROM pragma_compile_options",
      "SELECT name FROM pragma_module_list WHERE name NOT LIKE 'pragma%' ORDER BY 1",
      "SELECT name, type, narg, flags FROM pragma_function_list WHERE NOT builtin AND name NOT LIKE 'sqlite%' AND enc = 'utf8' ORDER BY 1, 2, 3",
    ]) {
      t.equal(await a.ask(sql), String(runOwn(whole, sql)), sql);
    }
  });
  t.strictSame(errorLines(daemon), []);
});
