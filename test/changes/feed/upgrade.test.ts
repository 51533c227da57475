// Plan: long, downloads

import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../../packages/client/src/index.ts';
import { readIndex } from '../../../src/changes/feed/directory-index.ts';
import { builtRelease } from '../../support/built-release.ts';
import { errorLines } from '../../support/daemon.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';
import { cursorNow, linesAfter, Subscriber, sql, switchFeed } from './subscriber.ts';

t.setTimeout(900_000);

t.test('format 2 begins when the last server of 0.2.0 is upgraded', async (t) => {
  const cluster = await TestCluster.empty(t, [
    '--snapshot-threshold',
    '8',
    '--snapshot-trailing',
    '8',
  ]);
  const older = builtRelease('e44ef18a');
  cluster.command = older;
  const old = await cluster.add();
  cluster.command = undefined;
  const [first, second] = [await cluster.add(), await cluster.add()];
  await cluster.untilRoles({ voter: 3 });
  const { address } = first;
  const storedFormat = async ({ directory }) =>
    (await readIndex(join(directory, 'changes')))?.format;
  const typed = async (node, query = '') => {
    const feed = await Subscriber.open(node.address, `app/changes?format=typed${query}`);
    t.teardown(() => feed.close());
    return feed;
  };
  const insert = async (name: string): Promise<void> => {
    for (let n = 1; n <= 25; n++)
      await sql(address, 'app', `INSERT INTO t VALUES ('${name} ${n}', x'00ff')`);
  };

  await sql(address, 'app', 'CREATE TABLE draft (name, b)');
  await switchFeed(address, 'app');
  const start = await cursorNow(address, 'app');
  await sql(address, 'app', 'ALTER TABLE draft RENAME TO t');
  await cluster.untilApplied();
  for (const node of [first, second]) {
    const refusal = await ask(`http://${node.address}/app/changes?format=typed`);
    t.match(refusal, { status: 503, body: /every member/ });
  }
  const client = await connect({ servers: [old.address], database: 'other' });
  const counts: number[] = [];
  for await (const [row] of client.live('SELECT count(*) AS n FROM sqlite_schema')) {
    if (counts.push(row.n) === 2) break;
    await sql(address, 'other', 'CREATE TABLE t (n)');
  }
  client.close();
  t.equal(counts[1], counts[0] + 1, 'our client, which asks for patches, follows a query on 0.2.0');
  await old.process.stop();
  await insert('mixed');
  t.equal((await typed(first)).status, 503, 'a member that is down may still be old');
  await until(
    async () => (await storedFormat(first)) !== undefined,
    () => 'the index is written',
  );
  t.equal(await storedFormat(first), 1);

  cluster.command = older;
  await cluster.start(old);
  const changesIn = (lines: string[]) => lines.flatMap((line) => JSON.parse(line).changes).slice(1);
  const lines = await linesAfter(address, 'app', start, 'mixed 25');
  t.strictSame(
    changesIn(await linesAfter(old.address, 'app', start, 'mixed 25')),
    changesIn(lines),
    'the old server fills its gap from the new ones',
  );

  await old.process.stop();
  cluster.command = undefined;
  await cluster.start(old);
  for (const node of cluster.nodes) {
    await until(
      async () => (await storedFormat(node)) === 2,
      () => `server ${node.id} writes format 2`,
    );
  }
  const upgraded = await cursorNow(address, 'app');
  await second.process.kill();
  await insert('new');
  await cluster.start(second);
  const all = await linesAfter(second.address, 'app', start, 'new 25');
  t.strictSame(
    all.slice(0, lines.length),
    lines,
    'a plain read crosses from one format to the other',
  );
  t.equal(all.length, lines.length + 25);
  for (const node of cluster.nodes) {
    const feed = await (await typed(node, `&after=${upgraded}`)).until('new 25');
    t.strictSame(feed.changes[0].new.b, { base64: 'AP8=' });
  }
  t.equal((await typed(first, `&after=${start}`)).status, 410, 'older records have no types');
  const entered = await Subscriber.open(address, `app/changes?tables=t&after=${start}`);
  await entered.until('CURSOR_GONE');
  for (const { process } of cluster.nodes) t.strictSame(errorLines(process), []);
});
