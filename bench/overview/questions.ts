import { type Cell, nameOf } from '../cells.ts';

/** A row of the overview. */
export interface Question {
  readonly name: string;
  readonly title: string;
  readonly unit: '/s' | 'ms' | 'MB' | 'MB/s' | '%';
  /** Whether more is better. */
  readonly isMoreBetter: boolean;
}

/** The workloads of the overview. Servers without transactions take the fewest. */
export const workloadsOf = {
  keys: ['insert', 'read'],
  sql: ['insert', 'read', 'mix', 'transaction', 'transfer', 'family'],
  dqlited: ['insert', 'read', 'mix', 'transaction', 'transfer', 'family', 'family-locked'],
} as const;

/** A load that a cluster gets. */
export interface Load extends Cell<(typeof workloadsOf.dqlited)[number]> {
  readonly title: string;
}

export const loads: readonly Load[] = [
  { workload: 'insert', connections: 1, title: 'durable writes, 1 client' },
  { workload: 'insert', connections: 64, title: 'durable writes, 64 clients' },
  { workload: 'read', connections: 1, title: 'reads by key, 1 client' },
  { workload: 'read', connections: 64, title: 'reads by key, 64 clients' },
  { workload: 'mix', connections: 64, title: '9 reads, 1 update, 64 clients' },
  { workload: 'transaction', connections: 16, title: 'ten-row transactions, 16 clients' },
  { workload: 'transfer', connections: 1, title: 'transfers, 1 client' },
  { workload: 'transfer', connections: 16, title: 'transfers, 16 clients' },
  { workload: 'transfer', connections: 64, title: 'transfers, 64 clients' },
  { workload: 'family', connections: 16, title: 'parent and children, 16 clients' },
  { workload: 'family-locked', connections: 16, title: 'the same with the lock' },
];

/** All questions, in the order of the page. */
export const questions: readonly Question[] = [
  ...loads.map((load): Question => {
    return { name: nameOf(load), title: load.title, unit: '/s', isMoreBetter: true };
  }),
  {
    name: 'conflicts',
    title: 'conflicts of transfers, 16 clients',
    unit: '%',
    isMoreBetter: false,
  },
  {
    name: 'wait',
    title: 'slowest of 100 writes, 64 clients',
    unit: 'ms',
    isMoreBetter: false,
  },
  {
    name: 'restart',
    title: 'all restarted, until the next write',
    unit: 'ms',
    isMoreBetter: false,
  },
  { name: 'import', title: 'loading an SQLite file', unit: 'MB/s', isMoreBetter: true },
  { name: 'memory', title: 'memory of an idle server', unit: 'MB', isMoreBetter: false },
];
