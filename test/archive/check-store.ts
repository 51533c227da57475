import type { Test } from 'tap';
import type { ObjectStore } from '../../src/archive/store/object-store.ts';

/** Returns the names that a store lists in a directory. */
export async function namesOf(
  store: ObjectStore,
  directory: string,
  after?: string,
): Promise<string[]> {
  const names: string[] = [];
  for await (const name of store.list(directory, after)) names.push(name);
  return names;
}

/** Checks the behaviour that every object store must have. */
export async function checkStore(t: Test, store: ObjectStore): Promise<void> {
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
