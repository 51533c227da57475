import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { isDelta } from '../../src/vfs/checkpoint/sql-state-format.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, content, entry, metaAt, storeOn, vote } from './store-support.ts';

const delta = readFileSync(join(import.meta.dirname, '../fixtures/page-deltas/command.bin'));
const options = { segmentBytes: 8 * 1024, spareSegments: 1 };
const everything = Number.MAX_SAFE_INTEGER;

/** A store that logs deltas, and then whole pages while it removes the deltas. */
class Life {
  acknowledged = 0;
  readonly states: string[] = [];

  async run(disk: MemoryDisk, archived = everything): Promise<void> {
    const store = storeOn(disk, '/data', options);
    const log = async (data: Buffer | number): Promise<void> => {
      await store.persist(append(entry(this.acknowledged + 1, 1, data)));
      this.acknowledged++;
    };
    await store.load();
    await store.persist(vote(1));
    for (const data of [64, ...Array(7).fill(delta), 64]) await log(data);
    while (!['removed', 'unread'].includes(this.states.at(-1) ?? '')) {
      this.states.push(await store.removeDeltas(this.acknowledged, archived, () => {}));
      if (this.states.at(-1) === 'needsSnapshot') {
        await store.writeSnapshot({ meta: metaAt(this.acknowledged, 1), data: content(delta) });
      }
      await log(64);
    }
    await store.close();
  }
}

async function recover(disk: MemoryDisk) {
  const store = storeOn(disk, '/data', options);
  const { entries, snapshot } = await store.load();
  const { hasDeltas } = store;
  await store.close();
  const last = entries.at(-1)?.index ?? snapshot?.index ?? 0;
  return { hasDeltas, deltas: entries.filter(isDelta).length, last };
}

t.test('deltas are removed once a snapshot and the archive have replaced them', async (t) => {
  for (const [archived, end, deltas] of [
    [everything, 'removed', 0],
    [7, 'unread', 7],
  ] as const) {
    const [life, disk] = [new Life(), new MemoryDisk(['/data'])];
    await life.run(disk, archived);
    t.strictSame(life.states, ['waiting', 'needsSnapshot', end]);
    t.strictSame(await recover(disk), { hasDeltas: deltas > 0, deltas, last: life.acknowledged });
  }
});

t.test('no crash loses an entry, or leaves deltas that the server does not know of', async (t) => {
  const failures: string[] = [];
  let operation = 0;
  for (let hasCrashed = true; hasCrashed; ) {
    const [life, disk] = [new Life(), new MemoryDisk(['/data'])];
    disk.crashAt = ++operation;
    await life.run(disk).catch((error) => {
      if (!disk.crashed) throw error;
    });
    hasCrashed = disk.crashed;
    for (let seed = 1; seed <= 3; seed++) {
      const found = await recover(disk.remains(seededRandom(seed * operation)));
      if (found.last >= life.acknowledged && (found.hasDeltas || found.deltas === 0)) continue;
      failures.push(`operation ${operation}: ${JSON.stringify(found)}`);
    }
  }
  t.ok(operation > 30, `${operation} crashes`);
  t.strictSame(failures, []);
});
