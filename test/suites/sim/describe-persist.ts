import { describeEffects } from '../../../src/raft/describe.ts';
import type { Persist } from '../../../src/raft/events.ts';

const noEffects = {
  persist: undefined,
  send: [],
  restore: undefined,
  discard: undefined,
  apply: [],
  settle: [],
  takeSnapshot: undefined,
  shipSnapshot: undefined,
  readEntries: [],
  transition: undefined,
  ignored: undefined,
} as const;

/** Formats a disk write for the trace. */
export function describePersist(write: Persist): string {
  return describeEffects({ ...noEffects, persist: write }).join('; ');
}
