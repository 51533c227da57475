import type { DatabaseStatus } from '../operations.ts';
import type { Metric } from './metric.ts';
import type { Sample } from './sample.ts';

/**
 * Limits the cardinality of per-database metrics, since each database costs Prometheus several
 * series.
 */
const maxNamed = 200;

/**
 * Returns the databases that get their own labeled metrics, at most `maxNamed` of them. The oldest
 * databases are chosen, so that the selection does not change as new ones are created.
 */
function named({ databases, sees }: Sample): readonly DatabaseStatus[] {
  return databases.filter(({ name }) => sees(name)).slice(0, maxNamed);
}

export const databaseMetrics: readonly Metric[] = [
  {
    name: 'dqlited_databases',
    type: 'gauge',
    help: 'Number of databases',
    read: ({ databases }) => [{ value: databases.length }],
  },
  {
    name: 'dqlited_database_size_bytes',
    type: 'gauge',
    help: `Size of a database. This metric and the next three cover the first ${maxNamed} databases that the client may read`,
    read: (sample) =>
      named(sample).map(({ name, sizeBytes }) => ({
        labels: { database: name },
        value: sizeBytes,
      })),
  },
  {
    name: 'dqlited_database_requests_total',
    type: 'counter',
    help: 'SQL requests by database. kind: read or write',
    read: (sample) =>
      named(sample).flatMap(({ name, reads, writes }) => [
        { labels: { database: name, kind: 'read' }, value: reads },
        { labels: { database: name, kind: 'write' }, value: writes },
      ]),
  },
  {
    name: 'dqlited_database_request_seconds_total',
    type: 'counter',
    help: 'Total time spent on SQL requests, by database',
    read: (sample) =>
      named(sample).map(({ name, spentMs }) => ({
        labels: { database: name },
        value: spentMs / 1000,
      })),
  },
  {
    name: 'dqlited_transaction_conflicts_total',
    type: 'counter',
    help: 'Transactions that failed validation, by database and by the table whose result changed',
    read: (sample) =>
      named(sample).flatMap(({ conflicts = [], name }) =>
        conflicts.map(({ count, table }) => ({ labels: { database: name, table }, value: count })),
      ),
  },
];
