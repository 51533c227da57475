import * as fs from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { loadNativeAddon } from '../../src/runtime/native/addon.ts';
import { removeInSteps, stepBytes } from '../../src/storage/disk/free-in-steps.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { realDirectory } from '../suites/conformance/disk.ts';

const mebibyte = 1024 * 1024;
const sizeBytes = 3 * stepBytes + mebibyte;
const disk = new NodeDisk();
const { addon, reason } = loadNativeAddon();

async function largeFile(t: Test): Promise<string> {
  const path = join(await realDirectory(t), 'large');
  fs.writeFileSync(path, '');
  fs.truncateSync(path, sizeBytes);
  return path;
}

/** Keeps the file open until the test ends, and returns a function that reports its size. */
function watch(t: Test, path: string): () => number {
  const descriptor = fs.openSync(path, 'r');
  t.teardown(() => fs.closeSync(descriptor));
  return () => fs.fstatSync(descriptor).size;
}

t.test('a large file becomes shorter only when its removal is durable', async (t) => {
  const path = await largeFile(t);
  const size = watch(t, path);
  const atSync: unknown[] = [];
  const syncDirectory = async () => void atSync.push(fs.existsSync(path), size());
  await removeInSteps({ remove: disk.remove, syncDirectory }, path, () => true);
  t.same(atSync, [false, sizeBytes]);
  t.equal(size(), mebibyte);
});

t.test('the content stays under another name', async (t) => {
  for (const link of [fs.linkSync, fs.symlinkSync]) {
    const path = await largeFile(t);
    link(path, `${path}-link`);
    await removeInSteps(disk, `${path}-link`, () => true);
    t.equal(fs.statSync(path).size, sizeBytes);
  }
});

t.test('the content stays for a reader', { skip: reason ?? false }, async (t) => {
  const responses: boolean[] = [];
  const isOpenOnce = (descriptor: number): boolean => {
    responses.push(addon?.isOpenOnce(descriptor) === true);
    return responses.at(-1) === true;
  };
  const path = await largeFile(t);
  const size = watch(t, path);
  await removeInSteps(disk, path, isOpenOnce);
  t.equal(size(), sizeBytes);
  await removeInSteps(disk, await largeFile(t), isOpenOnce);
  t.same(responses, [false, true]);
});
