// Plan: long

import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { parseFileName } from '../../src/storage/directory/file-names.ts';
import { DiskFullError } from '../../src/storage/errors.ts';
import { inspectDirectory } from '../../src/storage/recovery/inspect.ts';
import { scrubDirectory } from '../../src/storage/scrub/scrub-directory.ts';
import { until } from '../support/until.ts';
import type { MemoryDisk } from './memory-disk.ts';
import { checkpoint, directory, Server, serverAfter, text } from './quick-server.ts';

/** Returns the paths of the files of one kind. */
async function filesOf(disk: MemoryDisk, kind: string): Promise<string[]> {
  const names = (await disk.list(directory)).filter((name) => parseFileName(name).kind === kind);
  return names.sort().map((name) => `${directory}/${name}`);
}

/** Returns the disk of a stopped server that has written several snapshots and checkpoints. */
async function stopped(): Promise<{ disk: MemoryDisk; content: string; snapshot: string }> {
  const server = await serverAfter(123, 8);
  const content = text(server.content());
  await server.stop();
  const [snapshot = ''] = await filesOf(server.disk, 'snapshot');
  return { disk: server.disk, content, snapshot };
}

async function started(disk: MemoryDisk): Promise<Server> {
  const server = new Server(disk);
  await server.start();
  return server;
}

async function contentAfterStart(disk: MemoryDisk): Promise<string> {
  const server = await started(disk);
  const content = text(server.content());
  await server.stop();
  return content;
}

function flip(disk: MemoryDisk, path: string, at: number): void {
  disk.damage(path, (bytes) => bytes.fill((bytes[at] ?? 0) ^ 1, at, at + 1));
}

const damages: Record<string, (disk: MemoryDisk, snapshot: string) => unknown> = {
  'the data missing': (disk, snapshot) => disk.remove(snapshot),
  'a wrong bit in the header': (disk, snapshot) => flip(disk, snapshot, 8),
  'a wrong bit in the description': (disk, snapshot) => flip(disk, `${snapshot}.meta`, 20),
  'the data empty': (disk, snapshot) => disk.damage(snapshot, () => Buffer.alloc(0)),
  'the description missing': (disk, snapshot) => disk.remove(`${snapshot}.meta`),
};

t.test('beside a checkpoint, one snapshot and its log suffice to replace it', async (t) => {
  const { content, disk } = await stopped();
  t.equal((await filesOf(disk, 'snapshot')).length, 1);
  t.notMatch((await filesOf(disk, 'closed'))[0], /\/0+1-/, 'the old log is gone');
  await disk.remove(checkpoint);
  t.equal(await contentAfterStart(disk), content);
});

for (const [name, damage] of Object.entries(damages)) {
  t.test(`the checkpoint replaces the only snapshot: ${name}`, async (t) => {
    const { content, disk, snapshot } = await stopped();
    await damage(disk, snapshot);
    const { findings, startable } = await inspectDirectory(disk, directory);
    t.ok(startable);
    t.match(findings, [{ severity: 'warning', nextStep: /starts from the checkpoint/ }]);

    const server = await started(disk);
    t.equal(text(server.content()), content);
    await until(
      async () => (await inspectDirectory(disk, directory)).findings.every(isHarmless),
      'no new snapshot is written',
    );
    await server.stop();
    t.equal((await filesOf(disk, 'snapshotMeta')).length, 1);
    await disk.remove(checkpoint);
    t.equal(await contentAfterStart(disk), content);
  });
}

function isHarmless({ severity }: { severity: string }): boolean {
  return severity === 'note';
}

t.test('no crash loses data while the only snapshot is being replaced', async (t) => {
  const { content, disk, snapshot } = await stopped();
  flip(disk, snapshot, 8);
  const random = seededRandom(1);
  for (let operation = 1; ; operation++) {
    const crashing = disk.remains(random);
    crashing.crashAt = operation;
    try {
      const server = await started(crashing);
      await until(
        async () => crashing.crashed || !(await filesOf(crashing, 'snapshot')).includes(snapshot),
        'no new snapshot is written',
      );
      await server.stop();
    } catch (error) {
      if (!crashing.crashed) throw error;
    }
    if ((await contentAfterStart(crashing.remains(random))) !== content) t.fail(`${operation}`);
    if (crashing.crashed) continue;
    t.ok(operation > 10, `${operation} operations`);
    return;
  }
});

t.test('a full disk does not take the checkpoint while the only snapshot is damaged', async (t) => {
  const { content, disk, snapshot } = await stopped();
  const server = await started(disk);
  disk.damage(snapshot, (bytes) => bytes.subarray(0, bytes.length - 9));
  for await (const damage of scrubDirectory(disk, directory)) await server.store.repair(damage);
  const write = server.store.space.retryWhileFull(() =>
    Promise.reject(new DiskFullError(directory, new Error('full'))),
  );
  const refused = t.rejects(write, DiskFullError);
  await until(() => server.store.space.lacking, 'the disk is not full');
  await server.stop();
  await refused;
  t.equal(await contentAfterStart(disk), content);
});

t.test('a server that has lost both copies refuses to start', async (t) => {
  const { disk, snapshot } = await stopped();
  flip(disk, snapshot, 8);
  await disk.remove(checkpoint);
  t.notOk((await inspectDirectory(disk, directory)).startable);
  await t.rejects(started(disk), /snapshot|in no segment/);
});
