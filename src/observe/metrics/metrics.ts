import { conditionTable } from '../condition-table.ts';
import { databaseMetrics } from './database-metrics.ts';
import { exposition, histogramValues } from './exposition.ts';
import type { Metric } from './metric.ts';
import { processMetrics } from './process-metrics.ts';
import { raftMetrics } from './raft-metrics.ts';
import type { Sample } from './sample.ts';

const requestMetrics: readonly Metric[] = [
  {
    name: 'dqlited_request_duration_seconds',
    type: 'histogram',
    help: 'Latency of SQL requests, from arrival to the end of the response. The label `kind` is read or write',
    read: ({ requests }) => [
      ...histogramValues(requests.reads.read(), { kind: 'read' }),
      ...histogramValues(requests.writes.read(), { kind: 'write' }),
    ],
  },
  {
    name: 'dqlited_request_phase_seconds_total',
    type: 'counter',
    help: 'Total time spent on SQL requests, by phase: waiting (for the write lock or a leader), running, replicating, sending (waiting for the client to read its rows)',
    read: ({ requests }) =>
      Object.entries(requests.phases).map(([phase, ms]) => ({
        labels: { phase },
        value: ms / 1000,
      })),
  },
  {
    name: 'dqlited_shared_writes_total',
    type: 'counter',
    help: "Writes started on the SQLite connection that a busy database's sessions share",
    read: ({ requests }) => [{ value: requests.sharedWrites }],
  },
  {
    name: 'dqlited_request_errors_total',
    type: 'counter',
    help: 'Failed requests, by the error name in docs/reference/errors.md. Errors from SQLite itself have the name sqlite',
    read: ({ requests }) =>
      [...requests.failures].map(([error, value]) => ({ labels: { error }, value })),
  },
  {
    name: 'dqlited_session_failures_total',
    type: 'counter',
    help: 'Sessions closed because of an internal error. Each one is a bug, and the log has the details',
    read: ({ requests }) => [{ value: requests.failures.get('sessionFailed') ?? 0 }],
  },
  {
    name: 'dqlited_audit_events_total',
    type: 'counter',
    help: 'Audit trail events',
    read: ({ auditEvents }) =>
      [...auditEvents].map(([event, value]) => ({ labels: { event }, value })),
  },
  {
    name: 'dqlited_requests_running',
    type: 'gauge',
    help: 'Requests in flight',
    read: ({ requestsUnderWay }) => [{ value: requestsUnderWay }],
  },
  {
    name: 'dqlited_connections',
    type: 'gauge',
    help: 'Open connections from clients and other servers',
    read: ({ status }) => [{ value: status.connections }],
  },
  {
    name: 'dqlited_subscriptions',
    type: 'gauge',
    help: 'Open subscriptions. The label `kind` is changes (feeds) or live (queries)',
    read: ({ subscriptions }) =>
      Object.entries(subscriptions).map(([kind, { open }]) => ({ labels: { kind }, value: open })),
  },
  {
    name: 'dqlited_subscription_lines_total',
    type: 'counter',
    help: 'JSON lines sent to the subscribers of change feeds and live queries',
    read: ({ subscriptions }) =>
      Object.entries(subscriptions).map(([kind, { lines }]) => ({
        labels: { kind },
        value: lines,
      })),
  },
  {
    name: 'dqlited_live_query_runs_total',
    type: 'counter',
    help: 'Executions of live queries',
    read: ({ subscriptions }) => [{ value: subscriptions.live.runs }],
  },
  {
    name: 'dqlited_live_queries_running',
    type: 'gauge',
    help: 'Live queries currently running. See --max-live-runs',
    read: ({ subscriptions }) => [{ value: subscriptions.live.running }],
  },
  {
    name: 'dqlited_live_queries_waiting',
    type: 'gauge',
    help: 'Live queries queued to run',
    read: ({ subscriptions }) => [{ value: subscriptions.live.waiting }],
  },
  {
    name: 'dqlited_live_query_memory_bytes',
    type: 'gauge',
    help: 'Memory used by the results of live queries. See --max-live-memory',
    read: ({ subscriptions }) => [{ value: subscriptions.live.memoryBytes }],
  },
  {
    name: 'dqlited_client_memory_bytes',
    type: 'gauge',
    help: 'Memory held by all clients. See --max-client-memory',
    read: ({ clientBytes }) => [{ value: clientBytes }],
  },
  {
    name: 'dqlited_sql_threads',
    type: 'gauge',
    help: 'SQL threads currently started for long statements. See --sql-threads',
    read: ({ sqlThreads }) => [{ value: sqlThreads }],
  },
];

/** All metrics that a server exports. */
export const metrics: readonly Metric[] = [
  {
    name: 'dqlited_build_info',
    type: 'gauge',
    help: 'Always 1. The labels hold the versions',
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
    help: '1 if the server is ready. See /readyz',
    read: ({ health }) => [{ value: Number(health.ready) }],
  },
  {
    name: 'dqlited_condition',
    type: 'gauge',
    help: '1 while the problem in the label `name` affects this server or the whole cluster. `dqlited status` shows the cause and the next step',
    read: ({ conditions }) =>
      Object.keys(conditionTable).map((name) => ({
        labels: { name },
        value: Number(conditions.has(name)),
      })),
  },
  {
    name: 'dqlited_certificate_expiry_timestamp_seconds',
    type: 'gauge',
    help: 'Expiry time of a certificate, in seconds since the Unix epoch. The label `certificate` is server, ca, or http (for --http-tls-cert)',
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

/** Renders the response to a Prometheus scrape. */
export function metricsText(sample: Sample): string {
  return exposition(metrics.map(({ read, ...metric }) => ({ ...metric, values: read(sample) })));
}
