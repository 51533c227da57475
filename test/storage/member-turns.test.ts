import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { positionIfSpared } from '../../src/raft/quorum.ts';
import {
  busyForMs,
  groupCount,
  MemberTurns,
  turnMs,
} from '../../src/storage/snapshot/member-turns.ts';
import { maySnapshotWait, takesTurns } from '../../src/storage/snapshot/snapshot-policy.ts';
import { StateSnapshot } from '../../src/vfs/checkpoint/checkpoint-port.ts';
import { weightOf } from '../../src/vfs/checkpoint/sql-state-format.ts';
import { TurnClock } from '../replica/state-support.ts';
import { MemoryDisk } from './memory-disk.ts';
import { append, content, entry, metaAt, storeOn, vote } from './store-support.ts';

const delta = readFileSync(join(import.meta.dirname, '../fixtures/page-deltas/command.bin'));
const stepMs = 50;

class WallClock extends TurnClock {
  wallMs() {
    return this.now();
  }
}

/** Returns when a voter gets its turn, if the log is written to until `busyMs`. */
async function timeOfTurn(position, { startMs = 0, busyMs = 9000, mayWait = (_ms) => true } = {}) {
  const clock = new WallClock();
  const turns = new MemberTurns(clock);
  await clock.elapse(startMs);
  turns.recordAppend();
  let timeMs: number | undefined;
  void turns.until(position, () => mayWait(clock.now())).then(() => (timeMs = clock.now()));
  while (timeMs === undefined) {
    await clock.elapse(stepMs);
    if (clock.now() <= busyMs) turns.recordAppend();
  }
  return timeMs;
}

t.test('a quorum of three or five voters always waits, and never for long', async (t) => {
  for (const count of [3, 5]) {
    for (let startMs = 0; startMs < 2 * groupCount * turnMs; startMs += 230) {
      const positions = Array.from({ length: count }, (_, position) => position);
      const times = await Promise.all(positions.map((one) => timeOfTurn(one, { startMs })));
      const writing = times.filter((timeMs) => timeMs === startMs).length;
      t.ok(writing > 0 && writing < count / 2, `${writing} of ${count} write at ${startMs} ms`);
      t.ok(Math.max(...times) - startMs <= (groupCount - 1) * turnMs);
    }
  }
});

t.test('a voter stops waiting once the log is idle, or its time is up', async (t) => {
  t.equal(await timeOfTurn(1), 2 * turnMs);
  t.ok((await timeOfTurn(1, { busyMs: 100 })) <= 100 + busyForMs + stepMs);
  t.equal(await timeOfTurn(1, { mayWait: (timeMs) => timeMs < 300 }), 300);
});

t.test('only a voter whom the quorum can spare has a position', async (t) => {
  const positionAmong = (roles, id) =>
    positionIfSpared({ servers: roles.map((role, at) => ({ id: BigInt(at), role })) }, id);
  t.equal(positionAmong(['voter', 'spare', 'voter', 'voter'], 3n), 2);
  t.equal(positionAmong(['voter', 'spare', 'voter', 'voter'], 1n), undefined);
  t.equal(positionAmong(['voter', 'voter', 'standby'], 0n), undefined);
});

t.test('memory and disk space come before turns', async (t) => {
  t.ok(takesTurns(false, { deltas: 2, pages: 1 }));
  t.notOk(takesTurns(true, { deltas: 2, pages: 1 }));
  t.notOk(takesTurns(false, { deltas: 1, pages: 2 }));
  t.same(
    [maySnapshotWait(800, 99, 0.1), maySnapshotWait(800, 100, 0.1), maySnapshotWait(800, 0, 0.2)],
    [true, false, false],
  );
});

/** Saves a state while the log gets `data` at every step, and returns how long that took. */
async function durationOf(state, data, snapshot) {
  const clock = new WallClock();
  const store = storeOn(new MemoryDisk(['/data']), '/data', { clock, checkpointFromBytes: 0 });
  await store.load();
  await store.persist(vote(1));
  let index = 0;
  const log = () => store.persist(append(entry(++index, 1, data)));
  await log();
  let durationMs: number | undefined;
  const written = store.writeSnapshot({ meta: metaAt(1, 1), data: state, ...snapshot });
  void written.then(() => (durationMs = clock.now()));
  while (durationMs === undefined) await Promise.all([clock.elapse(stepMs), log()]);
  let isClosed = false;
  void store.close().then(() => (isClosed = true));
  while (!isClosed) await clock.elapse(stepMs);
  return durationMs;
}

t.test('a checkpoint waits for its turn, but not beyond the next threshold', async (t) => {
  const state = () =>
    new StateSnapshot({
      sizeBytes: 4096,
      databaseCount: 1,
      async *changesSince() {
        yield { name: 'a', pageCount: 1, isNew: true, numbers: [1], pages: Buffer.alloc(4096, 1) };
      },
      release() {},
    });
  const thresholdBytes = 1000 * weightOf(entry(1, 1, delta));
  const waiting = { voterPosition: 1, thresholdBytes };
  t.ok((await durationOf(state(), delta, waiting)) >= 2 * turnMs);
  t.ok((await durationOf(state(), delta, { ...waiting, voterPosition: 0 })) < turnMs);
  t.ok(
    (await durationOf(state(), delta, { ...waiting, thresholdBytes: thresholdBytes / 500 })) <
      turnMs,
  );
  t.ok((await durationOf(state(), 100, waiting)) < turnMs, 'whole pages fill the disk too quickly');
});

t.test('a snapshot waits for its turn while the log grows little', async (t) => {
  const state = () => content(Buffer.alloc(1024 ** 2));
  t.ok((await durationOf(state(), delta, { voterPosition: 1 })) >= 2 * turnMs);
  const long = Buffer.concat([delta], 64 * 1024);
  t.ok((await durationOf(state(), long, { voterPosition: 1 })) < turnMs);
});
