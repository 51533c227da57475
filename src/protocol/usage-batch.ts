// The JSON of an ADD_USAGE request.

import { DqliteError } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import type { UsageTotals } from './database-usage.ts';

/**
 * Each entry may change a page of its own, so this bounds the size of a log entry and the length of
 * the leader's turn.
 */
export const maxBatchEntries = 200;

/** Like `UsageTotals`, but in whole numbers, whose sums are exact. */
export interface UsageCounts {
  statements: number;
  rowsReturned: number;
  rowsChanged: number;
  executionUs: number;
}

export interface UsageEntry extends Readonly<UsageCounts> {
  readonly database: string;
  /** A log index at which the counted database had this name. It tells a successor apart. */
  readonly index: Index;
}

/** What one member has counted for some databases. It repeats a batch until that is acknowledged. */
export interface UsageBatch {
  /** The member's id. */
  readonly member: string;
  /** Differs each time that the member starts. */
  readonly run: string;
  /** Grows with each batch of a run. */
  readonly sequence: number;
  readonly entries: readonly UsageEntry[];
}

export function noCounts(): UsageCounts {
  return { statements: 0, rowsReturned: 0, rowsChanged: 0, executionUs: 0 };
}

/** Adds `more` to `sum`, and returns `sum`. */
export function addCounts(sum: UsageCounts, more: Readonly<UsageCounts>): UsageCounts {
  sum.statements += more.statements;
  sum.rowsReturned += more.rowsReturned;
  sum.rowsChanged += more.rowsChanged;
  sum.executionUs += Math.round(more.executionUs);
  return sum;
}

export function totalsOf({ executionUs, ...others }: UsageCounts): UsageTotals {
  return { ...others, executionMs: executionUs / 1000 };
}

/** @throws DqliteError `badUsageBatch` */
export function parseUsageBatch(text: string): UsageBatch {
  let batch: UsageBatch;
  try {
    batch = { ...JSON.parse(text) };
  } catch {
    throw DqliteError.of('badUsageBatch');
  }
  const { entries, member, run, sequence } = batch;
  const hasEntries =
    Array.isArray(entries) && entries.length <= maxBatchEntries && entries.every(isEntry);
  if (hasEntries && isWord(member) && isWord(run) && isCount(sequence)) return batch;
  throw DqliteError.of('badUsageBatch');
}

function isEntry(entry: UsageEntry | null): boolean {
  if (typeof entry?.database !== 'string') return false;
  const { executionUs, index, rowsChanged, rowsReturned, statements } = entry;
  return [index, statements, rowsReturned, rowsChanged, executionUs].every(isCount);
}

function isWord(value: unknown): boolean {
  return typeof value === 'string' && /^[\w-]{1,64}$/.test(value);
}

function isCount(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}
