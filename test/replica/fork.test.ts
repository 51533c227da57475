import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import type { Page } from '../../src/protocol/commands.ts';
import { Fork } from '../../src/replica/fork.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { NodeScratchFile } from '../../src/storage/disk/scratch-file.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import type { Database } from '../../src/vfs/versions/database.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { pagesOf, ScriptedServer } from './scripted-server.ts';

/** More pages than are freed in one step. */
const size = 3000;

function serverWithData(store = new PageStore({ entryPages: size })): ScriptedServer {
  const server = ScriptedServer.leading({ store });
  server.write('a', pagesOf(size, 1));
  server.commit();
  return server;
}

function forkOf(server: ScriptedServer, name = 'a'): Fork {
  const fork = new Fork(server.machine, name, server.clock);
  fork.open();
  return fork;
}

async function commit(server: ScriptedServer, fork: Fork, pages: Page[]): Promise<void> {
  const draft = fork.database.draft();
  for (const page of pages) draft.copy(page);
  fork.submit(fork.database.publishDraft(draft, draft.pageCount));
  while (fork.database.speculativeCount > 0) {
    await setImmediate();
    server.advance();
  }
}

/** Counts the pages by the byte with which they are filled. */
function marksOf(database: Database, version = database.committed): Record<number, number> {
  const marks: Record<number, number> = {};
  for (let page = 1; page <= version.pageCount; page++) {
    const mark = database.page(page, version)?.[200] ?? 0;
    marks[mark] = (marks[mark] ?? 0) + 1;
  }
  return marks;
}

t.test('a fork and its origin see only their own writes, and all memory comes back', async (t) => {
  const server = serverWithData();
  const { store } = server;
  const origin = server.replica('a').database;
  const { changedPages, dataPages, livePages } = store;
  const { log } = server;
  const fork = forkOf(server);
  t.equal(store.livePages, livePages, 'forking copies nothing');
  await commit(server, fork, pagesOf(2000, 2, size));
  await commit(server, fork, pagesOf(1500, 3, 2500));
  t.strictSame([server.log, store.changedPages, store.dataPages], [log, changedPages, dataPages]);
  t.strictSame(marksOf(origin), { 1: size });

  server.write('a', pagesOf(2200, 4, size));
  server.commit();
  t.strictSame(marksOf(fork.database), { 1: 500, 2: 500, 3: 1500 });

  // An SQL thread may still be reading when the session ends.
  const read = fork.database.committed;
  fork.database.pin(read);
  fork.close();
  server.write('a', pagesOf(2400, 5, size));
  server.commit();
  t.strictSame(marksOf(fork.database, read), { 1: 500, 2: 500, 3: 1500 });
  fork.database.unpin(read);
  server.advance();
  t.strictSame(marksOf(origin), { 1: 600, 5: 2400 });
  t.strictSame([store.livePages, store.dataPages, origin.pinCount], [livePages, dataPages, 0]);
});

t.test('a fork of a database that does not exist leaves none behind', async (t) => {
  const server = ScriptedServer.leading();
  const fork = forkOf(server, 'new');
  await commit(server, fork, pagesOf(3));
  fork.close();
  t.strictSame([server.log, server.machine.replicas.size, server.store.livePages], ['', 0, 0]);
});

t.test('a fork that outgrows the memory moves to disk', async (t) => {
  const directory = await temporaryDirectory(t);
  const files: NodeScratchFile[] = [];
  const createSpillFile = () => {
    const file = new NodeScratchFile(directory);
    files.push(file);
    const failed = (cause: unknown) => t.fail(`${cause}`);
    return Object.assign(file, { kind: 'file' as const, checksum: crc, failed });
  };
  const server = serverWithData(
    new PageStore({ cachedPages: 4096, entryPages: size }, { createSpillFile }),
  );
  const { memory } = server.store;
  const { dirtyPages } = memory;
  const fork = forkOf(server);
  await commit(server, fork, pagesOf(6000, 2));
  await commit(server, fork, pagesOf(1000, 3, 6000));
  t.equal(memory.dirtyPages, dirtyPages);
  t.ok(memory.residentPages < 6000, `${memory.residentPages} pages are in memory`);
  t.strictSame(marksOf(fork.database), { 2: 5000, 3: 1000 });
  fork.close();
  server.advance();
  t.strictSame([files.length, memory.sources.pageCount, memory.livePages], [1, 0, dirtyPages]);
});
