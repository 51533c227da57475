/** The workloads that the load generator supports (see bench/lib/load/workloads.go). */
export const workloads = ['read', 'range', 'mix', 'update', 'insert', 'transaction'] as const;
export type Workload = (typeof workloads)[number];

/** The workloads' display names. */
export const titles: Readonly<Record<Workload, string>> = {
  read: 'point read',
  range: 'range of 1000 rows',
  mix: '90/10 mix',
  update: 'update',
  insert: 'insert',
  transaction: 'ten-row transaction',
};

export const connectionCounts = [1, 16, 64, 256] as const;

/** A benchmark case: one workload at one connection count. */
export interface Cell<Name extends string = Workload> {
  readonly workload: Name;
  readonly connections: number;
}

/**
 * A performance target: the minimum throughput relative to the fastest C version, and whether
 * errors are allowed.
 */
export interface Target {
  readonly ratio: number;
  readonly noErrors: boolean;
}

const withoutErrors = (ratio: number): Target => ({ ratio, noErrors: true });
const atLeast = (ratio: number): Target => ({ ratio, noErrors: false });

const targets: Readonly<Record<string, Target>> = {
  'insert@1': atLeast(2),
  'insert@64': withoutErrors(15),
  'update@16': withoutErrors(15),
  'transaction@1': withoutErrors(1.5),
  'transaction@64': withoutErrors(10),
  'read@1': atLeast(0.8),
  'read@64': atLeast(1),
  'range@1': atLeast(30),
  'range@64': atLeast(1),
  'mix@64': withoutErrors(1),
};

/**
 * The targets for runs that simulate a slow disk. The key is `syncDelayMs`, the milliseconds added
 * to each disk sync.
 */
const slowDiskTargets: Readonly<Record<number, Readonly<Record<string, Target>>>> = {
  1: { 'insert@64': withoutErrors(25) },
};

/** The disk and network delays injected during a run. */
export interface Conditions {
  readonly syncDelayMs: number;
  readonly networkDelayMs: number;
}

/**
 * Returns the performance target of a benchmark case under these conditions, or undefined if it has
 * none.
 */
export function targetOf(cell: Cell, conditions: Conditions): Target | undefined {
  if (conditions.networkDelayMs > 0) return undefined;
  const table = conditions.syncDelayMs > 0 ? slowDiskTargets[conditions.syncDelayMs] : targets;
  return table?.[nameOf(cell)];
}

/** Returns the short name of a benchmark case, such as `insert@64`. */
export function nameOf(cell: Cell<string>): string {
  return `${cell.workload}@${cell.connections}`;
}
