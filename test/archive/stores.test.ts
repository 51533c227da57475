// Plan: long

import t, { type Test } from 'tap';
import { openLocation } from '../../src/archive/format/archive-location.ts';
import type { ObjectStore } from '../../src/archive/store/object-store.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { directoryPlace } from './restored.ts';
import { S3Server, versitygw } from './s3-server.ts';

t.setTimeout(900_000);

async function namesOf(store: ObjectStore, directory: string, after?: string): Promise<string[]> {
  const names: string[] = [];
  for await (const name of store.list(directory, after)) names.push(name);
  return names;
}

/** Checks the behaviour that every object store must have. */
async function checkStore(t: Test, store: ObjectStore): Promise<void> {
  t.equal(await store.get('a/none'), undefined);
  t.strictSame(await namesOf(store, 'a/log'), []);
  const large = Buffer.alloc(3_000_000, 'x');
  await store.put('a/log/2', large);
  await store.put('a/log/1', Buffer.from('one'));
  await store.put('a/log/10', Buffer.from(''));
  await store.put('b/log/1', Buffer.from('b'));
  t.ok((await store.get('a/log/2'))?.bytes.equals(large));
  t.strictSame(await namesOf(store, 'a/log'), ['1', '10', '2']);
  t.strictSame(await namesOf(store, 'a/log', '1'), ['10', '2']);
  t.strictSame(await namesOf(store, ''), ['a/', 'b/']);

  const tag = await store.replace('a/writer', Buffer.from('1'), undefined);
  t.ok(tag);
  t.equal(await store.replace('a/writer', Buffer.from('2'), undefined), undefined, 'it exists');
  const next = await store.replace('a/writer', Buffer.from('3'), tag);
  t.ok(next);
  t.equal((await store.get('a/writer'))?.tag, next);
  t.equal(await store.replace('a/writer', Buffer.from('4'), tag), undefined, 'it has changed');
  t.equal(String((await store.get('a/writer'))?.bytes), '3');
  await store.remove('a/writer');
  await store.remove('a/writer');
  t.equal(await store.replace('a/writer', Buffer.from('5'), next), undefined, 'it is gone');
  t.equal(await store.get('a/writer'), undefined);
}

t.test('a directory keeps objects', async (t) => {
  await checkStore(t, await openLocation(directoryPlace(await temporaryDirectory(t))));
});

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
