// Plan: long

import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { StateSnapshot } from '../../src/vfs/checkpoint/checkpoint-port.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { streamOf } from './checkpoint-support.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, collect, entry, metaAt, storeOn, vote } from './store-support.ts';

const secret = Buffer.from('Qx7ZpL2mVt9KdW4r');
const deletedAt = 6;
const everything = Number.MAX_SAFE_INTEGER;
const kinds = { snapshots: {}, 'a checkpoint': { checkpointFromBytes: 0 } };
/** How many of the states that each power cut could leave are tried. */
const outcomes = numberSetting('COMPACTION_CUT_OUTCOMES', { short: 2, full: 2, nightly: 5 });

/** The database has the secret, and more pages, until entry `deletedAt`. */
function stateAt(index: number): StateSnapshot {
  const pageCount = index < deletedAt ? 12 : 2;
  const pages = Buffer.alloc(pageCount * 4096, index < deletedAt ? secret : index);
  const numbers = Array.from({ length: pageCount }, (_, at) => at + 1);
  const changesSince = () => streamOf({ name: 'a', pageCount, isNew: true, numbers, pages });
  return new StateSnapshot({
    sizeBytes: pages.length,
    databaseCount: 1,
    changesSince,
    release() {},
  });
}

/** A store that logs and saves the secret, and is compacted while the log keeps growing. */
class Life {
  acknowledged = 0;
  readonly store;

  constructor(disk: MemoryDisk, options: object) {
    this.store = storeOn(disk, '/data', { segmentBytes: 8 * 1024, spareSegments: 1, ...options });
  }

  async fill(): Promise<void> {
    await this.store.load();
    await this.store.persist(vote(1));
    while (this.acknowledged <= deletedAt) {
      await this.#log();
      if (this.acknowledged === 2 || this.acknowledged === 4) await this.#save();
    }
  }

  /** Returns the state in which the compaction ends. */
  async compact(removableIndex = everything): Promise<string> {
    for (;;) {
      const goal = { index: deletedAt, appliedIndex: this.acknowledged, removableIndex };
      const { state } = await this.store.compact(goal, () => {});
      if (state !== 'needsSnapshot' && state !== 'working') return state;
      if (state === 'needsSnapshot') await this.#save();
      await this.#log();
    }
  }

  async #log(): Promise<void> {
    const index = this.acknowledged + 1;
    await this.store.persist(append(entry(index, 1, index <= deletedAt ? secret : 64)));
    this.acknowledged++;
  }

  async #save(): Promise<void> {
    const index = this.acknowledged;
    await this.store.writeSnapshot({ meta: metaAt(index, 1), data: stateAt(index) });
    while (this.store.isWritingSnapshot) await new Promise(setImmediate);
  }
}

/** LZ4 stores the first occurrence of the secret as it is, so the raw bytes reveal it. */
async function filesWithSecret(disk: MemoryDisk): Promise<string[]> {
  const found = [];
  for (const name of await disk.list('/data')) {
    const file = await disk.openForReading(`/data/${name}`);
    const bytes = Buffer.alloc(file.sizeBytes);
    await file.read(bytes, 0);
    await file.close();
    if (bytes.includes(secret)) found.push(name.replace(/-.*/, '').replace(/^\d+/, 'log'));
  }
  return [...new Set(found)].sort();
}

/** Returns the last entry that a restart finds, after checking the state that it starts from. */
async function recover(disk: MemoryDisk, options: object): Promise<number> {
  const { store } = new Life(disk, options);
  const { entries, snapshot } = await store.load();
  if (snapshot !== undefined) {
    const data = await store.openSnapshot(snapshot);
    const found = await collect(data.chunks());
    data.release();
    if (!found.equals(await collect(stateAt(snapshot.index).chunks()))) return -1;
  }
  await store.close();
  return Math.max(entries.at(-1)?.index ?? 0, snapshot?.index ?? 0);
}

for (const [kind, options] of Object.entries(kinds)) {
  t.test(`with ${kind}, the secret is gone for good, and either copy suffices`, async (t) => {
    const disk = new MemoryDisk(['/data']);
    const life = new Life(disk, options);
    await life.fill();
    t.ok((await filesWithSecret(disk)).includes(kind === 'snapshots' ? 'snapshot' : 'checkpoint'));
    t.equal(await life.compact(deletedAt - 1), 'unread');
    t.ok((await filesWithSecret(disk)).includes('log'), 'the log stays until it is archived');
    t.equal(await life.compact(), 'done');
    const copies = (await disk.list('/data')).filter((name) =>
      /^(checkpoint|snapshot[^.]*)$/.test(name),
    );
    t.equal(copies.length, 2);
    for (const name of copies) {
      const remains = disk.remains(seededRandom(testSeed));
      t.same(await filesWithSecret(remains), []);
      remains.damage(`/data/${name}`, (bytes) => Buffer.alloc(bytes.length, 0xff));
      t.equal(await recover(remains, options), life.acknowledged, `without ${name}`);
    }
    await life.store.close();
  });

  t.test(`with ${kind}, no power cut during a compaction loses anything`, async (t) => {
    const failures = [];
    let operation = 0;
    for (let hasCrashed = true; hasCrashed; ) {
      const disk = new MemoryDisk(['/data']);
      const life = new Life(disk, options);
      await life.fill();
      disk.crashAt = disk.operations + ++operation;
      await life.compact().catch((error) => {
        if (!disk.crashed) throw error;
      });
      hasCrashed = disk.crashed;
      for (let seed = testSeed; seed < testSeed + outcomes; seed++) {
        const last = await recover(disk.remains(seededRandom(seed + 5 * operation)), options);
        if (last < life.acknowledged) failures.push({ operation, seed, last });
      }
    }
    t.ok(operation > 20, `${operation} power cuts`);
    t.same(failures, []);
  });
}

t.test(
  'a reader of an earlier checkpoint keeps its pages, and holds up the compaction',
  async (t) => {
    const disk = new MemoryDisk(['/data']);
    const life = new Life(disk, kinds['a checkpoint']);
    await life.fill();
    const data = await life.store.openSnapshot(metaAt(4, 1));
    t.equal(await life.compact(), 'blocked');
    t.same(await collect(data.chunks()), await collect(stateAt(4).chunks()));
    data.release();
    t.equal(await life.compact(), 'done');
    t.same(await filesWithSecret(disk), []);
    await life.store.close();
  },
);
