// Plan: own-process

import { constants, PerformanceObserver } from 'node:perf_hooks';
import { setTimeout as pause } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import t from 'tap';
import { SharedMemoryAccount } from '../../../src/cluster/raft-thread/shared-memory-account.ts';
import { loadNativeAddon } from '../../../src/runtime/native/addon.ts';
import { until } from '../../support/until.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

t.test('shared memory is counted once, until it is collected', async (t) => {
  let bytes = 0;
  let changes = 0;
  const account = new SharedMemoryAccount((change) => {
    bytes += change;
    changes++;
  });
  const kept = new SharedArrayBuffer(1000);
  // Hold these until they have been reported, because V8 may collect garbage at any time.
  const pieces = Array.from({ length: 10 }, () => new SharedArrayBuffer(100));
  const addAll = (): void => {
    for (const piece of pieces) account.add(piece);
    account.add(kept);
    account.add(kept);
  };
  addAll();
  t.equal(changes, 0);
  await until(
    () => changes > 0,
    () => 'the memory is reported',
  );
  t.equal(bytes, 2000);
  t.equal(changes, 1, 'V8 hears of all pieces together');
  pieces.length = 0;
  await until(
    () => {
      collect();
      return bytes <= 1000;
    },
    () => 'the collected memory is reported',
  );
  t.equal(bytes, 1000);
  account.add(kept);
  await pause(100);
  t.equal(bytes, 1000);
});

const { addon, reason } = loadNativeAddon();
t.test('V8 collects garbage when much memory is reported', { skip: reason ?? false }, async (t) => {
  let major = 0;
  const observer = new PerformanceObserver((list) => {
    for (const entry of list.getEntries() as unknown as readonly { detail: { kind: number } }[]) {
      if (entry.detail.kind !== constants.NODE_PERFORMANCE_GC_MINOR) major++;
    }
  });
  observer.observe({ entryTypes: ['gc'] });
  await pause(20);
  const before = major;
  for (let i = 0; i < 10; i++) addon?.adjustExternalMemory(30_000_000);
  await until(
    () => major > before,
    () => 'a major collection',
  );
  addon?.adjustExternalMemory(-300_000_000);
  observer.disconnect();
  t.ok(major > before);
});
