import t from 'tap';
import { pageBytes } from '../../src/protocol/commands.ts';
import { headOf } from '../../src/protocol/snapshot-content.ts';
import {
  Checkpointing,
  maxWaitMs,
  pagesPerTurn,
  readAheadAfterMs,
  readAheadShare,
} from '../../src/replica/checkpointing.ts';
import { FreedPages, fewPages } from '../../src/replica/freed-pages.ts';
import { snapshotOf } from '../../src/replica/snapshot-writer.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { gate, headerPage, TurnClock } from './state-support.ts';

const markAt = 200;
const checksum = (page: Uint8Array) => 1000 + (page[markAt] ?? 0);
const page = (number: number, mark = number) => ({
  number,
  content: Buffer.alloc(pageBytes, mark),
});
const image = (pageCount: number) => [
  headerPage(pageCount),
  ...Array.from({ length: pageCount - 1 }, (_, at) => page(at + 2)),
];

/** The pages of a large database that is mostly free. Page 2 lists pages 3 and 4 as free. */
function mostlyFree(free = 2 * fewPages - 2) {
  const trunk = page(2, 0);
  for (const [at, word] of [0, 2, 3, 4].entries()) trunk.content.writeUInt32BE(word, 4 * at);
  return [headerPage(2 * fewPages, { free, trunk: 2 }), trunk, page(3), page(4), page(5)];
}

/** A server with a cache of 100 pages, a checkpoint file in memory, and the database `app`. */
class Server {
  readonly clock = new TurnClock();
  readonly store = new PageStore({ cachedPages: 100, repeatedLogBytes: 10 });
  readonly memory = this.store.memory;
  readonly freed = new FreedPages(this.clock, () => {});
  readonly app = new Database(this.store, 'app');
  readonly databases = [this.app];
  readonly checkpointing: Checkpointing;
  /** The files that were opened and closed, and the checkpoints that were released. */
  readonly events: string[] = [];
  readonly retriesAtMs: number[] = [];
  readonly gates = new Map<string, Promise<unknown>>();
  /** How often writers were woken and could proceed. */
  wakeUps = 0;
  readonly #blocks: Uint8Array[] = [new Uint8Array(pageBytes)];

  constructor(pages = image(60), deps = {}) {
    const { clock, store } = this;
    const openPageFile = (path: string) => this.#open(path);
    const retryCheckpoint = () => this.retriesAtMs.push(clock.now());
    const all = { clock, store, openPageFile, retryCheckpoint, ...deps };
    this.checkpointing = new Checkpointing(all, this.freed, () => {
      if (!store.awaitsCheckpoint) this.wakeUps++;
    });
    this.app.applyRemote(pages);
  }

  async #open(path: string) {
    await this.gates.get(path);
    if (path === 'missing') throw new Error('no such file');
    this.events.push(`open ${path}`);
    const readNow = (target: Uint8Array, offset: number) => {
      const first = offset / pageBytes;
      return Buffer.concat(this.#blocks.slice(first, first + target.length / pageBytes)).copy(
        target,
      );
    };
    const read = async (target: Uint8Array, offset: number) => readNow(target, offset);
    const close = async () => void this.events.push(`close ${path}`);
    return { read, readNow, checksum, close, failed() {} };
  }

  #write(content: Uint8Array): number[] {
    return [this.#blocks.push(Buffer.from(content)) - 1, checksum(content)];
  }

  snapshot() {
    return snapshotOf(this.databases, this.clock, { checkpointing: this.checkpointing }).state;
  }

  /** Writes pages to the file, and reports their locations as the storage layer does. */
  place(path: string, byName = { app: image(60) }, state = this.snapshot()): void {
    const databases = Object.entries(byName).map(([name, pages]) => {
      const numbers = pages.flatMap(({ content, number }) => [number, ...this.#write(content)]);
      return { name, pages: Uint32Array.from(numbers) };
    });
    const release = () => void this.events.push(`release ${path}`);
    state.placed({ path, databases, replaced: new Uint32Array(), release });
    state.release();
  }

  /** Writes pages of `app` to the file, and holds them as a checkpoint. */
  held(path: string, pages = image(60)) {
    const pageCount = Buffer.from(pages[0].content).readUInt32BE(28);
    const locations = new Uint32Array(2 * pageCount);
    for (const { content, number } of pages) locations.set(this.#write(content), 2 * number - 2);
    const release = () => void this.events.push(`release ${path}`);
    return { path, databases: [{ name: 'app', pageCount, locations }], release };
  }

  /** Restores a checkpoint, or else a snapshot without databases. */
  async restore(held?: ReturnType<Server['held']>) {
    async function* chunks() {
      yield headOf(0);
    }
    const data = { sizeBytes: 16, chunks, release() {} };
    const restoring = this.checkpointing.restore(data, held, () => this.app);
    const [databases] = await Promise.all([restoring, this.clock.elapse()]);
    return [...databases].map(({ name }) => name);
  }

  slotOf(number: number): number {
    return this.app.slotOf(number, this.app.committed);
  }

  resident(...numbers: number[]): number[] {
    return numbers.filter((number) => this.memory.slots.frameOf(this.slotOf(number)) !== 0);
  }

  /** Evicts a page if possible, and returns its mark. */
  reread(number: number, database = this.app): number | undefined {
    this.memory.eviction.evictOne(database.slotOf(number, database.committed));
    return database.page(number, database.committed)?.[markAt];
  }
}

t.test('page locations are wanted once the cache is half full, or free pages are due', (t) => {
  const wanted = (pageCount: number, isDue: boolean, deps = {}) => {
    const server = new Server(image(pageCount), deps);
    server.freed.isDue = isDue;
    return [server.snapshot().wantsLocations, server.store.checkpointedPages];
  };
  t.strictSame(wanted(50, false), [undefined, 50], 'writers do not wait for this checkpoint');
  t.strictSame(wanted(51, false), ['all', 0]);
  t.strictSame(wanted(2, true), ['all', 0]);
  t.strictSame(wanted(51, true, { openPageFile: undefined }), [undefined, Infinity]);
  t.end();
});

t.test('writers wait until the pages of a checkpoint can be read back from it', async (t) => {
  const server = new Server();
  const { app, clock, memory, store } = server;
  const other = new Database(store, 'other');
  other.applyRemote([page(2, 77)]);
  server.databases.push(other);
  const state = server.snapshot();
  app.applyRemote([page(3, 99)]);
  server.place('a', { app: image(60), unknown: [page(2)], other: [page(2, 77)] }, state);
  t.ok(store.awaitsCheckpoint);
  t.equal(server.wakeUps, 0);
  await clock.elapse(60_000);
  t.strictSame([server.wakeUps, store.checkpointedPages, app.pinCount], [1, 61, 0]);
  t.equal(memory.dirtyPages, 2, 'the page written meanwhile, and the one not listed');
  t.strictSame(
    [2, 3, 60].map((number) => server.reread(number)),
    [2, 99, 60],
  );
  t.equal(server.reread(2, other), 77);
  t.equal(memory.readsFromFile, 3);
  t.strictSame([server.events, server.retriesAtMs], [['open a'], []]);
});

t.test('the next checkpoint reports only changes, and replaces the previous one', async (t) => {
  const server = new Server();
  server.place('a');
  server.app.applyRemote([page(3, 99)]);
  const state = server.snapshot();
  t.equal(state.wantsLocations, 'changed', 'even before the file is open');
  server.place('b', { app: [page(3, 99)] }, state);
  await server.clock.elapse();
  t.strictSame(server.events, ['open a', 'release a']);
  t.strictSame([server.memory.dirtyPages, server.reread(3)], [0, 99]);
  t.equal(server.snapshot().wantsLocations, 'changed');
});

t.test('locations are recorded in steps, and pages that were never written get none', async (t) => {
  for (const [count, turns] of [
    [pagesPerTurn, 1],
    [pagesPerTurn + 1, 2],
  ]) {
    const server = new Server([headerPage(count), ...image(60).slice(1)]);
    const pages = Uint32Array.from({ length: 3 * count }, (_, at) => 1 + Math.floor(at / 3));
    const databases = [{ name: 'app', pages }];
    server.snapshot().placed({ path: 'a', databases, replaced: new Uint32Array(), release() {} });
    await server.clock.elapse();
    t.strictSame([server.clock.turns, server.memory.dirtyPages], [turns, 0]);
  }
});

t.test('a checkpoint whose file cannot be opened is released', async (t) => {
  for (const deps of [{}, { openPageFile: undefined }]) {
    const server = new Server(image(60), deps);
    server.place('missing');
    await server.clock.elapse();
    t.strictSame(server.events, ['release missing']);
    t.strictSame([server.wakeUps, server.app.pinCount], [1, 0]);
    t.not(server.snapshot().wantsLocations, 'changed');
  }
});

t.test(
  'the file is closed when the pages are few, all in memory, and not being read',
  async (t) => {
    const cases: [pageCount: number, wanted: string | undefined, (server: Server) => void][] = [
      [39, undefined, () => {}],
      [40, 'changed', () => {}],
      [39, 'changed', (server) => server.memory.eviction.evictOne(server.slotOf(2))],
      [39, 'changed', ({ memory }) => Object.assign(memory, { isReadElsewhere: () => true })],
    ];
    for (const [pageCount, wanted, prepare] of cases) {
      const server = new Server();
      server.place('a');
      await server.clock.elapse();
      prepare(server);
      server.app.applyRemote([headerPage(pageCount)]);
      t.equal(server.snapshot().wantsLocations, wanted);
      t.equal(server.events.includes('close a'), wanted === undefined);
    }
  },
);

t.test('an unneeded file is closed after the last checkpoint that is waiting', async (t) => {
  const server = new Server(image(5));
  server.freed.isDue = true;
  server.place('a', { app: image(5) });
  server.place('b', { app: [] });
  await server.clock.elapse();
  t.strictSame(server.events, ['open a', 'release a', 'close a', 'release b']);
});

t.test('a cache over its limit shrinks after a checkpoint, as far as it can', async (t) => {
  for (const [placed, resident] of [
    [400, 100],
    [200, 200],
  ]) {
    const server = new Server(image(400));
    server.place('a', { app: image(placed) });
    await server.clock.elapse();
    t.strictSame([server.memory.residentPages, server.wakeUps], [resident, 1]);
    const { turns } = server.clock;
    t.ok(turns > 1 && turns < 400 - resident, 'in several turns, each of which evicts many pages');
  }
});

t.test('a checkpoint evicts the free pages of a database that is mostly free', async (t) => {
  for (const [free, resident] of [
    [fewPages, [1, 2, 5]],
    [fewPages - 1, [1, 2, 3, 4, 5]],
  ]) {
    const server = new Server(mostlyFree(free));
    server.freed.isDue = true;
    server.place('a', { app: mostlyFree(free) });
    await server.clock.elapse();
    t.strictSame(server.resident(1, 2, 3, 4, 5), resident);
    t.strictSame([server.freed.isDue, server.freed.areMany(server.app)], [false, false]);
  }
});

t.test('a failed checkpoint lets writers go on, and is retried with backoff', async (t) => {
  const server = new Server(image(51));
  const fail = async () => {
    server.snapshot().release();
    await server.clock.elapse(10_000);
  };
  await fail();
  t.strictSame([server.wakeUps, server.store.awaitsCheckpoint], [1, false]);
  for (let i = 0; i < 5; i++) await fail();
  server.place('missing');
  await server.clock.elapse();
  await fail();
  const delaysMs = server.retriesAtMs.map((atMs) => atMs % 10_000);
  t.strictSame(delaysMs, [500, 1000, 2000, 4000, 8000, 8000, 500]);
});

t.test(
  'a checkpoint is not retried if memory does not depend on it, or another has begun',
  async (t) => {
    const cases: [Server, (server: Server) => unknown][] = [
      [new Server(image(50)), () => {}],
      [new Server(image(50)), ({ freed }) => Object.assign(freed, { isDue: true })],
      [new Server(image(51), { retryCheckpoint: undefined }), () => {}],
    ];
    for (const [server, prepare] of cases) {
      prepare(server);
      server.snapshot().release();
      t.strictSame([server.wakeUps > 0, server.clock.timers], [true, 0]);
    }
    const server = new Server();
    server.snapshot().release();
    server.snapshot();
    await server.clock.elapse(60_000);
    t.strictSame(server.retriesAtMs, []);
  },
);

t.test('writers wait for a checkpoint for a limited time from when they are blocked', async (t) => {
  const server = new Server(image(50));
  const { app, checkpointing, clock, store } = server;
  checkpointing.watch();
  await clock.elapse(10_000);
  for (const wakeUps of [1, 2]) {
    app.applyRemote(image(60));
    store.repeatedLog.add(11);
    checkpointing.watch();
    await clock.elapse(maxWaitMs - 1);
    checkpointing.watch();
    t.ok(store.awaitsCheckpoint);
    await clock.elapse(1);
    t.strictSame([store.awaitsCheckpoint, server.wakeUps], [false, wakeUps]);
  }
  app.applyRemote(image(60));
  checkpointing.watch();
  server.place('a');
  await clock.elapse(maxWaitMs);
  t.equal(server.wakeUps, 3, 'only the checkpoint has woken them');
});

t.test("writers that a snapshot's pinned pages have blocked resume when it ends", (t) => {
  const server = new Server(image(30));
  const state = server.snapshot();
  server.app.applyRemote(image(30));
  t.strictSame([state.wantsLocations, server.store.awaitsCheckpoint], [undefined, true]);
  state.release();
  t.strictSame([server.wakeUps, server.store.awaitsCheckpoint], [1, false]);
  t.end();
});

t.test('a snapshot relieves writers of the log that was replayed before it began', (t) => {
  for (const [before, during, wakeUps, waits] of [
    [10, 0, 1, false],
    [11, 0, 1, false],
    [5, 11, 0, true],
  ]) {
    const server = new Server(image(2));
    server.store.repeatedLog.add(before);
    const state = server.snapshot();
    server.store.repeatedLog.add(during);
    state.release();
    state.release();
    t.strictSame([server.wakeUps, server.store.awaitsCheckpoint], [wakeUps, waits]);
  }
  t.end();
});

t.test('a restore from a checkpoint reads no page, and keeps none of the old ones', async (t) => {
  const server = new Server();
  server.place('a');
  await server.clock.elapse();
  const held = server.held('new', [headerPage(4), page(2, 22), page(4, 44)]);
  t.strictSame(await server.restore(held), ['app']);
  t.strictSame(server.events, ['open a', 'open new', 'close a', 'release a']);
  t.strictSame([server.memory.residentPages, server.app.speculativeCount], [0, 0]);
  t.strictSame(
    [2, 3, 4, 5].map((number) => server.reread(number)),
    [22, undefined, 44, undefined],
  );
});

t.test('a restore from a stream closes the old checkpoint and lets writers go on', async (t) => {
  const server = new Server();
  server.place('a');
  await server.clock.elapse();
  server.app.applyRemote(image(60));
  t.strictSame(await server.restore(), []);
  t.strictSame(server.events, ['open a', 'close a', 'release a']);
  t.strictSame([server.wakeUps, server.store.awaitsCheckpoint], [2, false]);
});

t.test('a restore releases a checkpoint that it cannot open', async (t) => {
  const server = new Server();
  await t.rejects(server.restore(server.held('missing')), /no such file/);
  const inMemory = new Server(image(2), { openPageFile: undefined });
  t.strictSame(await inMemory.restore(inMemory.held('a')), []);
  t.strictSame([server.events, inMemory.events], [['release missing'], ['release a']]);
});

t.test('the locations of a checkpoint are obsolete once a restore has begun', async (t) => {
  const restored = [
    headerPage(60),
    ...image(60)
      .slice(1)
      .map(({ number }) => page(number, 200)),
  ];
  const cases: Record<string, (server: Server, restore: () => Promise<unknown>) => unknown> = {
    async 'before they are reported'(server, restore) {
      const state = server.snapshot();
      await restore();
      server.place('a', undefined, state);
      t.strictSame(server.events, ['open new', 'release a']);
    },
    async 'while the file is being opened'(server, restore) {
      const opening = gate();
      server.gates.set('a', opening.promise);
      server.place('a');
      await server.clock.elapse();
      await restore();
      opening.open();
      await server.clock.elapse();
      t.strictSame(server.events, ['open new', 'open a', 'close a', 'release a']);
    },
    async 'while they are recorded or queued'(server, restore) {
      server.place('first');
      await server.clock.elapse();
      server.place('a');
      server.place('b');
      await new Promise((resolve) => setImmediate(resolve));
      await restore();
      t.strictSame(server.events.slice(-2), ['release a', 'release b']);
    },
  };
  for (const [name, run] of Object.entries(cases)) {
    const server = new Server();
    await run(server, () => server.restore(server.held('new', restored)));
    t.notOk(server.events.includes('release new'), name);
    t.strictSame([server.reread(2), server.memory.dirtyPages], [200, 0], name);
  }
});

t.test('a checkpoint without changes is released if a restore interrupts it', async (t) => {
  const server = new Server(image(1));
  await server.restore(server.held('a'));
  server.place('b', { app: [] });
  await new Promise((resolve) => setImmediate(resolve));
  await server.restore(server.held('new'));
  t.strictSame(server.events, ['open a', 'open new', 'close a', 'release a', 'release b']);
});

t.test('after a restore and the replay of the log, pages are preloaded', async (t) => {
  for (const [pageCount, minResident, closed] of [
    [39, 39, ['close a', 'release a']],
    [200, 100 * readAheadShare, []],
  ]) {
    const server = new Server(image(1));
    await server.restore(server.held('a', image(pageCount)));
    await server.clock.elapse(2 * readAheadAfterMs);
    server.store.repeatedLog.end();
    await server.clock.elapse(readAheadAfterMs - 1);
    t.equal(server.memory.residentPages, 0);
    await server.clock.elapse(1);
    const { maxFrames, residentPages } = server.memory;
    t.ok(residentPages >= minResident && residentPages < maxFrames, 'the cache keeps some room');
    t.equal(server.app.pinCount, 0);
    t.strictSame(server.events, ['open a', ...closed]);
  }
});

t.test('preloading does not keep the free pages of a database that is mostly free', async (t) => {
  const server = new Server(image(1));
  server.store.repeatedLog.end();
  await server.restore(server.held('a', mostlyFree()));
  await server.clock.elapse(readAheadAfterMs);
  t.strictSame(server.resident(1, 2, 3, 4, 5), [1, 2, 5]);
});

t.test('preloading ends when its checkpoint or its database is closed', async (t) => {
  const waiting = new Server(image(1));
  await waiting.restore(waiting.held('a', image(2)));
  await waiting.restore();
  await waiting.clock.elapse(readAheadAfterMs);
  t.notOk(waiting.clock.runNext(60_000), 'no timer is left');

  for (const close of [({ app }) => app.close(), ({ memory }) => memory.closeCheckpoint()]) {
    const server = new Server(image(1));
    server.store.repeatedLog.end();
    await server.restore(server.held('a', mostlyFree()));
    server.app.page(1, server.app.committed);
    server.clock.after(readAheadAfterMs, () => server.clock.nextTurn(() => close(server)));
    server.app.pin = () => t.fail('the database is left alone');
    await server.clock.elapse(readAheadAfterMs);
  }
});
