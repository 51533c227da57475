import { conditionTable } from '../observe/condition-table.ts';
import { exposition, histogramValues } from './exposition.ts';
import type { Metric } from './metric.ts';
import { databaseMetrics } from './metrics-of-databases.ts';
import { processMetrics } from './metrics-of-process.ts';
import { raftMetrics } from './metrics-of-raft.ts';
import type { Sample } from './sample.ts';

const requestMetrics: readonly Metric[] = [
  {
    name: 'dqlited_request_duration_seconds',
    type: 'histogram',
    help: 'Time from the arrival of a request for SQL to the end of its answer. kind: read or write',
    read: ({ requests }) => [
      ...histogramValues(requests.reads.read(), { kind: 'read' }),
      ...histogramValues(requests.writes.read(), { kind: 'write' }),
    ],
  },
  {
    name: 'dqlited_request_phase_seconds_total',
    type: 'counter',
    help: 'Time of all requests for SQL by phase: waiting (for the write lock or a leader), running, replicating, sending (the client has not read its rows)',
    read: ({ requests }) =>
      Object.entries(requests.phases).map(([phase, ms]) => ({
        labels: { phase },
        value: ms / 1000,
      })),
  },
  {
    name: 'dqlited_request_errors_total',
    type: 'counter',
    help: 'Requests that have failed, by the name of the error in docs/errors.md; sqlite: an error of SQLite, such as a violated constraint',
    read: ({ requests }) =>
      [...requests.failures].map(([error, value]) => ({ labels: { error }, value })),
  },
  {
    name: 'dqlited_session_failures_total',
    type: 'counter',
    help: 'Sessions that the server has closed because of an internal error. Each one is a bug, and the log has its details',
    read: ({ requests }) => [{ value: requests.failures.get('sessionFailed') ?? 0 }],
  },
  {
    name: 'dqlited_audit_events_total',
    type: 'counter',
    help: 'Events of the audit trail',
    read: ({ auditEvents }) =>
      [...auditEvents].map(([event, value]) => ({ labels: { event }, value })),
  },
  {
    name: 'dqlited_requests_running',
    type: 'gauge',
    help: 'Requests that are not answered yet',
    read: ({ requestsUnderWay }) => [{ value: requestsUnderWay }],
  },
  {
    name: 'dqlited_connections',
    type: 'gauge',
    help: 'Open connections of clients and of other servers',
    read: ({ status }) => [{ value: status.connections }],
  },
  {
    name: 'dqlited_subscriptions',
    type: 'gauge',
    help: 'Open subscriptions. kind: changes or live',
    read: ({ subscriptions }) =>
      Object.entries(subscriptions).map(([kind, { open }]) => ({ labels: { kind }, value: open })),
  },
  {
    name: 'dqlited_subscription_lines_total',
    type: 'counter',
    help: 'Lines sent to subscribers',
    read: ({ subscriptions }) =>
      Object.entries(subscriptions).map(([kind, { lines }]) => ({
        labels: { kind },
        value: lines,
      })),
  },
  {
    name: 'dqlited_live_query_runs_total',
    type: 'counter',
    help: 'Runs of live queries',
    read: ({ subscriptions }) => [{ value: subscriptions.live.runs }],
  },
  {
    name: 'dqlited_live_queries_running',
    type: 'gauge',
    help: 'Live queries that are running: see --max-live-runs',
    read: ({ subscriptions }) => [{ value: subscriptions.live.running }],
  },
  {
    name: 'dqlited_live_queries_waiting',
    type: 'gauge',
    help: 'Live queries that wait for their turn to run',
    read: ({ subscriptions }) => [{ value: subscriptions.live.waiting }],
  },
  {
    name: 'dqlited_live_query_memory_bytes',
    type: 'gauge',
    help: 'Memory for the results of live queries: see --max-live-memory',
    read: ({ subscriptions }) => [{ value: subscriptions.live.memoryBytes }],
  },
  {
    name: 'dqlited_client_memory_bytes',
    type: 'gauge',
    help: 'Memory of all clients: see --max-client-memory',
    read: ({ clientBytes }) => [{ value: clientBytes }],
  },
  {
    name: 'dqlited_sql_threads',
    type: 'gauge',
    help: 'Threads for long statements that run now: see --sql-threads',
    read: ({ sqlThreads }) => [{ value: sqlThreads }],
  },
];

/** Every metric of a server. */
export const metrics: readonly Metric[] = [
  {
    name: 'dqlited_build_info',
    type: 'gauge',
    help: 'Always 1. The labels name the versions',
    read: ({ status, process }) => [
      {
        labels: { version: status.version, engine: status.engine, node: process.nodeVersion },
        value: 1,
      },
    ],
  },
  {
    name: 'dqlited_ready',
    type: 'gauge',
    help: '1 when the server is ready: see /readyz',
    read: ({ health }) => [{ value: Number(health.ready) }],
  },
  {
    name: 'dqlited_condition',
    type: 'gauge',
    help: '1 while this server or the whole cluster has the condition, and otherwise 0. `dqlited status` names its cause and the next step',
    read: ({ conditions }) =>
      Object.keys(conditionTable).map((name) => ({
        labels: { name },
        value: Number(conditions.has(name)),
      })),
  },
  {
    name: 'dqlited_certificate_expiry_timestamp_seconds',
    type: 'gauge',
    help: 'When a certificate expires, in seconds since 1970. certificate: server, ca or http',
    read: ({ certificateEnds }) =>
      Object.entries(certificateEnds).map(([certificate, endMs]) => ({
        labels: { certificate },
        value: endMs / 1000,
      })),
  },
  ...requestMetrics,
  ...databaseMetrics,
  ...raftMetrics,
  ...processMetrics,
];

/** The answer to Prometheus. */
export function metricsText(sample: Sample): string {
  return exposition(metrics.map(({ read, ...metric }) => ({ ...metric, values: read(sample) })));
}
