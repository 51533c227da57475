// Plan: long

import t from 'tap';
import type { Status } from '../../src/observe/status.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { dumpHash } from '../support/dump-hash.ts';
import { Load } from '../support/load.ts';
import { numberSetting } from '../support/settings.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import type { Node, TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { missingAt } from './missing.ts';
import { directoryPlace, hashOfFile, restoredFiles } from './restored.ts';
import { S3Server, versitygw } from './s3-server.ts';

t.setTimeout(1_200_000);

const takeovers = numberSetting('TAKEOVERS', { short: 1, full: 1, nightly: 4 });

/** Waits until a server other than `last` is reported as the archive's writer, and returns it. */
async function writerAfter(cluster: TestCluster, last?: Node): Promise<Node> {
  const witness = cluster.nodes.find((node) => node !== last) as Node;
  let status: Status | undefined;
  await until(
    async () => {
      status = await cluster.status(witness);
      const { archive } = status;
      return archive?.writer !== undefined && archive.writer !== last?.address;
    },
    () => `another server writes, not ${JSON.stringify(status?.archive)}`,
  );
  return cluster.at(status?.archive?.writer ?? '');
}

/** Kills the writer in the middle of one of its next requests to the bucket. */
async function killWriting(writer: Node, server: S3Server | undefined, request: number) {
  if (server === undefined) return writer.process.kill();
  let left = request;
  await new Promise<void>((resolve) => {
    server.atPut = async () => {
      if (left-- > 0) return true;
      server.atPut = undefined;
      await writer.process.kill();
      resolve();
      // Let every other interrupted request reach the bucket, since a request can take effect after
      // its sender has died.
      return request % 2 === 0;
    };
  });
}

t.test('another server takes over the archive when its writer dies', async (t) => {
  const server = versitygw.missing === undefined ? await S3Server.start(t) : undefined;
  const location = server?.location ?? directoryPlace(await temporaryDirectory(t));
  const flags = server?.flags ?? ['--backup-to', location.to];
  const cluster = await steadyCluster(t, 3, [...flags, '--backup-interval', '200']);
  const load = await Load.start(cluster.addresses, 2);
  t.teardown(() => load.close());

  let writer = await writerAfter(cluster);
  for (let i = 0; i < takeovers; i++) {
    await load.more(50);
    await killWriting(writer, server, i);
    const next = await writerAfter(cluster, writer);
    await load.more(50);
    t.strictSame(await missingAt(t, cluster, next, location, load), [], 'nothing is missing');
    await cluster.start(writer);
    writer = next;
  }

  await load.stop();
  await cluster.untilApplied();
  const hash = await dumpHash(writer.address);
  await until(
    async () => hashOfFile((await restoredFiles(t, location)).get('app')) === hash,
    () => 'the archive has the last write',
  );
});
