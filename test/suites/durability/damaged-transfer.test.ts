// Plan: long

import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parseFileName } from '../../../src/storage/directory/file-names.ts';
import { sampleOf } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { flags, insert8MiB } from './large-data.ts';

t.setTimeout(300_000);

/** Flips a bit in every copy of `bytes` in a file, and returns how many there were. */
function damage(path: string, bytes: Buffer): number {
  const [content, file] = [readFileSync(path), openSync(path, 'r+')];
  let count = 0;
  for (let at = content.indexOf(bytes); at >= 0; at = content.indexOf(bytes, at + 1)) {
    count += writeSync(file, Buffer.of(content[at] ^ 1), 0, 1, at);
  }
  closeSync(file);
  return count;
}

const kinds = [
  ['snapshot', []],
  ['checkpoint', ['--memory', '16MiB']],
];

for (const [kind, more] of sampleOf('DAMAGED_TRANSFERS', kinds, 1)) {
  t.test(`an idle leader repairs a ${kind} that a new member needs`, async (t) => {
    const cluster = await TestCluster.of(t, 3, [...flags, ...more]);
    const leader = await cluster.leader();
    const sample = 'SELECT hex(substr(a, 100, 16)) FROM t WHERE id = 1000';
    const connection = await SqlConnection.open(leader.process.port, 'large');
    await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, a BLOB)');
    await connection.exec(insert8MiB);
    const [[expected]] = await connection.query(sample);
    // Write until a snapshot has the data, and the log no longer starts at the beginning.
    const { lastIndex } = await cluster.status(leader);
    await until(
      async () => {
        const { appliedIndex, snapshotIndex } = await cluster.status(leader);
        const isSnapshotDue = appliedIndex - snapshotIndex >= 16;
        if (isSnapshotDue) return false;
        if (snapshotIndex > lastIndex + 16) return true;
        await connection.exec('UPDATE t SET a = randomblob(3900) WHERE id <= 100');
        return false;
      },
      () => 'the leader takes a snapshot',
    );
    connection.close();
    await cluster.untilApplied();

    // Random bytes are stored uncompressed, so only a checksum can reveal this damage.
    const damaged = readdirSync(leader.directory)
      .filter((name) => name === kind || parseFileName(name).kind === kind)
      .filter((name) => damage(join(leader.directory, name), Buffer.from(expected, 'hex')) > 0);
    t.ok(damaged.length > 0);

    const follower = cluster.nodes.find((node) => node !== leader);
    await cluster.members.remove(BigInt(follower.id), AbortSignal.timeout(30_000));
    const added = await cluster.replace(follower);
    await cluster.untilRoles({ voter: 3 });
    await cluster.untilApplied();
    await cluster.members.transfer(BigInt(added.id), AbortSignal.timeout(30_000));
    await until(
      async () => (await cluster.leader()) === added,
      () => 'the new member leads',
    );
    const reader = await SqlConnection.open(added.process.port, 'large');
    t.same(await reader.query(sample), [[expected]]);
    reader.close();
  });
}
