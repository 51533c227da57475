import { type Cell, nameOf } from '../comparison/cells.ts';

/** One measurement, which is a row of the report. */
export interface Question {
  readonly name: string;
  readonly title: string;
  readonly unit: '/s' | 'ms' | 'MB' | 'MB/s' | '%';
  /** Whether higher values are better. */
  readonly isMoreBetter: boolean;
}

const sqlWorkloads = ['insert', 'read', 'mix', 'transaction', 'transfer', 'family'] as const;

/**
 * The workloads that each kind of server can run. `keys` stands for key-value workloads without SQL
 * transactions, which are only inserts and reads.
 */
export const workloadsOf = {
  keys: ['insert', 'read'],
  c: ['insert', 'read', 'mix', 'transaction'],
  postgres: [...sqlWorkloads, 'family-reserved'],
  dqlited: [...sqlWorkloads, 'family-locked', 'family-reserved', 'family-client-ids'],
} as const;

/** A workload and connection count, with its title in the report. */
export interface Load extends Cell<(typeof workloadsOf.dqlited)[number]> {
  readonly title: string;
}

export const loads: readonly Load[] = [
  { workload: 'insert', connections: 1, title: 'durable writes, 1 client' },
  { workload: 'insert', connections: 64, title: 'durable writes, 64 clients' },
  { workload: 'read', connections: 1, title: 'reads by key, 1 client' },
  { workload: 'read', connections: 64, title: 'reads by key, 64 clients' },
  { workload: 'mix', connections: 64, title: '9 reads, 1 update, 64 clients' },
  { workload: 'transaction', connections: 1, title: 'ten-row transactions, 1 client' },
  { workload: 'transaction', connections: 16, title: 'ten-row transactions, 16 clients' },
  { workload: 'transfer', connections: 1, title: 'transfers, 1 client' },
  { workload: 'transfer', connections: 16, title: 'transfers, 16 clients' },
  { workload: 'transfer', connections: 64, title: 'transfers, 64 clients' },
  { workload: 'family', connections: 16, title: 'parent and children, 16 clients' },
  { workload: 'family-locked', connections: 16, title: 'parent and children, with the lock' },
  { workload: 'family-reserved', connections: 16, title: 'reserved ids, 16 clients' },
  { workload: 'family-reserved', connections: 64, title: 'reserved ids, 64 clients' },
  { workload: 'family-client-ids', connections: 64, title: 'client-supplied ids, 64 clients' },
];

/** All measurements, in the order in which the report shows them. */
export const questions: readonly Question[] = [
  ...loads.map((load): Question => {
    return { name: nameOf(load), title: load.title, unit: '/s', isMoreBetter: true };
  }),
  {
    name: 'conflicts',
    title: 'transfer conflict rate, 16 clients',
    unit: '%',
    isMoreBetter: false,
  },
  {
    name: 'wait',
    title: 'p99 write latency, 64 clients',
    unit: 'ms',
    isMoreBetter: false,
  },
  {
    name: 'restart',
    title: 'from a full restart to first write',
    unit: 'ms',
    isMoreBetter: false,
  },
  { name: 'import', title: 'loading an SQLite file', unit: 'MB/s', isMoreBetter: true },
  { name: 'memory', title: 'memory of an idle server', unit: 'MB', isMoreBetter: false },
];
