import type { DatabaseStatus } from '../operations.ts';
import type { Metric } from './metric.ts';
import type { Sample } from './sample.ts';

/**
 * Limits the cardinality of per-database metrics, since each database costs Prometheus several
 * series.
 */
const maxNamed = 200;

/** The result of `named` for each sample, since several metrics need it. */
const chosen = new WeakMap<Sample, readonly DatabaseStatus[]>();

/**
 * Returns the databases that get their own labeled metrics, at most `maxNamed` of them. The busiest
 * take up to half of the places, and the largest take the rest.
 */
function named(sample: Sample): readonly DatabaseStatus[] {
  const known = chosen.get(sample);
  if (known !== undefined) return known;
  const visible = sample.databases.filter(({ name }) => sample.sees(name));
  const busiest = visible
    .filter(({ activity }) => activity > 0)
    .sort((a, b) => b.activity - a.activity)
    .slice(0, maxNamed / 2);
  const largest = visible.toSorted((a, b) => b.sizeBytes - a.sizeBytes).slice(0, maxNamed);
  const places = new Set([...new Set([...busiest, ...largest])].slice(0, maxNamed));
  chosen.set(
    sample,
    visible.filter((database) => places.has(database)),
  );
  return named(sample);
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
    help: `Size of a database. This metric and the next four cover ${maxNamed} of the databases that the client may read: the ${maxNamed / 2} busiest, and then the largest`,
    read: (sample) =>
      named(sample).map(({ name, sizeBytes }) => ({
        labels: { database: name },
        value: sizeBytes,
      })),
  },
  {
    name: 'dqlited_database_used_bytes',
    type: 'gauge',
    help: 'Size of a database without its free pages, which is what max-size limits',
    read: (sample) =>
      named(sample).map(({ name, usedBytes }) => ({
        labels: { database: name },
        value: usedBytes,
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
      named(sample).flatMap(({ conflicts, name }) =>
        conflicts.map(({ count, table }) => ({ labels: { database: name, table }, value: count })),
      ),
  },
];
