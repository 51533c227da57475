import type { DatabaseStatus } from '../observe/operations.ts';
import type { Metric } from './metric.ts';
import type { Sample } from './sample.ts';

/** More databases than this are not named one by one: each costs Prometheus several series. */
const MAX_NAMED = 200;

/** The oldest databases, so that the choice does not change all the time. */
function named({ databases }: Sample): readonly DatabaseStatus[] {
  return databases.slice(0, MAX_NAMED);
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
    help: `Size of a database. This and the next three have the first ${MAX_NAMED} databases`,
    read: (sample) =>
      named(sample).map(({ name, sizeBytes }) => ({
        labels: { database: name },
        value: sizeBytes,
      })),
  },
  {
    name: 'dqlited_database_requests_total',
    type: 'counter',
    help: 'Requests for SQL by database. kind: read or write',
    read: (sample) =>
      named(sample).flatMap(({ name, reads, writes }) => [
        { labels: { database: name, kind: 'read' }, value: reads },
        { labels: { database: name, kind: 'write' }, value: writes },
      ]),
  },
  {
    name: 'dqlited_database_request_seconds_total',
    type: 'counter',
    help: 'Time of all requests for SQL by database',
    read: (sample) =>
      named(sample).map(({ name, spentMs }) => ({
        labels: { database: name },
        value: spentMs / 1000,
      })),
  },
  {
    name: 'dqlited_transaction_conflicts_total',
    type: 'counter',
    help: 'Concurrent transactions that have lost, by database and by the table whose answer changed',
    read: (sample) =>
      named(sample).flatMap(({ conflicts = [], name }) =>
        conflicts.map(({ count, table }) => ({ labels: { database: name, table }, value: count })),
      ),
  },
];
