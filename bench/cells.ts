/** The operations that the load program can repeat (bench/load/workloads.go). */
export const workloads = ['read', 'range', 'mix', 'update', 'insert', 'transaction'] as const;
export type Workload = (typeof workloads)[number];

/** The names of the workloads in tables. */
export const titles: Readonly<Record<Workload, string>> = {
  read: 'point read',
  range: 'range of 1000 rows',
  mix: '90/10 mix',
  update: 'update',
  insert: 'insert',
  transaction: 'ten-row transaction',
};

export const connectionCounts = [1, 16, 64, 256] as const;

/** One workload with one number of connections. */
export interface Cell<Name extends string = Workload> {
  readonly workload: Name;
  readonly connections: number;
}

/** A goal: the lowest ratio to the throughput of the faster C version, and whether errors are allowed. */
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

/** The goals for slow disks, by `syncDelayMs`. */
const slowDiskTargets: Readonly<Record<number, Readonly<Record<string, Target>>>> = {
  1: { 'insert@64': withoutErrors(25) },
};

/** The delays of disks and network during a run. */
export interface Conditions {
  readonly syncDelayMs: number;
  readonly networkDelayMs: number;
}

/** The goal of a cell under these conditions; undefined when it has none. */
export function targetOf(cell: Cell, conditions: Conditions): Target | undefined {
  if (conditions.networkDelayMs > 0) return undefined;
  const table = conditions.syncDelayMs > 0 ? slowDiskTargets[conditions.syncDelayMs] : targets;
  return table?.[nameOf(cell)];
}

/** The short name of a cell: `insert@64` */
export function nameOf(cell: Cell<string>): string {
  return `${cell.workload}@${cell.connections}`;
}
