// Plan: both-nodes

import t from 'tap';
import { system } from '../../../src/runtime/native/system.ts';
import { LargeHeapTurn } from '../../../src/runtime/process/large-heap-turn.ts';
import {
  headroomWaiter,
  sharedHeadroom,
  takeDemand,
} from '../../../src/runtime/process/shared-headroom.ts';
import { WasmMemory } from '../../../src/sql/engines/wasm-memory.ts';

const mib = 1024 ** 2;

/** Grows the heap of a new SQL thread, in a server that uses 81% of its 512 MiB. */
function growWhileThrottled(t, moreBytes, requestBytes) {
  t.capture(system, 'residentBytes', () => 0.81 * 512 * mib);
  const headroom = sharedHeadroom(512 * mib);
  const memory = new WasmMemory(new WebAssembly.Memory({ initial: 256 }), 1024 * mib);
  const block = () => {
    throw new Error('the statement waits');
  };
  const turn = new LargeHeapTurn(headroom.turn);
  memory.mayGrow = headroomWaiter(headroom, turn, block, () => requestBytes);
  memory.grow(16 * mib + moreBytes);
  return { grownBytes: memory.sizeBytes - 16 * mib, reclaims: takeDemand(headroom) };
}

t.test('a statement does not wait for more memory than it needs', async (t) => {
  t.same(growWhileThrottled(t, mib, 100), { grownBytes: mib, reclaims: true });
});

t.test('a statement does not wait for room for the values in its request', async (t) => {
  t.same(growWhileThrottled(t, 15 * mib, 15 * mib), { grownBytes: 15 * mib, reclaims: true });
});

t.test('a statement that makes a large value waits for memory', async (t) => {
  t.throws(() => growWhileThrottled(t, 15 * mib, 100), /the statement waits/);
});
