// Plan: nightly "builds the S3 server versitygw", alone

import t from 'tap';
import { openLocation } from '../../src/archive/format/archive-location.ts';
import type { ArchiveStatus } from '../../src/observe/status.ts';
import { Load } from '../support/load.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import type { Node } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { checkStore, namesOf } from './check-store.ts';
import { missingAt } from './missing.ts';
import { S3Server, versitygw } from './s3-server.ts';

t.setTimeout(1_200_000);

t.test('a bucket keeps objects', { skip: versitygw.missing ?? false }, async (t) => {
  const server = await S3Server.start(t);
  await checkStore(t, await openLocation(server.location));
  const store = await openLocation({ ...server.location, to: 's3://bucket' });
  const many = Array.from({ length: 1100 }, (_, at) => String(at + 10_000));
  for (let at = 0; at < many.length; at += 20) {
    await Promise.all(
      many.slice(at, at + 20).map((name) => store.put(`many/${name}`, Buffer.alloc(1))),
    );
  }
  t.strictSame(await namesOf(store, 'many'), many, 'a list has several pages');

  server.mood = 'refusing';
  await t.rejects(store.get('a'), /the bucket bucket rejected a request: 403 AccessDenied/);
  server.mood = 'gone';
  await t.rejects(store.get('a'), /cannot be reached/);
  server.mood = 'full';
  await t.rejects(store.put('a', Buffer.alloc(1)), /507 StorageFull/);
  server.mood = 'works';
  const elsewhere = await openLocation({ ...server.location, to: 's3://none' });
  await t.rejects(elsewhere.get('a'), /there is no bucket none/);
  const stranger = await openLocation({
    ...server.location,
    environment: { ...server.location.environment, AWS_SECRET_ACCESS_KEY: 'wrong' },
  });
  await t.rejects(stranger.put('a', Buffer.alloc(1)), /403/);
});

t.test('writes continue when the bucket fails', { skip: versitygw.missing ?? false }, async (t) => {
  const server = await S3Server.start(t);
  const flags = [...server.flags, '--backup-interval', '200'];
  const cluster = await steadyCluster(t, 1, flags);
  const [node] = cluster.nodes as [Node];
  const load = await Load.start(cluster.addresses, 2);
  t.teardown(() => load.close());
  const archive = async (): Promise<ArchiveStatus | undefined> =>
    (await cluster.status(node)).archive;
  const untilFresh = (): Promise<void> =>
    until(
      async () => ((await archive())?.ageMs ?? Number.POSITIVE_INFINITY) < 2000,
      () => 'the archive is up to date',
      3,
    );

  await untilFresh();
  for (const mood of ['gone', 'refusing', 'full', 'slow'] as const) {
    server.mood = mood;
    await until(
      async () => ((await archive())?.ageMs ?? 0) > 2000,
      () => `the archive gets older when the bucket is ${mood}`,
    );
    // The archive retries a failed request for a while before it reports a problem, so wait up to 3
    // minutes instead of the default 1.
    await until(
      async () => mood === 'slow' || /bucket/.test((await archive())?.problem ?? ''),
      () => `the status names the bucket when it is ${mood}`,
      3,
    );
    await load.more(50);
    server.mood = 'works';
    await untilFresh();
    t.strictSame(await missingAt(t, cluster, node, server.location, load), [], mood);
  }
  await load.stop();
});
