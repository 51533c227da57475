// Plan: long

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { asideDirectories } from '../../../src/storage/directory/set-aside.ts';
import { NodeDisk } from '../../../src/storage/disk/node-disk.ts';
import { isDelta } from '../../../src/vfs/checkpoint/sql-state-format.ts';
import { collect, content, storeOn } from '../../storage/store-support.ts';
import { dqlited } from '../../support/command-line.ts';
import { databaseFor } from '../../support/database.ts';
import { dumpHash } from '../../support/dump-hash.ts';
import { sampleOf } from '../../support/settings.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(600_000);

const flags = ['--page-deltas', 'on', '--snapshot-threshold', '20'];

async function open(t: Test, cluster: TestCluster) {
  return databaseFor(t, cluster.addresses, 'app', { timeoutMs: 60_000 });
}

const hasDeltas = ({ directory }: Node): boolean => existsSync(join(directory, 'deltas'));

/** Returns the deltas in a stopped server's log. */
async function storedDeltas({ directory }: Node) {
  const store = storeOn(new NodeDisk(), directory);
  const { entries } = await store.load();
  await store.close();
  return entries.filter(isDelta);
}

t.test('small commits are logged as deltas, which `convert` removes', async (t) => {
  const cluster = await TestCluster.of(t, 1, flags);
  const [node] = cluster.nodes;
  const database = await open(t, cluster);
  await database.exec('CREATE TABLE t (ref UNIQUE, note)');
  const insert = async (count: number): Promise<string> => {
    for (let left = count; left > 0; left--) {
      await database.exec('INSERT INTO t VALUES (hex(randomblob(16)), hex(randomblob(100)))');
    }
    const hash = await dumpHash(node.address);
    await node.process.stop();
    return hash;
  };
  const beforeConversion = await insert(50);
  const sizes = (await storedDeltas(node)).map(({ data }) => data.length);
  t.equal(sizes.length, 50);
  t.ok(sizes.reduce((sum, size) => sum + size) / sizes.length < 1024, `${sizes}`);

  t.ok(hasDeltas(node));
  t.match(await dqlited(['convert', '--to', 'c', node.directory]), { code: 0 });
  t.strictSame(await storedDeltas(node), []);
  await cluster.start(node);
  t.equal(await dumpHash(node.address), beforeConversion);
});

/** Changes a row in a stopped server's snapshot, with valid checksums, as a memory fault would. */
async function corrupt({ directory }: Node): Promise<void> {
  const store = storeOn(new NodeDisk(), directory);
  const { snapshot: meta } = await store.load();
  const data = await store.openSnapshot(meta);
  const bytes = await collect(data.chunks());
  data.release();
  bytes.write('flipped!', bytes.indexOf('original'));
  await store.writeSnapshot({ meta, data: content(bytes) });
  await store.close();
}

for (const culprit of sampleOf('WRONG_BASES', ['a follower', 'the leader'], 1)) {
  t.test(`a wrong base on ${culprit} is repaired, and no write is lost`, async (t) => {
    const cluster = await TestCluster.of(t, 3, flags);
    const database = await open(t, cluster);
    // LZ4 never takes the last bytes of a page from the base, so another row goes there.
    await database.exec(
      "CREATE TABLE t (a); INSERT INTO t VALUES (hex(randomblob(50))), ('original'); CREATE TABLE u (a)",
    );
    const leader = await cluster.leader();
    const [odd, other] = cluster.nodes.filter((node) => node !== leader);
    const writeUntilDeltas = async (): Promise<void> => {
      const { lastIndex } = await cluster.status(await cluster.leader());
      await until(async () => {
        await database.exec('INSERT INTO u VALUES (1)');
        return hasDeltas(odd) && (await cluster.status(odd)).snapshotIndex > lastIndex;
      }, 'there are deltas, and a new snapshot');
    };
    await writeUntilDeltas();
    await odd.process.stop();
    await corrupt(odd);
    await cluster.start(odd);
    await cluster.untilRoles({ voter: 3 });
    await cluster.untilApplied();
    if (culprit === 'the leader') {
      await dqlited(['cluster', 'transfer', String(odd.id), '--servers', leader.address]);
      await writeUntilDeltas();
    }
    await database.exec("INSERT INTO t VALUES ('acknowledged')");

    const repaired = culprit === 'the leader' ? [leader, other] : [odd];
    await until(async () => {
      const directories = await Promise.all(
        repaired.map(({ directory }) => asideDirectories(directory)),
      );
      const hashes = cluster.addresses.map((address) => dumpHash(address).catch(() => address));
      const areEqual = new Set(await Promise.all(hashes)).size === 1;
      return areEqual && directories.every(({ length }) => length === 1);
    }, 'all servers have the same database');
    for (const node of cluster.nodes) {
      const hasMismatch = node.process.log().includes('the delta does not match');
      t.equal(hasMismatch, repaired.includes(node), node.address);
    }
    const first = culprit === 'the leader' ? 'flipped!' : 'original';
    t.strictSame(await database.query('SELECT a FROM t WHERE rowid > 1').all(), [
      { a: first },
      { a: 'acknowledged' },
    ]);
  });
}
