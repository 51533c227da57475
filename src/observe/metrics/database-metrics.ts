import { inTurns } from '../../base/next-turn.ts';
import { sortInSteps } from '../../base/sort-in-steps.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import type { Metric } from './metric.ts';

/**
 * Limits the cardinality of per-database metrics, since each database costs Prometheus several
 * series.
 */
const maxNamed = 200;

/**
 * Returns the databases that get their own labeled metrics, at most `maxNamed` of them. The busiest
 * take up to half of the places, and the largest take the rest.
 * @param measure returns 0 for a database that must not be ranked by that figure
 */
export async function namedAmong<Database>(
  databases: () => Iterable<Database>,
  measure: (database: Database, figure: 'activity' | 'size') => number,
): Promise<Database[]> {
  const highest = async (figure: 'activity' | 'size', count: number): Promise<Database[]> => {
    const select = (database: Database): { database: Database; value: number } | undefined => {
      const value = measure(database, figure);
      return value > 0 ? { database, value } : undefined;
    };
    const sorting = sortInSteps(databases(), select, (a, b) => b.value - a.value, count);
    return (await inTurns(sorting, nodeClock)).map(({ database }) => database);
  };
  const busiest = await highest('activity', maxNamed / 2);
  const largest = await highest('size', maxNamed);
  return [...new Set([...busiest, ...largest])].slice(0, maxNamed);
}

export const databaseMetrics: readonly Metric[] = [
  {
    name: 'dqlited_databases',
    type: 'gauge',
    help: 'Number of databases',
    read: ({ databaseCount }) => [{ value: databaseCount }],
  },
  {
    name: 'dqlited_database_size_bytes',
    type: 'gauge',
    help: `Size of a database. This metric and the next four cover ${maxNamed} of the databases that the scraper may read: the ${maxNamed / 2} busiest, and then the largest`,
    read: (sample) =>
      sample.namedDatabases.map(({ name, sizeBytes }) => ({
        labels: { database: name },
        value: sizeBytes,
      })),
  },
  {
    name: 'dqlited_database_used_bytes',
    type: 'gauge',
    help: 'Size of a database without its free pages, which is what max-size limits',
    read: (sample) =>
      sample.namedDatabases.map(({ name, usedBytes }) => ({
        labels: { database: name },
        value: usedBytes,
      })),
  },
  {
    name: 'dqlited_database_requests_total',
    type: 'counter',
    help: 'SQL requests by database. The label `kind` is read or write',
    read: (sample) =>
      sample.namedDatabases.flatMap(({ name, reads, writes }) => [
        { labels: { database: name, kind: 'read' }, value: reads },
        { labels: { database: name, kind: 'write' }, value: writes },
      ]),
  },
  {
    name: 'dqlited_database_request_seconds_total',
    type: 'counter',
    help: 'Total time spent on SQL requests, by database',
    read: (sample) =>
      sample.namedDatabases.map(({ name, spentMs }) => ({
        labels: { database: name },
        value: spentMs / 1000,
      })),
  },
  {
    name: 'dqlited_transaction_conflicts_total',
    type: 'counter',
    help: 'Concurrent transactions that failed because data that they had read changed, by database and table',
    read: (sample) =>
      sample.namedDatabases.flatMap(({ conflicts, name }) =>
        conflicts.map(({ count, table }) => ({ labels: { database: name, table }, value: count })),
      ),
  },
];
